package views

import (
	"errors"
	"strings"
	"testing"
)

func parsePanel(fields string) (View, error) {
	return Parse([]byte(`{"name":"a","version":7,"panels":[{"queries":["up"],` + fields + `}]}`))
}

func TestAWrongLookIsRefused(t *testing.T) {
	for _, c := range [][2]string{
		{`"width":25`, "width"},
		{`"interval_factor":-1`, "interval_factor"},
		{`"legend":["p95"]`, "legend"},
		{`"styles":[{"decimals":101}]`, "decimals"},
		{`"styles":[{"steps":[{"from":1}]}]`, "level"},
		{`"styles":[{"mappings":[{"level":"red"}]}]`, "level"},
		{`"styles":[{"colour":"url(x)"}]`, "colour"},
		{`"series":[{"mirror":true}]`, "no names"},
		{`"columns":[{"query":1}]`, "0 to 0"},
		{`"columns":[{"label":"a","query":0}]`, "either"},
		{`"columns":[{"label":"a","link":{}}]`, "dashboard or uid"},
		{`"sort":{"descending":true}`, "either"},
		{`"sort":{"query":1}`, "0 to 0"},
	} {
		if _, err := parsePanel(c[0]); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v", c[0], err)
		}
	}
}
