package api

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql/parser"
)

// TestSelectorsSeeExternalLabels asks for series, of which some have the external label
// themselves, by every kind of matcher, and gets those that match as they are given away.
func TestSelectorsSeeExternalLabels(t *testing.T) {
	const external = "node" // series of job api and prometheus have another, others none
	s := serve(t, depsOfTestStorage(t), Options{ExternalLabels: func() map[string]string { return map[string]string{"job": external} }}, false)
	everything := read(t, serve(t, depsOfTestStorage(t), Options{}, false), readRequest(t, nil, matching("__name__", ".+")))
	stored := seriesRead(t, everything)
	for _, matcher := range []string{
		`job="node"`, `job="api"`, `job=""`, `job="gone"`, `job!="node"`, `job!="api"`, `job!=""`, `job=~"no.*"`, `job=~"a.*"`, `job=~".*"`, `job=~".+"`,
		`job=~"|api"`, `job!~"no.*"`, `job!~"a.*"`, `job!~".+"`, `job!~"|api"`, `job!~"|node"`, `job!~"(a.*)?"`, `job=~"no.*|api",job!="api"`, `job!~"(a.*)?",job!=""`,
	} {
		selector, err := parser.NewParser(parser.Options{}).ParseMetricSelector(`{__name__=~".+",` + matcher + `}`)
		if err != nil {
			t.Fatal(err)
		}
		want := []string{}
		for _, ls := range stored {
			if ls.Get("job") == "" {
				ls = labels.NewBuilder(ls).Set("job", external).Labels()
			}
			if !slices.ContainsFunc(selector, func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) }) {
				want = append(want, ls.String())
			}
		}
		slices.Sort(want)
		var asked []*prompb.LabelMatcher
		for _, m := range selector {
			asked = append(asked, &prompb.LabelMatcher{Type: prompb.LabelMatcher_Type(m.Type), Name: m.Name, Value: m.Value})
		}
		got := []string{}
		for _, ls := range seriesRead(t, read(t, s, readRequest(t, nil, asked...))) {
			got = append(got, ls.String())
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s: read %d series, want %d:\n%v\n%v", matcher, len(got), len(want), got, want)
		}
		streamed := read(t, s, readRequest(t, []prompb.ReadRequest_ResponseType{prompb.ReadRequest_STREAMED_XOR_CHUNKS}, asked...))
		if streamed.code != 200 || (streamed.body == "") != (len(want) == 0) {
			t.Errorf("%s: streamed %d bytes of %d series", matcher, len(streamed.body), len(want))
		}
		exposed := s.get(t, "/federate?match[]="+url.QueryEscape(`{__name__="up",`+matcher+`}`))
		ups := 0
		for _, one := range want {
			if strings.Contains(one, `__name__="up"`) {
				ups++
			}
		}
		if n := strings.Count(exposed.body, "\nup{"); exposed.code != 200 || n != ups {
			t.Errorf("%s: federated %d series, want %d", matcher, n, ups)
		}
	}
}

// seriesRead returns the labels of the series in the answer to a remote read.
func seriesRead(t *testing.T, got reply) []labels.Labels {
	t.Helper()
	raw, err := snappy.Decode(nil, []byte(got.body))
	if err != nil || got.code != 200 {
		t.Fatal(fmt.Errorf("%d %s: %w", got.code, got.body, err))
	}
	var response prompb.ReadResponse
	if err := response.Unmarshal(raw); err != nil {
		t.Fatal(err)
	}
	var list []labels.Labels
	for _, series := range response.Results[0].Timeseries {
		builder := labels.NewScratchBuilder(len(series.Labels))
		for _, l := range series.Labels {
			builder.Add(l.Name, l.Value)
		}
		list = append(list, builder.Labels())
	}
	return list
}
