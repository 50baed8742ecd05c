package scrape

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// indexed is storage that only numbers series. It keeps what it was given last.
type indexed struct {
	table    *index.Table
	epoch    uint32
	fails    bool
	refs     []index.Ref
	numbered int // rows
	metadata int
}

type indexedNumbers struct{ index.Walk }

func (n *indexedNumbers) Close() { n.Rest() }

func (x *indexed) Append(_ context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error) {
	if x.fails {
		return series.Outcome{}, errors.New("the disk is full")
	}
	x.numbered, x.metadata = 0, len(b.Metadata)
	for i := range b.Rows {
		if b.KnownSeries(i) != 0 {
			x.numbered++
		}
	}
	x.refs, _ = x.table.Resolve(tenant, b, x.epoch, x.refs[:0])
	return series.Outcome{Samples: len(b.Values)}, nil
}

// feeder gives pages to the loops of some targets, without a network.
type feeder struct {
	*indexed
	t     testing.TB
	loops []*loop
	at    int64
	kind  string // of the pages
}

func newFeeder(t testing.TB, targets int) *feeder {
	x := &indexed{table: index.New(index.Options{}), epoch: 1}
	s := New(x, nil, Config{}, Options{Numbers: func() Numbers { return &indexedNumbers{x.table.Walk(series.DefaultTenant, x.epoch)} }})
	c, err := Parse([]byte(job("", "t:1")), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	r := &session{scraper: s}
	r.metrics = newTargetMetrics(s.options.Registerer, r)
	j, err := newScrapeJob(r, c.loaded.ScrapeConfigs[0], 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(j.stop)
	f := &feeder{indexed: x, t: t, kind: kindText}
	for i := range targets {
		f.loops = append(f.loops, newLoop(j, scrape.NewTarget(labels.FromStrings("instance", fmt.Sprint(i)), j.settings.config, nil, nil), nil))
	}
	return f
}

// feed reports whether the last target took the fast path.
func (f *feeder) feed(body []byte) (repeated bool) {
	f.at++
	for _, l := range f.loops {
		p := l.newPass(f.at)
		if err := p.takePage(body, f.kind); err != nil {
			f.t.Fatal(err)
		}
		p.finish(true, [len(reports)]float64{})
		repeated = p.repeated
	}
	return repeated
}

// gauges returns a page of n samples, two of each family.
func gauges(n int) (body []byte) {
	for i := range n {
		if i%2 == 0 {
			body = fmt.Appendf(body, "# HELP node_%d_bytes Memory information field %[1]d.\n# TYPE node_%[1]d_bytes gauge\n", i/2)
		}
		body = fmt.Appendf(body, "node_%d_bytes{device=\"eth%d\"} %g\n", i/2, i%2, float64(i%2*i*i)*4096)
	}
	return body
}

func TestAChangedPageReturnsToTheFastPath(t *testing.T) {
	f, body := newFeeder(t, 1), gauges(10)
	longer := append([]byte("new 1\n"), body...)
	for i, step := range []struct {
		body            []byte
		fails, repeated bool
	}{
		{body: body}, {body: body}, {body: body, repeated: true},
		{body: longer}, {body: longer, repeated: true},
		{body: body}, {body: body, repeated: true},
		{body: body, fails: true, repeated: true}, {body: body}, {body: body, repeated: true},
	} {
		f.fails = step.fails
		if got := f.feed(step.body); got != step.repeated || got != (f.metadata == 0) || i > 0 && f.numbered < 10 {
			t.Errorf("scrape %d: fast path %t, %d descriptions, %d rows by number", i, got, f.metadata, f.numbered)
		}
	}
	described := 0
	for range parseEvery {
		f.feed(body)
		described += min(f.metadata, 1)
	}
	if described != 1 {
		t.Errorf("%d of %d scrapes brought metadata", described, parseEvery)
	}
}

func TestNumbersOfForgottenSeriesAreNotUsed(t *testing.T) {
	for _, samples := range []int{10, 300} { // the index hands out the numbers of many again, not those of few
		f, body := newFeeder(t, 1), gauges(samples)
		names := func() (all []string) {
			walk := f.table.Walk(series.DefaultTenant, f.epoch)
			for _, ref := range f.refs {
				ls := walk.AppendLabels(nil, uint32(ref))
				walk.Rest()
				all = append(all, fmt.Sprint(ls, f.table.Find(series.DefaultTenant, ls) == ref))
			}
			return all
		}
		for range 3 {
			f.feed(body)
		}
		want := names()
		f.epoch++
		f.table.Sweep(f.epoch, func([]index.Ref) {})
		var others series.Batch
		for i := range 400 {
			others.AddSeries(labels.FromStrings("__name__", fmt.Sprint("other", i)))
		}
		f.table.Resolve(series.DefaultTenant, &others, f.epoch, nil)
		for _, numbered := range []int{0, samples} {
			if f.feed(body); f.numbered != numbered || !slices.Equal(names(), want) {
				t.Fatalf("%d rows by number, want %d; series %.300s", f.numbered, numbered, fmt.Sprint(names()))
			}
		}
		f.epoch++
		f.feed(body)
		f.table.Sweep(f.epoch, func([]index.Ref) {})
		if n := f.table.Len(); n != samples+usualReports {
			t.Errorf("%d series stay in the index", n)
		}
	}
}

func TestARepeatedPageNeedsNoLabels(t *testing.T) {
	f, body := newFeeder(t, 2), gauges(200)
	f.feed(body)
	f.feed(body)
	p := f.loops[0].newPass(f.at)
	if err := p.takePage(body, kindText); err != nil || p.cache.labels.plain != nil {
		t.Errorf("error %v, and %d bytes of labels are unpacked", err, len(p.cache.labels.plain))
	}
	p.finish(true, [len(reports)]float64{})
	if n := testing.AllocsPerRun(20, func() { f.feed(body) }); n > 100 { // the race detector empties pools at random
		t.Errorf("%v allocations for 400 samples", n)
	}
}

func TestTooManyTargetsFailAndAreNotFetched(t *testing.T) {
	a, b := serve(t, "a 1\n"), serve(t, "b 1\n")
	r := start(t, job("  target_limit: 1\n", a.address(), b.address()), nil)
	eventually(t, r.is(fmt.Sprintf("up{instance=%q}", a.address()), 0))
	for _, target := range r.scraper.Active() {
		if target.Health == "down" && target.LastError != "target_limit exceeded (number of targets: 2, limit: 1)" || len(r.selected("a")) > 0 {
			t.Error(target.LastError)
		}
	}
	r.apply(job("  target_limit: 1\n", a.address()))
	eventually(t, r.is("a", 1))
}

func TestUnixSocketsAndTheLogOfFailures(t *testing.T) {
	dir, err := os.MkdirTemp("", "s") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	for _, name := range []string{"1", "2"} {
		l, err := net.Listen("unix", filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "a "+name) })}
		go func() { _ = server.Serve(l) }() // its error is that it was closed
		t.Cleanup(func() { server.Close() })
	}
	text := "scrape_configs:\n- job_name: j\n  scrape_interval: 100ms\n  scrape_failure_log_file: failures\n  static_configs:\n"
	for _, name := range []string{"1", "2", "3"} {
		text += fmt.Sprintf("  - {targets: [localhost], labels: {s: %q, __unix_socket__: %q}}\n", name, filepath.Join(dir, name))
	}
	r := start(t, text, nil)
	eventually(t, func() error {
		logged, err := os.ReadFile(r.file("failures"))
		if !strings.Contains(string(logged), `no such file or directory","job_name":"j","target":"http://localhost/metrics"}`) {
			err = fmt.Errorf("the log has %q", logged)
		}
		return errors.Join(err, r.is(`a{s="1"}`, 1)(), r.is(`a{s="2"}`, 2)())
	})
}

