package shardtest

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/cluster/placement"
)

// readFixture writes series whose samples lie a minute apart from start on.
type readFixture struct {
	*fleet
	start time.Time
}

func newReadFixture(f *fleet) readFixture {
	return readFixture{f, time.Now().Add(-20 * time.Minute).Truncate(time.Minute)}
}

func (r readFixture) at(minute int) time.Time {
	return r.start.Add(time.Duration(minute) * time.Minute)
}

// send writes counters with exemplars, and native histograms. An offset changes the counters' values.
func (r readFixture) send(node int, offset float64, minutes ...int) {
	var request prompb.WriteRequest
	for i := range 12 {
		named := func(name string) []prompb.Label {
			return []prompb.Label{{Name: "__name__", Value: name}, {Name: "i", Value: fmt.Sprint(i)}, {Name: "odd", Value: fmt.Sprint(i % 2)}}
		}
		counter, native := prompb.TimeSeries{Labels: named("c_total")}, prompb.TimeSeries{Labels: named("h")}
		for _, minute := range minutes {
			t, n := r.at(minute).UnixMilli(), int64(minute%9+1)
			counter.Samples = append(counter.Samples, prompb.Sample{Timestamp: t, Value: float64(minute%7*i)/3 + offset})
			counter.Exemplars = append(counter.Exemplars, prompb.Exemplar{Labels: []prompb.Label{{Name: "trace", Value: "a"}}, Timestamp: t})
			native.Histograms = append(native.Histograms, prompb.FromIntHistogram(t, &histogram.Histogram{
				Count: uint64(n), Sum: float64(n), PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{n},
			}))
		}
		request.Timeseries = append(request.Timeseries, counter, native)
	}
	request.Metadata = []prompb.MetricMetadata{{MetricFamilyName: "c_total", Type: prompb.MetricMetadata_COUNTER, Help: "Counts."}}
	raw, err := request.Marshal()
	r.must(err)
	r.both(node, http.MethodPost, "/api/v1/write", string(snappy.Encode(nil, raw)),
		"Content-Encoding", "snappy", "Content-Type", "application/x-protobuf")
}

var storedBytes = regexp.MustCompile(`"(bytes(Estimated|ToRewrite)?|diskBytesEstimated|spareBytes|partitionBytes)":\d+`)

// compare expects the reference's answer from every read endpoint of some nodes.
func (r readFixture) compare(nodes ...int) {
	r.t.Helper()
	paths := []string{
		"/api/v1/labels", "/api/v1/label/i/values?limit=5", "/api/v1/label/i/values?match[]=h{odd=%221%22}", "/api/v1/metadata",
		"/api/v1/series?match[]=h&match[]=c_total", "/api/v1/query_exemplars?query=c_total", "/api/v1/export?match[]=c_total",
		"/federate?match[]=c_total",
	}
	for _, q := range []string{"c_total", "h", "sum by (odd) (rate(c_total[5m]))", "count(c_total)", "sum(increase(h[4m]))", "resets(h[9m])"} {
		for _, engine := range []string{"", "&executor=reference"} {
			paths = append(paths, instant(q, r.at(10))+engine, ranged(q, r.at(0), r.at(19), time.Minute)+engine)
		}
	}
	selector := &prompb.Query{EndTimestampMs: r.at(20).UnixMilli(), Matchers: []*prompb.LabelMatcher{{Name: "__name__", Value: "c_total"}}}
	for _, i := range nodes {
		for _, path := range paths {
			r.same(i, path)
		}
		for _, kind := range []prompb.ReadRequest_ResponseType{prompb.ReadRequest_SAMPLES, prompb.ReadRequest_STREAMED_XOR_CHUNKS} {
			request := prompb.ReadRequest{Queries: []*prompb.Query{selector}, AcceptedResponseTypes: []prompb.ReadRequest_ResponseType{kind}}
			raw, err := request.Marshal()
			r.must(err)
			body := string(snappy.Encode(nil, raw))
			if r.demand(i, http.MethodPost, "/api/v1/read", body).body != r.demand(reference, http.MethodPost, "/api/v1/read", body).body {
				r.t.Errorf("remote read of %s at node %d differs", kind, i)
			}
		}
		day := "/api/v1/status/cardinality?sort=samples&date=" + r.start.UTC().Format(time.DateOnly)
		for _, path := range []string{day, "/api/v1/admin/deletions/preview?match[]=c_total"} {
			got, want := r.get(i, path).String(), r.demand(reference, http.MethodGet, path, "").String()
			if storedBytes.ReplaceAllString(got, "") != storedBytes.ReplaceAllString(want, "") {
				r.t.Errorf("%s at node %d:\n got %.900s\nwant %.900s", path, i, got, want)
			}
		}
	}
}

