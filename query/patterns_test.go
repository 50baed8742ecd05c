package query

import (
	"errors"
	"strings"
	"testing"
)

func TestLargePatternsAreRefused(t *testing.T) {
	e := New(Options{})
	many := strings.Repeat("[a-c]", 300)
	uuids := strings.Repeat("[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|", 2000)
	for _, c := range []struct {
		text    string
		refused bool
	}{
		{`up{a=~"(` + many + `){1000}"}`, true},
		{`up{a=~"(` + many + `)\x7b1000}"}`, true},
		{`up{a=~"((` + many + `){30}){30}"}`, true},
		{"up{" + strings.Repeat("a=~`("+many[:100]+"){900}`,", 20) + "}", true},
		{`up{a=~"(` + many + `){2,}"}`, false},
		{`up{a=~"` + uuids + `x"}`, false},
		{`up{ip=~"(\\d{1,3}\\.){3}\\d{1,3}", b="{1000}"}`, false},
	} {
		_, err := e.Parse(c.text)
		_, selectorErr := e.ParseSelectors([]string{"up", c.text})
		for _, err := range []error{err, selectorErr} {
			if _, invalid := errors.AsType[*InvalidError](err); invalid != c.refused || !c.refused && err != nil {
				t.Errorf("%.60s: %v", c.text, err)
			}
		}
	}
}
