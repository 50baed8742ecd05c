package views

import (
	"encoding/json"
	"errors"
	"reflect"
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

func TestRelease070SeesAPlaceholderOnlyForWhatItWouldMisread(t *testing.T) {
	for fields, misread := range map[string]bool{
		`"width":8,"styles":[{"reduce":"max"}]`:   false,
		`"styles":[{"reduce":"last"}]`:            true,
		`"styles":[{"steps":[{"level":"bad"}]}]`:  true,
		`"styles":[{"mappings":[{"value":"a"}]}]`: true,
		`"min_interval":"1d"`:                     true,
	} {
		v, err := parsePanel(fields)
		row, encodeErr := encode(v)
		var older struct {
			Newer  []Panel `json:"newer_panels"`
			Panels []Panel
		}
		if err := errors.Join(err, encodeErr, json.Unmarshal(row[1:], &older)); err != nil {
			t.Fatal(err)
		}
		if hidden := older.Newer == nil && older.Panels[0].Title == placeholderTitle; hidden != misread {
			t.Errorf("%s: 0.7.0 reads %+v", fields, older)
		}
		key := rowKey(3, v.Name)
		if got, err := decode(key, row); err != nil || !reflect.DeepEqual(got, v) || summarize(key, row).Panels != 1 {
			t.Errorf("%s: got %+v, %v", fields, got, err)
		}
	}
}
