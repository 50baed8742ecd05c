package shardtest

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/cluster/placement"
)

// filteringProxy adds a filter to all requests but those for one host, as vmauth does.
type filteringProxy struct {
	next               http.RoundTripper
	spared             string
	parameters, policy string
	ofDeletions        string // replaces parameters that a deletion refuses
}

func (p filteringProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Hostname() != p.spared {
		r = r.Clone(r.Context())
		parameters := p.parameters
		if strings.Contains(r.URL.Path, "/deletions/") {
			parameters = cmp.Or(p.ofDeletions, parameters)
		}
		r.URL.RawQuery += "&" + parameters
		if p.policy != "" {
			r.Header.Set("X-Prom-Label-Policy", p.policy)
		}
	}
	return p.next.RoundTrip(r)
}

// sendHidden writes series that the reference does not get.
func (r readFixture) sendHidden(node int, minutes ...int) {
	request := prompb.WriteRequest{Metadata: []prompb.MetricMetadata{{MetricFamilyName: "secret", Type: prompb.MetricMetadata_GAUGE}}}
	for i := range 12 {
		name := []string{"c_total", "h", "secret"}[i%3]
		s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: name}, {Name: "i", Value: fmt.Sprint("-", i)}, {Name: "secret", Value: "1"}}}
		for _, minute := range minutes {
			t := r.at(minute).UnixMilli()
			s.Samples = append(s.Samples, prompb.Sample{Timestamp: t, Value: float64(minute * minute)})
			s.Exemplars = append(s.Exemplars, prompb.Exemplar{Labels: []prompb.Label{{Name: "trace", Value: "secret"}}, Timestamp: t})
		}
		request.Timeseries = append(request.Timeseries, s)
	}
	raw, err := request.Marshal()
	r.must(err)
	r.demand(node, http.MethodPost, "/api/v1/write", string(snappy.Encode(nil, raw)),
		"Content-Encoding", "snappy", "Content-Type", "application/x-protobuf")
}

// compareFiltered expects the reference's answers through each kind of filter.
func (r readFixture) compareFiltered(node int) {
	direct := r.client.Transport
	defer func() { r.client.Transport = direct }()
	for _, proxy := range []filteringProxy{
		{parameters: "extra_label=secret=&extra_label=other=", ofDeletions: "extra_filters[]=" + url.QueryEscape(`{secret=""}`)},
		{parameters: "extra_filters[]=" + url.QueryEscape(`{odd="1" or i=~"[0-9]+"}`)},
		{policy: `anonymous:{odd="0"},anonymous:{odd="1"}`},
	} {
		proxy.next = direct
		proxy.spared = r.nodes[reference].address
		r.client.Transport = proxy
		r.compare(node)
		at := fmt.Sprint("&time=", r.at(10).Unix())
		for _, path := range []string{
			"/api/v1/series?match[]=h&limit=3", "/api/v1/label/secret/values", "/api/v1/label/__name__/values", "/federate?match[]={i=%22-2%22}",
			"/api/v1/query_why?query=secre" + at, "/api/v1/query_why?query=secret" + at, "/api/v1/query_why?query=h{i=%22-%22}" + at,
			fmt.Sprintf("/api/v1/query_changes?query=sum(c_total)&start=%d&end=%d", r.at(12).Unix(), r.at(19).Unix()),
		} {
			r.same(node, path)
		}
		explained := r.get(node, "/api/v1/query_explain?query=c_total"+at)
		r.contains("explain", explained, `"series":12`)
		if warning := explained.header.Get("Varve-Warning"); warning != "" {
			r.t.Error(warning)
		}
	}
}

func TestFilteredReadsEqualThoseOfTheAllowedSeries(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		r := newReadFixture(f)
		r.send(1, 0, 0, 1, 2, 4, 5, 6, 7)
		r.sendHidden(1, 0, 5, 6, 7, 17)
		r.compareFiltered(1)

		// Shard 2 has not logged the switch, so the first read starts again.
		f.change(func(next *placement.Map) error {
			return next.Switch(placement.Range(0, placement.Slots/2), 2, placement.Unbounded)
		})
		f.contains("a second attempt", f.get(2, instant("count(c_total)", r.at(10))+"&extra_label=secret=1"), `"4"`)
		r.send(2, 0.5, 3, 7, 8, 9, 10, 11, 17)
		r.sendHidden(2, 8, 9, 18)
		r.compareFiltered(2)
	})
}

func TestFiltersOfDeletionsAndOfSeveralTenants(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.share(false)
		at := time.Now()
		for _, name := range []string{"anonymous", "a", "b"} {
			f.write(1, fortySeries("pay", at), "X-Scope-OrgID", name)
		}
		const policy = "X-Prom-Label-Policy"
		for tenants, want := range map[string]int{"a": 2, "a|a": 2, "a|b": 12, "a|anonymous": 42, "*": 52} {
			got := f.get(2, instant("count(pay)", at.Add(time.Second)), "X-Scope-OrgID", tenants, policy, `a:{i="1"},a:{i="22"},b:{i=~"."}`)
			if !strings.Contains(got.body, fmt.Sprintf(`"%d"`, want)) || strings.Contains(got.body, policy) != (want > 40) {
				t.Errorf("%s: got %s, want %d", tenants, got, want)
			}
		}

		const deletion = "/api/v1/admin/tsdb/delete_series?match[]=pay"
		f.contains("a malformed filter", f.ask(2, http.MethodPost, deletion+"&extra_label=i", ""), "400 ")
		f.contains("the preview", f.ask(2, http.MethodPost, "/api/v1/admin/deletions/preview?match[]=pay&extra_label=i=39", ""), `"series":1,`)
		if warning := f.demand(2, http.MethodPost, deletion+"&extra_label=i=39", "").header.Get("Varve-Warning"); warning != "" {
			t.Error(warning)
		}
		f.demand(2, http.MethodPost, deletion, "", policy, `anonymous:{i=~"."},anonymous:{i=~"1.?"}`)
		f.wantValue(1, "count(pay)", 19)
	})
}