// patient is storage that keeps the patience of the last batch.
type patient struct{ last atomic.Int64 }

func (p *patient) Append(_ context.Context, _ series.TenantID, b *series.Batch) (series.Outcome, error) {
	p.last.Store(int64(b.Patience))
	return series.Outcome{}, nil
}

func TestOnlyManyTargetsWaitForEachOther(t *testing.T) {
	f, to := newFeeder(t, 1), &patient{}
	l := f.loops[0]
	l.scraper.to = to
	l.interval = time.Second
	for loops, want := range map[int64]time.Duration{patientLoops - 1: 0, patientLoops: 50 * time.Millisecond} {
		l.scraper.loops.Store(loops)
		if f.feed(gauges(1)); to.last.Load() != int64(want) {
			t.Errorf("with %d targets a commit waits %v", loops, time.Duration(to.last.Load()))
		}
	}
}

// BenchmarkPagesIntoBatches takes pages of 600 samples that repeat their layout, and pages that
// change it each time. ns/sample is CPU time.
func BenchmarkPagesIntoBatches(b *testing.B) {
	const targets, samples = 20, 600
	body := gauges(samples)
	for name, other := range map[string][]byte{"repeated": body, "changed": append([]byte("new 1\n"), body...)} {
		b.Run(name, func(b *testing.B) {
			f := newFeeder(b, targets)
			f.feed(body)
			f.feed(body)
			began := cpu()
			for b.Loop() {
				f.feed(other)
				f.feed(body)
			}
			b.ReportMetric(float64(cpu()-began)/float64(2*b.N*targets*samples), "ns/sample")
		})
	}
}
