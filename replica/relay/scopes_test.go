package relay

import (
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/series/restrict"
)

func TestARestrictionTravelsWithTheScopes(t *testing.T) {
	filter, err := restrict.Parse(`{team="a;b&c\n"}`, `{"job.name"=~"ü+"}`)
	if err != nil {
		t.Fatal(err)
	}
	forced := labels.FromStrings("match", "a=b\r\n", "site", " c ")
	for _, sent := range []restrict.Restriction{{Filter: filter}, {Labels: forced}, {Filter: filter, Labels: forced}} {
		var h fasthttp.RequestHeader
		(&Caller{User: "a", Scopes: 6, Tenant: "t", Restriction: &sent}).introduce(h.Add)
		got, err := ReadCaller(&h)
		if err != nil || got.Scopes != 6 || got.Restriction == nil {
			t.Fatalf("got %+v, %v", got, err)
		}
		if r := got.Restriction; r.Filter.String() != sent.Filter.String() || !labels.Equal(r.Labels, sent.Labels) {
			t.Errorf("got %v, want %v", *r, sent)
		}
	}
}

func TestAnUnreadableRestrictionIsRefused(t *testing.T) {
	for _, text := range []string{"6;", ";match=up", "6;match=", "6;match={}", "6;match=%zz", "6;match=up&later=1", "6;label.a=1&label.a=2"} {
		var h fasthttp.RequestHeader
		(&Caller{User: "a", Tenant: "t"}).introduce(h.Add)
		h.Set(headerScopes, text)
		if got, err := ReadCaller(&h); err == nil {
			t.Errorf("%q is read as %+v", text, got)
		}
	}
}

func FuzzParseScopes(f *testing.F) {
	f.Add("14")
	f.Add("6;label.team=a&match=%7Bteam%3D%22a%22%7D")
	f.Fuzz(func(t *testing.T, text string) {
		scopes, r, err := parseScopes(text)
		if err != nil {
			return
		}
		again, kept, err := parseScopes(formatScopes(scopes, r))
		if err != nil || again != scopes || (kept != nil) != strings.Contains(text, restrictionMark) {
			t.Fatalf("%q becomes %d, %v, %v", text, again, kept, err)
		}
	})
}
