package source

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/piece/piecetest"
	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// fleet is the samples of varve bench ingest --hosts=kubernetes.
type fleet struct {
	series, days int
	interval     time.Duration
}

func (f fleet) end() time.Time { return first.Add(time.Duration(f.days) * day) }

func (f fleet) open(t *testing.T, store tsdb.Store) *tsdb.DB {
	db := must(tsdb.Open(t.Context(), store, tsdb.Options{Now: func() time.Time { return f.end().Add(40 * day) }, BacklogMax: 100}))
	check(db.SetDownsampling([]time.Duration{time.Hour}))
	return db
}

// load fills a store, unless an earlier run has.
func (f fleet) load(t *testing.T, store tsdb.Store) {
	db := f.open(t, store)
	defer db.Close()
	if len(must(db.Partitions())) > 0 {
		return
	}
	sender := must(bench.NewFleet(bench.FleetOptions{
		Fleet: bench.Fleet{Hosts: bench.KubernetesNodes, Series: f.series}, Protocol: bench.RemoteWrite2, SamplesPerRequest: 10_000,
		Connections: 1, Start: first.UnixMilli(), End: f.end().Add(-f.interval).UnixMilli(), Interval: f.interval.Milliseconds(),
	}))[0]
	var b series.Batch
	var decoder remotewrite.Decoder
	var plain []byte
	sealed := first
	for body, more := sender.Next(t.Context()); more; body, more = sender.Next(t.Context()) {
		if time.UnixMilli(body.Time).Sub(sealed) >= 2*day {
			sealed = sealed.Add(2 * day)
			must(db.Seal(t.Context()))
		}
		b.Reset()
		plain = must(snappy.Decode(plain[:cap(plain)], body.Bytes))
		check(decoder.V2(&b, plain, series.LabelRules{}))
		if outcome := must(db.Append(t.Context(), 0, &b)); !outcome.Refused.Empty() {
			t.Fatal(outcome.Refused.String())
		}
	}
	must(db.Seal(t.Context()))
	must(db.Downsample(t.Context()))
	must(tsdb.NewMonths(db, func() bool { return true }).Step(t.Context()))
}

// costs compares panels over archived days with the same days in a store.
type costs struct {
	fleet
	dir    string
	shelf  piecetest.Shelf
	bucket Bucket
	delay  time.Duration
	runs   int
}

