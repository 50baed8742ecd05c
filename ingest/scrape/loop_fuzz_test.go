package scrape

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/util/logging"
	"github.com/prometheus/prometheus/util/osutil"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const (
	duelInterval = time.Minute
	duelScrapes  = 80
)

// FuzzLoopAgainstPrometheus has our loop and Prometheus's scrape the same pages on virtual time,
// through reloads. After each scrape both must have given the same to the storage, and show the
// same target and metrics. The seed draws configurations and pages; lines and values go into these.
func FuzzLoopAgainstPrometheus(f *testing.F) {
	f.Add(uint64(100), "odd{a=\"x\ny\"}\n\x00\n# HELP\n\"q\"", "0x1p3,1_0,1e999,,1 ,1 -1,1  2,\t1")
	f.Add(uint64(101), "{\"a.b\",c=\"\\\"\"}\n  indented\nup{job=\"j\"}", "1 2 3,Infinity,-nan,.5,5.,+1,1\r")
	for _, seed := range []uint64{5, 7, 21} { // Their pages have exemplars, and excerpts with errors.
		f.Add(seed, "", "")
	}
	f.Fuzz(func(t *testing.T, seed uint64, lines, values string) {
		duel(t, seed, lines, values, Features{})
	})
}

// TestLoopsAgreeWithPrometheus runs as many seeds as VARVE_SCRAPE_SEEDS says.
func TestLoopsAgreeWithPrometheus(t *testing.T) {
	count := seeds.Count(t, "VARVE_SCRAPE_SEEDS", 4, 1000)
	repeated := 0
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { repeated += duel(t, uint64(seed), "", "", Features{}) })
	}
	t.Logf("%d of %d scrapes took the fast path", repeated, count*duelScrapes)
	if repeated < count*duelScrapes/20 {
		t.Error("too few")
	}
}

//test:unraced
func TestFeaturesAsPrometheus(t *testing.T) {
	for _, seed := range []uint64{0, 1, 2, 22, 31} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			duel(t, seed, "", "", Features{SynthesizeStarts: seed%3 != 0, TypeAndUnitLabels: seed%3 != 1})
		})
	}
}

// duel returns how many of our scrapes took the fast path.
func duel(t *testing.T, seed uint64, lines, values string, features Features) (repeated int) {
	return duelOn(t, newExporter(rand.New(rand.NewPCG(seed, 1)), lines, values), features)
}

func duelOn(t *testing.T, x *exporter, features Features) (repeated int) {
	if _, err := osutil.GetFQDN(); err != nil { // the resolver must make its channels outside a bubble
		t.Fatal(err)
	}
	bubble.Test(t, func(t *testing.T) { repeated = runDuel(t, x, features) })
	return repeated
}

func runDuel(t *testing.T, x *exporter, features Features) int {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	features.StartTimestamps = x.r.IntN(4) == 0
	ours, theirs := newSide(t, db), newSide(t, nowhere{})
	ours.features = features
	theirs.features = features
	defer ours.startOurs(numbersOf(db))()
	defer theirs.startPrometheus()()
	var text string
	reload := func() {
		text = x.config()
		for _, s := range []*side{ours, theirs} {
			c, err := Parse([]byte(text), "", nil)
			if err == nil {
				err = s.apply(c)
			}
			if err != nil {
				t.Fatal(err, text)
			}
		}
	}
	// The target is down until both have found it. All later steps are midway between two scrapes.
	reload()
	time.Sleep(2 * duelInterval)
	time.Sleep(time.Until(ours.targets()[0].LastScrape().Add(3 * duelInterval / 2)))
	ours.take()
	theirs.take()
	ours.repeated = 0
	for i := range duelScrapes {
		if x.r.IntN(20) == 0 {
			reload()
		}
		answer := x.next()
		ours.answer(answer)
		theirs.answer(answer)
		time.Sleep(duelInterval)
		got, want := ours.take(), theirs.take()
		if !slices.Equal(got, want) {
			t.Fatalf("scrape %d of\n%s\n%s\n%q\nonly ours:\n%s\nonly Prometheus's:\n%s",
				i, text, answer.kind, answer.text, lacking(got, want), lacking(want, got))
		}
	}
	return ours.repeated
}

func lacking(all, from []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(from, s) }), "\n")
}

// side is one scraper with its network and storage. Both use a Scraper's transactions.
type side struct {
	t        *testing.T
	next     Appender
	features Features
	registry *prometheus.Registry
	apply    func(Config) error
	targets  func() []*scrape.Target
	conns    chan net.Conn
	closed   chan struct{}

	mu       sync.Mutex
	page     answer
	events   []string
	metadata map[string]series.Metadata
	repeated int
	// exemplars are those that were stored. The storage keeps each only once.
	exemplars map[string]bool
}

func newSide(t *testing.T, next Appender) *side {
	s := &side{
		t: t, next: next, registry: prometheus.NewRegistry(), conns: make(chan net.Conn), closed: make(chan struct{}),
		page: answer{status: http.StatusBadGateway}, metadata: map[string]series.Metadata{}, exemplars: map[string]bool{},
	}
	server := &http.Server{Handler: s}
	go func() { _ = server.Serve(s) }() // its error is that it was closed
	t.Cleanup(func() { server.Close() })
	return s
}

