package views

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const withVariables = `{"variables":[{"name":"job","label":"job","multiple":true,"values":["a","b"]},
{"name":"host","label":"instance","match":"menu{job='${job}'}"}],
"panels":[{"queries":["rate({instance = \"$host\", price=\"$hosts\"}[$__window])"],
"show":"table","layout":"columns","link":"/node","styles":[{"name":"Load","unit":"ratio","above":0}]}]}`

func TestAViewWithVariablesIsKeptAndCountsAsReads(t *testing.T) {
	view, err := Parse([]byte(withVariables))
	if err != nil {
		t.Fatal(err)
	}
	s, _ := newStore(t)
	e := at("hosts", 0)
	put(t, s, e, view, nil)
	got, err := s.Get(e.Tenant, e.Name)
	if err != nil || !reflect.DeepEqual(got.Variables, view.Variables) || !reflect.DeepEqual(got.Panels, view.Panels) {
		t.Errorf("got %+v (%v), want %+v", got, err, view)
	}
	queries, err := queriesOf(t, s, e.Tenant)
	for _, want := range []string{`menu{job=~".*"}`, `rate({instance =~".+", price="$hosts"}[5m])`} {
		if !slices.Contains(queries, want) {
			t.Errorf("%s is not among %q (%v)", want, queries, err)
		}
	}
}

func TestMistakesInVariablesAndLayouts(t *testing.T) {
	for _, c := range []struct{ right, wrong, want string }{
		{`"host"`, `"1"`, "needs a letter"},
		{`"host"`, `"job"`, "name of an earlier one"},
		{`"instance"`, `""`, "no label"},
		{`true`, `false`, "needs multiple"},
		{`${job}`, `$host`, "only earlier"},
		{`"variables":[`, `"variables":[` + strings.Repeat("{},", VariablesMax-1), "41 variables"},
		{`"columns"`, `"pie"`, "not number or columns"},
		{`"multiple"`, `"kind":"adhoc","multiple"`, "kind of variable 1"},
		{`"above"`, `"reduce":"median","above"`, "none of mean, sum"},
		{`"table"`, `"graph"`, "needs show"},
		{`"styles":[`, `"styles":[{},`, "more styles"},
	} {
		_, err := Parse([]byte(strings.Replace(withVariables, c.right, c.wrong, 1)))
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.wrong, err, c.want)
		}
	}
}

func FuzzWiden(f *testing.F) {
	f.Add(`up{a="$host", b!~'\'${host}'} # "`)
	f.Fuzz(func(t *testing.T, query string) {
		got := Widen(query, []Variable{{Name: "host"}})
		if !strings.Contains(query, "$") && !slices.Equal(got, []string{query}) {
			t.Errorf("a query without variables became %q", got)
		}
	})
}