// TestCosts bounds the GETs of panels, and with -v prints their bytes and times. For a benchmark, VARVE_ARCHIVE_FLEET
// is series,days,seconds between scrapes, VARVE_ARCHIVE_DIR keeps the store for the next run, and VARVE_ARCHIVE_S3 is the
// host:port of a server with the bucket "metrics".
//
//test:unraced
func TestCosts(t *testing.T) {
	c := &costs{fleet: fleet{2000, 2, 10 * time.Minute}, dir: cmp.Or(os.Getenv("VARVE_ARCHIVE_DIR"), t.TempDir()), runs: 1}
	if text := os.Getenv("VARVE_ARCHIVE_FLEET"); text != "" {
		must(fmt.Sscanf(text, "%d,%d,%d", &c.series, &c.days, &c.interval))
		c.interval *= time.Second
		c.delay, c.runs = 30*time.Millisecond, 5
	}
	store := must(pebblekv.Open(c.dir, pebblekv.Options{}))
	c.load(t, store)
	c.shelf.Add(t, store)
	check(store.Close())
	c.upload(t)
	const cpu = "container_cpu_usage_seconds_total"
	db, stop := c.start(t)
	q := must(db.Querier(0, first.UnixMilli(), first.Add(day).UnixMilli()))
	set := q.Select(t.Context(), true, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", cpu), anyPod)
	set.Next()
	panels := [][2]string{
		{"pod", fmt.Sprintf(`sum(rate(%s{pod=%q}[%%s]))`, cpu, set.At().Labels().Get("pod"))},
		{"namespace", fmt.Sprintf(`sum(rate(%s{namespace=%q}[%%s]))`, cpu, set.At().Labels().Get("namespace"))},
		{"metric", `sum(max_over_time(container_memory_working_set_bytes[%s]))`},
		{"histogram", `histogram_quantile(0.9, sum by (le) (rate(http_request_duration_seconds_bucket[%s])))`},
	}
	check(q.Close())
	stop()
	e := query.New(query.Options{Timeout: time.Hour})
	for _, n := range slices.Compact([]int{1, min(30, c.days), min(90, c.days), c.days}) {
		step := time.Duration(2+n/15) * time.Hour
		r := query.Request{Start: first.Add(step), End: first.Add(time.Duration(n)*day - time.Hour), Step: step}
		for _, p := range panels {
			r.Query = fmt.Sprintf(p[1], step)
			for _, r.Coarsest = range []plan.Coarsest{plan.RawOnly, plan.Auto} {
				t.Run(fmt.Sprintf("%dd/%s/%s", n, p[0], r.Coarsest), func(t *testing.T) { c.measure(t, n, promQL(e, r)) })
			}
		}
		t.Run(fmt.Sprintf("%dd/label", n), func(t *testing.T) {
			c.measure(t, n, func(ctx context.Context, from api.Source) (string, error) {
				q := must(from.Queryable.Querier(r.Start.UnixMilli(), r.End.UnixMilli()))
				defer q.Close()
				values, _, err := q.LabelValues(ctx, "pod", nil)
				return fmt.Sprint(values), err
			})
		})
	}
}

func (c *costs) upload(t *testing.T) {
	c.bucket = &c.shelf
	endpoint := os.Getenv("VARVE_ARCHIVE_S3")
	if endpoint == "" {
		return
	}
	if os.Getenv("AWS_ACCESS_KEY_ID") == "" || os.Getenv("AWS_SECRET_ACCESS_KEY") == "" {
		t.Fatal("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	b := must(bucket.New("s3://metrics/costs", s3client.Options{Endpoint: endpoint, Region: "us-east-1", Insecure: true, PathStyle: true}, nil))
	t.Cleanup(b.Close)
	path, total := filepath.Join(t.TempDir(), "object"), 0
	for name, content := range c.shelf.Objects {
		check(os.WriteFile(path, content, 0o600))
		file := must(os.Open(path))
		must(b.Put(t.Context(), name, file, sha256.Sum256(content)))
		check(file.Close())
		total += len(content)
	}
	t.Logf("%d objects of %d kB", len(c.shelf.Objects), total/1000)
	c.bucket, c.shelf.Objects = b, nil
}

// start opens the store with empty caches.
func (c *costs) start(t *testing.T) (_ *tsdb.DB, stop func()) {
	store := must(pebblekv.Open(c.dir, pebblekv.Options{}))
	db := c.open(t, store)
	return db, func() { check(cmp.Or(db.Close(), store.Close())) }
}

// timed returns an answer, and the median processor time of some runs in milliseconds.
func timed(t *testing.T, runs int, ask question, from api.Source) (answer string, ms float64) {
	var took []int64
	for range runs {
		var before, after syscall.Rusage
		check(syscall.Getrusage(syscall.RUSAGE_SELF, &before))
		answer = must(ask(t.Context(), from))
		check(syscall.Getrusage(syscall.RUSAGE_SELF, &after))
		took = append(took, after.Utime.Nano()+after.Stime.Nano()-before.Utime.Nano()-before.Stime.Nano())
	}
	slices.Sort(took)
	return answer, float64(took[runs/2]) / 1e6
}

func (c *costs) measure(t *testing.T, days int, ask question) {
	db, stop := c.start(t)
	runtime.GC()
	want, localFirst := timed(t, 1, ask, sourceOf(db))
	_, localAgain := timed(t, c.runs, ask, sourceOf(db))
	stop()

	live := newNode(t, none)
	r := newRig(t, live.DB, &c.shelf)
	r.bucket = c.bucket
	r.disturb = func(_ int64, b []byte) ([]byte, error) {
		time.Sleep(c.delay)
		return b, nil
	}
	runtime.GC()
	began := time.Now()
	got, fromBucket := timed(t, 1, ask, r.Source(sourceOf(live.DB)))
	took, gets := time.Since(began), r.gets.Load()
	_, again := timed(t, c.runs, ask, r.Source(sourceOf(live.DB)))
	r.Archive.decoded.Clear()
	runtime.GC()
	_, fromFiles := timed(t, 1, ask, r.Source(sourceOf(newNode(t, none).DB)))

	t.Logf("%d GETs, %d kB, %d ms; CPU ms: bucket %.1f, files %.1f, local %.1f; repeated %.2f, local %.2f",
		gets, r.bytes.Load()/1000, took.Milliseconds(), fromBucket, fromFiles, localFirst, again, localAgain)
	if how := differ(got, want); how != "" || len(want) < 20 {
		t.Errorf("an answer of %d bytes; %s", len(want), how)
	}
	if most := 8*int64(days) + r.bytes.Load()>>22; gets > most || r.gets.Load() > gets {
		t.Errorf("%d GETs of at most %d, and %d when repeated", gets, most, r.gets.Load()-gets)
	}
}