func (s *side) Addr() net.Addr { return &net.TCPAddr{} }

func (s *side) Close() error {
	close(s.closed)
	return nil
}

func (s *side) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *side) dialing() []commonconfig.HTTPClientOption {
	return []commonconfig.HTTPClientOption{commonconfig.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		s.conns <- server
		return client, nil
	})}
}

func (s *side) startOurs(numbers func() Numbers) (stop func()) {
	scraper := New(s, nil, Config{}, Options{
		Numbers: numbers, HTTP: s.dialing(), Registerer: s.registry, LabelRules: duelRules,
		UpdateInterval: duelInterval / 5, Features: s.features,
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- scraper.Run(ctx) }()
	s.apply = func(c Config) error { return scraper.Apply(ctx, c) }
	s.targets = func() []*scrape.Target { return scraper.live.Load().TargetsActive()["j"] }
	return func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	}
}

var duelRules = series.LabelRules{ValueBytesMax: 40}

func (s *side) startPrometheus() (stop func()) {
	m, err := scrape.NewManager(&scrape.Options{
		AppendMetadata: true, ParseST: s.features.StartTimestamps, EnableOpenMetrics2: true, HTTPClientOptions: s.dialing(),
		SynthesizeST: s.features.SynthesizeStarts, EnableTypeAndUnitLabels: s.features.TypeAndUnitLabels,
		DiscoveryReloadInterval: model.Duration(5 * time.Second),
	}, slog.New(slog.DiscardHandler), logging.NewJSONFileLogger, nil, New(s, nil, Config{}, Options{LabelRules: duelRules}), s.registry)
	if err != nil {
		s.t.Fatal(err)
	}
	sets := make(chan targetSets)
	go func() { _ = m.Run(sets) }() // it has no error
	s.apply = func(c Config) error {
		err := m.ApplyConfig(c.loaded.Config)
		sets <- targetSets{"j": c.loaded.ScrapeConfigs[0].ServiceDiscoveryConfigs[0].(discovery.StaticConfig)}
		return err
	}
	s.targets = func() []*scrape.Target { return m.TargetsActive()["j"] }
	return m.Stop
}

func (s *side) answer(a answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.page = a
}

func (s *side) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	a := s.page
	s.events = append(s.events, fmt.Sprint("request ", time.Now().UnixNano(), r.URL, r.Header))
	s.mu.Unlock()
	w.Header()["Content-Type"] = []string{a.kind}
	w.Header().Set("Content-Encoding", a.encoding)
	w.WriteHeader(a.status)
	_, _ = io.WriteString(w, a.body) // a loss shows as a difference
	if a.stalls {
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}

// Append notes a batch. The labels of a row with a number are those that the database has for it.
func (s *side) Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error) {
	s.mu.Lock()
	for i, row := range b.Rows {
		line := b.Labels(i).String()
		for at := row.Samples.Start; at < row.Samples.End; at++ {
			line += fmt.Sprintf(" %v %x at %d since %d", b.Values[at], math.Float64bits(b.Values[at]), b.Timestamps[at], b.StartOf(at))
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			line += fmt.Sprintf(" %#v %#v at %d since %d", h.Int, h.Float, h.Timestamp, h.Start)
		}
		for at := row.Exemplars.Start; at < row.Exemplars.End; at++ {
			exemplar := fmt.Sprintf(" # %s %v at %d", b.ExemplarLabels(at), b.Exemplars[at].Value, b.Exemplars[at].Timestamp)
			if key := b.Labels(i).String() + exemplar; !s.exemplars[key] {
				s.exemplars[key] = true
				line += exemplar
			}
		}
		if line != b.Labels(i).String() { // A refused sample leaves a row that may have only a known exemplar.
			s.events = append(s.events, line)
		}
	}
	for _, m := range b.Metadata {
		s.metadata[m.Metric] = m
	}
	if len(b.Metadata) == 0 {
		s.repeated++
	}
	s.mu.Unlock()
	return s.next.Append(ctx, tenant, b)
}

// take returns in words what happened since the last call, and the state now.
func (s *side) take() []string {
	synctest.Wait()
	families, err := s.registry.Gather()
	if err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.events
	s.events = nil
	for m := range maps.Values(s.metadata) {
		all = append(all, fmt.Sprintf("stored %q", m))
	}
	for _, target := range s.targets() {
		all = append(all, fmt.Sprint(target.Health(), target.LastError(), target.LastScrape().UnixNano(), target.LastScrapeDuration()))
		for _, m := range target.ListMetadata() {
			again, _ := target.GetMetadata(m.MetricFamily)
			all = append(all, fmt.Sprintf("listed %q %t", m, again == m))
		}
	}
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), targetPrefix) {
			continue
		}
		for _, m := range f.Metric {
			value := m.GetCounter().GetValue() + m.GetGauge().GetValue()
			if strings.Contains(f.GetName(), "sync_total") {
				value = 0 // one side has discovery, the other is told
			}
			parts := len(m.GetSummary().GetQuantile()) + len(m.GetHistogram().GetBucket())
			all = append(all, fmt.Sprintln(f.GetName(), f.GetType(), f.GetHelp(), m.Label, value, parts))
		}
	}
	slices.Sort(all)
	return all
}