func TestEveryReadEqualsOneNodes(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		r := newReadFixture(f)
		r.send(1, 0, 0, 1, 2, 4, 5, 6, 7)
		r.compare(1, 2)

		// Shard 2 has not logged the switch, so the first query brings it.
		f.change(func(next *placement.Map) error {
			return next.Switch(placement.Range(0, placement.Slots/2), 2, placement.Unbounded)
		})
		r.compare(2)

		r.send(2, 0.5, 3, 6, 7, 8, 9, 10, 11, 17) // late samples and duplicates too
		r.compare(1, 2)
		time.Sleep(2 * time.Second) // The hold gets its bound.
		r.send(1, 0, 18, 19)
		r.compare(2, 1)

		f.contains("series with a limit", f.get(2, "/api/v1/series?match[]=h&limit=3"), "truncated")
		f.contains("top lists", f.get(1, "/api/v1/status/tsdb"), "200 ", "approximate")
		f.contains("explain", f.get(2, "/api/v1/query_explain?query=c_total"), "200 ")
		f.contains("explain of a selection", f.get(2, "/api/v1/query_explain?execute=true&query=c_total[1h]"),
			`{"shard":1,"plans":0,"repeatedPlans":0,"reads":1,`)

		// Shard 2 has never seen this tenant, or shard 1 has none of its samples.
		tenant := []string{"X-Scope-OrgID", "other"}
		f.write(1, fmt.Sprintf("lone 1 %d\n", r.at(10).UnixMilli()), tenant...)
		for i := 1; i <= 2; i++ {
			f.contains("another tenant", f.same(i, instant(`{__name__=~".+"}`, r.at(10)), tenant...), "lone")
		}
	})
}

func TestReadsWithoutAShard(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true, flags: []string{"--cluster.detour-after=0"}}, func(f *fleet) {
		r := newReadFixture(f)
		f.share(false)
		r.send(1, 0, 10, 19)
		old := instant("count(c_total)", r.at(10))
		f.same(1, old)

		f.cut(1, 2, true)
		began := time.Now()
		f.contains("a silent shard", f.get(1, old+"&timeout=1s"), "503 ", "shard 2 is unavailable")
		f.contains("without it", f.get(1, old+"&timeout=1s&partial=allow"), "200 ", "partial answer: shard 2")
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("two queries with a timeout of 1s took %s of virtual time", took)
		}
		f.cut(1, 2, false)

		f.stop(2)
		f.contains("a missing shard", f.get(1, old), "503 ", "shard 2 is unavailable")
		f.contains("metadata", f.get(1, "/api/v1/metadata"), "503 ", "shard 2")
		for _, path := range []string{old, "/api/v1/export?match[]=c_total", "/api/v1/admin/deletions/preview?match[]=c_total"} {
			if got := f.get(1, path+"&partial=allow"); got.code != http.StatusOK || got.header.Get("X-Varve-Partial") != "2" {
				t.Errorf("%s: %v %v", path, got, got.header)
			}
		}
		f.contains("a partial answer", f.get(1, old+"&partial=allow"), "partial answer: shard 2")

		f.change(func(next *placement.Map) error {
			next.Shard(2).Detour = &placement.Detour{Since: r.at(13).UnixMilli(), Slots: next.Shard(2).Slots}
			return next.Switch(next.Shard(2).Slots, 1, placement.Unbounded)
		})
		f.contains("before the detour", f.get(1, old), "503 ")
		f.contains("after the detour", f.get(1, instant("count(c_total)", r.at(19))), "200 ", "other shards receive its samples")
	})
}

// The first shard's view proves that the map is the newest, also if that shard has no samples.
func TestReadsNeedTheFirstShard(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		r := newReadFixture(f)
		f.give(placement.Range(0, placement.Slots), 2, false)
		f.await("the end of the hold", func() bool { return len(f.member(2).Shards().Logged().Holds) == 0 })
		r.send(2, 0, 10)
		f.stop(1)
		f.contains("without shard 1", f.get(2, instant("c_total", r.at(10))), "503 ", "shard 1 is unavailable")
	})
}

