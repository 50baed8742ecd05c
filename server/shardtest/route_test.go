package shardtest

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

const routedTenant = "X-Scope-OrgID"

// remoteWrite sends one sample at a time for each series from first up to, but without, end.
func (f *fleet) remoteWrite(i, first, end int, at time.Time, headers ...string) response {
	var b series.Batch
	for n := first; n < end; n++ {
		b.AddSeries(labels.FromStrings(series.MetricName, "routed", "i", strconv.Itoa(n)))
		b.AddSample(at.UnixMilli(), 0, float64(n))
	}
	body := string(snappy.Encode(nil, remotewrite.AppendV1(nil, &b)))
	return f.ask(i, http.MethodPost, "/api/v1/write", body, append(headers, "Content-Type", "application/x-protobuf")...)
}

// tenantFigure adds up a metric of a tenant over some nodes.
func (f *fleet) tenantFigure(metric, tenant string, nodes ...int) (sum int) {
	pattern := regexp.MustCompile(`(?m)^varve_tenant_` + metric + `\{tenant="` + tenant + `"\} (\d+)$`)
	for _, i := range nodes {
		if found := pattern.FindStringSubmatch(f.get(i, "/metrics").body); found != nil {
			n, _ := strconv.Atoi(found[1])
			sum += n
		}
	}
	return sum
}

//test:raced
func TestWritesAtAnyNodeDuringSwitches(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 3}, flags: []string{"--tenants.max=1", "--cluster.detour-after=0"}}, func(f *fleet) {
		var writers sync.WaitGroup
		var done atomic.Bool
		var acknowledged atomic.Int64
		for i := 1; i <= 4; i++ {
			writers.Go(func() {
				for ; !done.Load(); time.Sleep(20 * time.Millisecond) {
					if r := f.remoteWrite(i, 20*i, 20*i+20, time.Now(), routedTenant, "a"); r.code != http.StatusNoContent {
						f.t.Errorf("n%d: %s", i, r)
						return
					}
					acknowledged.Add(20)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		f.share(false)
		time.Sleep(200 * time.Millisecond)
		done.Store(true)
		writers.Wait()
		first, second := f.tenantFigure("samples_total", "a", 1), f.tenantFigure("samples_total", "a", 2, 3, 4)
		if first+second != int(acknowledged.Load()) || second == 0 {
			f.t.Errorf("%d and %d samples are stored, and %d acknowledged", first, second, acknowledged.Load())
		}
		f.contains("a second tenant", f.remoteWrite(3, 0, 5, time.Now(), routedTenant, "b"), "403", "tenants.max")

		f.kill(f.leader(2))
		f.await("a write after the election", func() bool { return f.remoteWrite(1, 0, 50, time.Now()).code == http.StatusNoContent })
		f.kill(f.leader(2))
		r := f.remoteWrite(1, 0, 50, time.Now())
		f.contains("a write without a majority", r, "503 shard 2 has not confirmed its samples", "send the samples again")
		f.contains("its header", r.header, "Retry-After")
	})
}

func TestRelabelledWritesEndAsOnOneNode(t *testing.T) {
	file := `write_relabel_configs:
- {source_labels: [i], regex: "1.", action: drop}
- {source_labels: [i], regex: "2.", target_label: __name__, replacement: ""}
- {source_labels: [i], regex: "(.*)", target_label: i, replacement: "x$1"}
`
	withFleet(t, layout{shards: []int{1, 1}, reference: true, file: file}, func(f *fleet) {
		f.share(false)
		at := time.Now()
		if got, want := f.remoteWrite(2, 0, 60, at), f.remoteWrite(reference, 0, 60, at); got.String() != want.String() {
			f.t.Errorf("got %s, want %s", got, want)
		}
		f.write(1, fmt.Sprintf("text{i=\"7\",empty=\"\"} 1 %d\n", at.UnixMilli()))
		got, want := f.tenantFigure("active_series", "anonymous", 1, 2), f.tenantFigure("active_series", "anonymous", reference)
		if got != want || want != 41 {
			f.t.Errorf("the shards have %d series, and one node has %d", got, want)
		}
	})
}

func TestSeriesLimitHoldsDuringGrowth(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, file: "limits: {default: {active-series: 400}}"}, func(f *fleet) {
		for second := range 8 {
			if second == 2 {
				f.share(false)
			}
			if r := f.remoteWrite(1+second%2, 0, 380, time.Now()); r.code != http.StatusNoContent {
				f.t.Fatalf("second %d: %s", second, r)
			}
			time.Sleep(time.Second)
		}
		const perSecond = 10
		before := f.tenantFigure("samples_total", "anonymous", 1, 2)
		var last response
		for second := range 10 {
			last = f.remoteWrite(2, 1000+second*perSecond, 1000+(second+1)*perSecond, time.Now())
			time.Sleep(time.Second)
		}
		total := 380 + f.tenantFigure("samples_total", "anonymous", 1, 2) - before
		if total < 400 || total > 400+4*perSecond || !strings.Contains(last.body, "refused 10 samples (too_many_series)") {
			f.t.Errorf("the flood has ended at %d series: %s", total, last)
		}
	})
}
