package retention

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

func TestShortfall(t *testing.T) {
	const h = time.Hour
	for text, want := range map[string]Shortfall{
		`[]`:                     {Keep: 9 * h, Whole: true},
		`[{match: a, keep: 2h}]`: {1, 2 * h, true, true},
		`[{match: '{__name__=~"a|b"}', keep: 2h}]`:       {1, 2 * h, true, true},
		`[{match: 'a{env="dev"}', keep: 2h}]`:            {1, 2 * h, false, true},
		`[{match: '{env="dev"}', keep: 2h}, {keep: 1d}]`: {1, 2 * h, false, false},
		`[{match: a, keep: 10h}]`:                        {},
		`[{match: a, keep: forever}, {keep: 2h}]`:        {},
		`[{match: b, keep: 2h}, {keep: 1d}]`:             {},
		`[{tenant: other, keep: 2h}, {keep: 1d}]`:        {},
		`[{resolution: raw, keep: 2h}, {keep: 1d}]`:      {},
	} {
		list, err := ParseText([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		p := Policy{Rules: list, Keep: 9 * h, Widths: []time.Duration{h}}
		got, found := p.Shortfall("own", []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "a")}, 10*h)
		if got != want || found != (want.Keep > 0) {
			t.Errorf("%s: %#v, want %#v", text, got, want)
		}
	}
}