func TestReadsPassASilentReplica(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 3}, reference: true}, func(f *fleet) {
		r := newReadFixture(f)
		f.share(false)
		r.send(1, 0, 10)
		path := instant("c_total", r.at(10))
		for _, silent := range f.members(2) {
			f.same(1, path)
			f.cut(1, silent, true)
			began := time.Now()
			f.same(1, path)
			if took := time.Since(began); took > 300*time.Millisecond {
				t.Errorf("without node %d the query took %s of virtual time", silent, took)
			}
			f.cut(1, silent, false)
		}

		// A replica without a majority serves a request that takes a stale answer.
		f.stop(3, 4)
		f.contains("no majority", f.get(1, path), "503 ", "shard 2")
		got := f.get(1, path+"&stale=1h")
		if got.header.Get("X-Varve-Stale") == "" || strings.Count(got.body, `"c_total"`) != 12 {
			t.Errorf("a stale read: %v %v", got, got.header)
		}
	})
}

func TestWindowsOfASeriesInTwoShards(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true, flags: []string{"--downsample.widths=5m"}}, func(f *fleet) {
		r := readFixture{f, time.Now().Truncate(24 * time.Hour).Add(-71 * time.Hour)}
		r.send(1, 0, 0, 1, 2, 4, 5, 6, 7, 8, 12)
		f.share(false)
		r.send(1, 0, 7, 8, 9, 11, 13, 16, 17, 22, 30)
		for i := range f.nodes {
			for _, step := range []string{"flush", "seal", "downsample"} {
				f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/"+step, "")
			}
		}
		for i := 1; i <= 2; i++ {
			for _, q := range []string{"count_over_time(c_total[10m])", "max_over_time(c_total[5m])", "sum_over_time(h[5m])", "increase(h[10m])"} {
				f.contains(q, f.same(i, ranged(q, r.at(0), r.at(40), 5*time.Minute)), "resolution 5m")
			}
			pushed := ranged("sum by (odd) (count_over_time(c_total[10m]))", r.at(0), r.at(40), 5*time.Minute)
			f.same(i, pushed)
			f.contains("pushed windows", f.get(i, strings.Replace(pushed, "_range", "_explain", 1)+"&execute=true"),
				`"pushed":"partial aggregates"`, `"plans":1`, "resolution 5m")
		}
	})
}

// wideLines returns a sample of each of n series.
func wideLines(metric string, n int, at time.Time) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, "%s{i=\"%d\",padding=\"%0200d\"} %d %d\n", metric, i, 0, i, at.UnixMilli())
	}
	return lines.String()
}

// A small node runs one large request at a time. The parts of a query must not wait for their coordinator's turn.
func TestLargeReadsAndTheirLimits(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true, flags: []string{"--query.max-series=6000"}}, func(f *fleet) {
		f.share(false)
		now := time.Now()
		f.write(1, wideLines("wide", 6000, now)+wideLines("more", 1, now))
		f.same(1, instant("stddev(wide)", now))
		f.same(2, instant("avg(wide)", now)+"&executor=reference")
		for _, engine := range []string{"", "&executor=reference"} {
			path := instant(`avg({i!=""})`, now) + engine
			if got, want := f.get(1, path), f.get(reference, path); got.String() != want.String() || got.code == http.StatusOK {
				t.Errorf("%s:\n got %.300s\nwant %.300s", path, got, want)
			}
		}
	})
}

func TestAReadOfOneShardStartsAgainOverTwo(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, flags: []string{"--query.max-concurrency=1"}}, func(f *fleet) {
		now := time.Now()
		f.write(1, wideLines("wide", 6000, now))
		// An export that nobody reads keeps the slot, so the next one waits with the source of one shard.
		url := "http://" + f.nodes[1].address + ":7480/api/v1/export?match[]=wide"
		request, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, url, nil)
		f.must(err)
		blocking, err := f.client.Do(request)
		f.must(err)
		ended := make(chan response)
		go func() { ended <- f.get(1, "/api/v1/export?match[]=late") }()
		synctest.Wait()
		f.share(false)
		f.write(1, fortySeries("late", now))
		f.must(blocking.Body.Close())
		if got := <-ended; strings.Count(got.body, `"late"`) != 40 {
			t.Errorf("got %d of 40 series: %.300s", strings.Count(got.body, `"late"`), got)
		}
	})
}
