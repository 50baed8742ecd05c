package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/read"
)

// midnight is the time of the nodes in these tests, and the end of the data.
var midnight = time.Date(2025, 6, 5, 0, 0, 0, 0, time.UTC)

// node is a server put together in the test's process.
type node struct {
	url  string
	db   *tsdb.DB
	gaps *gaps.Keeper
}

func newNode(t *testing.T) *node { return newLabelledNode(t, nil) }

func newLabelledNode(t *testing.T, external map[string]string) *node {
	t.Helper()
	now := func() time.Time { return midnight }
	db, err := tsdb.Open(context.Background(), memkv.New(memkv.Options{}), tsdb.Options{Now: now, Retention: 1000 * 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	writes := ingest.New(db, ingest.Options{Now: now})
	from := local.New(db, series.DefaultTenant)
	n := &node{db: db}
	n.gaps = gaps.New(gaps.Options{Rows: memkv.New(memkv.Options{}), Group: lead.Alone, Now: now, Log: slog.New(slog.DiscardHandler)})
	reads := api.New(api.Deps{
		Engine: query.New(query.Options{}), Now: now,
		Source: func(*fasthttp.RequestCtx) api.Source {
			return api.Source{Queryable: from, Exemplars: read.NewExemplarQueryable(db, series.DefaultTenant), Usage: from, Deleter: n}
		},
	}, api.Options{ReadFrameBytes: 2000, ExternalLabels: func() map[string]string { return external }})
	s := &fasthttp.Server{Handler: func(rc *fasthttp.RequestCtx) {
		switch string(rc.Path()) {
		case "/api/v1/gaps":
			_ = json.NewEncoder(rc).Encode(map[string]any{"data": map[string]any{"gaps": n.gaps.List("")}})
			return
		case "/api/v1/gaps/import":
			if _, refused := n.gaps.ServeImport("", rc.QueryArgs(), rc.PostBody()); refused != nil {
				t.Error(refused)
			}
			return
		case "/api/v1/status/retention/edges", "/api/v1/status/writable": // The node has no retention and no limits.
			rc.SetBodyString(`{"data":{}}`)
			return
		case "/api/v1/write":
			writes.Handle(rc)
			return
		}
		for _, r := range reads.Routes() {
			if ok, _ := path.Match(strings.Replace(r.Path, "{name}", "?*", 1), string(rc.Path())); ok {
				r.Handle(rc)
				return
			}
		}
		rc.Error("no such path", fasthttp.StatusNotFound)
	}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(listener) }()
	t.Cleanup(func() {
		reads.Close()
		http.DefaultClient.CloseIdleConnections()
		_ = s.Shutdown()
		<-served
		_ = db.Close()
	})
	n.url = "http://" + listener.Addr().String()
	return n
}

func (n *node) Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (api.Deleted, error) {
	r, err := n.db.Delete(ctx, tsdb.Deletion{Tenant: series.DefaultTenant, Selectors: selectors, Min: mint, Max: maxt})
	return api.Deleted{Samples: r.Samples, Warning: r.Warning}, err
}

func (n *node) Effort(context.Context, [][]*labels.Matcher, int64, int64) (api.Effort, error) {
	return api.Effort{}, nil
}

func (n *node) Deletions() (any, error) { return n.db.Deletions(series.DefaultTenant) }

func (n *node) target() *Target { return &Target{URL: n.url, HTTP: http.DefaultClient} }

// contents reads what the node stores, start timestamps included.
func (n *node) contents(t *testing.T) collected {
	t.Helper()
	q, err := n.db.Querier(series.DefaultTenant, math.MinInt64/2, math.MaxInt64/2)
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	c := collected{}
	pack := &packer{to: c}
	set := q.Select(context.Background(), true, nil, labels.MustNewMatcher(labels.MatchNotEqual, labels.MetricName, ""))
	var it chunkenc.Iterator
	for set.Next() {
		it = set.At().Iterator(it)
		if err := pack.samples(set.At().Labels(), it, math.MinInt64, math.MaxInt64); err != nil {
			t.Fatal(err)
		}
	}
	if err := set.Err(); err != nil {
		t.Fatal(err)
	}
	if err := pack.flush(); err != nil {
		t.Fatal(err)
	}
	return c
}

// collected is a sink that keeps samples as text, bit by bit.
type collected map[string]bool

func (c collected) Batch(b *series.Batch) error {
	for i, row := range b.Rows {
		ls := b.Labels(i).String()
		for j := row.Samples.Start; j < row.Samples.End; j++ {
			c[fmt.Sprintf("%s %d start=%d %x", ls, b.Timestamps[j], b.StartOf(j), math.Float64bits(b.Values[j]))] = true
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			text := ""
			if h.Int != nil {
				h.Int.CounterResetHint = 0 // a hint, which is found anew
				text = fmt.Sprintf("%s %x", h.Int, math.Float64bits(h.Int.Sum))
			} else {
				h.Float.CounterResetHint = 0
				text = fmt.Sprintf("float %s %x", h.Float, math.Float64bits(h.Float.Sum))
			}
			c[fmt.Sprintf("%s %d start=%d histogram %s", ls, h.Timestamp, h.Start, text)] = true
		}
		for j := row.Exemplars.Start; j < row.Exemplars.End; j++ {
			x := b.Exemplars[j]
			c[fmt.Sprintf("%s exemplar %s %d %x", ls, b.ExemplarLabels(j), x.Timestamp, math.Float64bits(x.Value))] = true
		}
	}
	for _, m := range b.Metadata {
		c[fmt.Sprintf("metadata %v", m)] = true
	}
	return nil
}

func (c collected) Lost(l Loss) {
	if l.N > 0 {
		c[fmt.Sprintf("lost %d %s", l.N, l.Reason)] = true
	}
}

// all reads all of a source.
func all(t *testing.T, s Source) collected {
	t.Helper()
	c := collected{}
	parts, err := s.Parts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		if err := s.Read(t.Context(), p, c); err != nil {
			t.Fatalf("%s: %v", p.Name, err)
		}
	}
	return c
}

// without leaves out what contains one of some words.
func (c collected) without(words ...string) collected {
	rest := collected{}
	for line := range c {
		if !slices.ContainsFunc(words, func(w string) bool { return strings.Contains(line, w) }) {
			rest[line] = true
		}
	}
	return rest
}

// want compares what was collected.
func (c collected) want(t *testing.T, what string, want collected) {
	t.Helper()
	shown := 0
	complain := func(sign, line string) {
		if shown++; shown < 10 {
			t.Errorf("%s: %s %s", what, sign, line)
		}
	}
	for line := range c {
		if !want[line] {
			complain("+", line)
		}
	}
	for line := range want {
		if !c[line] {
			complain("-", line)
		}
	}
}

// mustImport imports and expects that nothing is lost.
func mustImport(t *testing.T, s Source, to *Target, o Options) Report {
	t.Helper()
	r, err := Import(t.Context(), s, to, o)
	if err != nil || r.LostTotal() > 0 {
		t.Fatalf("got %+v, %v", r, err)
	}
	return r
}
