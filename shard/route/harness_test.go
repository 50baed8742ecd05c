package route

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

var testNow = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// fleet is shards of one node each. A call is a function call, with the checks of call.Server.
type fleet struct {
	t     testing.TB
	nodes []*node
	// intercept runs before each call. With a reply or an error it takes the place of the shard.
	intercept    func(shard placement.Number, r call.Request) ([]byte, error)
	calls, bytes atomic.Int64
}

// node is the Directory, the Caller and the Store of its router.
type node struct {
	*Router
	fleet          *fleet
	shard          placement.Number
	logged, newest atomic.Pointer[placement.Map]
	db             *tsdb.DB
	tenants        *tenant.Registry
	door           *ingest.Handler
	storing        func() error // runs before a batch is stored
	forwarded      atomic.Int64
}

// evenMap has shards of one node, of which the first owners share the slots.
func evenMap(version uint64, shards, owners int) *placement.Map {
	m := &placement.Map{Revision: version, Version: version}
	for i := range shards {
		s := placement.Shard{Number: placement.Number(i + 1), State: placement.Active, Nodes: []placement.Node{{Name: fmt.Sprint("n", i+1)}}}
		if i < owners {
			s.Slots = placement.Range(i*placement.Slots/owners, (i+1)*placement.Slots/owners)
		}
		m.Shards = append(m.Shards, s)
	}
	return m
}

// newFleet starts nodes for the first shards of m. Calls to others have to be intercepted.
func newFleet(t testing.TB, m *placement.Map, nodes int, o ingest.Options) *fleet {
	f := &fleet{t: t}
	for i := range nodes {
		n := &node{fleet: f, shard: placement.Number(i + 1)}
		n.logged.Store(m)
		n.newest.Store(m)
		store := memkv.New(memkv.Options{})
		now := func() time.Time { return testNow }
		var err error
		n.tenants, err = tenant.Open(t.Context(), store, tenant.Options{Max: 2, Now: now})
		f.must(err)
		n.db, err = tsdb.Open(t.Context(), store, tsdb.Options{Now: now, Quota: n.tenants, Retention: 24 * time.Hour})
		f.must(err)
		t.Cleanup(func() { f.must(n.db.Close()) })
		n.Router = New(Options{
			Node: fmt.Sprint("n", i+1), Directory: n, Caller: n, Group: lead.Alone, Store: n, Counts: n.db.Counts(), Tenants: n.tenants,
			NewCutter: func() Cutter { return new(remotewrite.Cutter) }, Log: slog.New(slog.DiscardHandler),
		})
		o.Forward = n.forward
		n.door = ingest.New(enforcing{n}, o)
		n.Serve(n, n.door)
		f.nodes = append(f.nodes, n)
	}
	return f
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) limit(l tenant.Limits) {
	for _, n := range f.nodes {
		n.tenants.SetLimits(&tenant.LimitSet{Default: l})
	}
}

// stored lists the samples of the default tenant. Each series has to lie at its owner under m, if there is one.
func (f *fleet) stored(m *placement.Map) (lines []string) {
	f.t.Helper()
	for _, n := range f.nodes {
		q, err := n.db.Queryable(series.DefaultTenant).Querier(math.MinInt64, math.MaxInt64)
		f.must(err)
		set := q.Select(f.t.Context(), true, nil, labels.MustNewMatcher(labels.MatchRegexp, series.MetricName, ".+"))
		for set.Next() {
			ls := set.At().Labels()
			if m != nil && m.Owners()[m.Hasher(tenant.Default).Labels(ls)] != n.shard {
				f.t.Errorf("shard %d has %s", n.shard, ls)
			}
			it := set.At().Iterator(nil)
			for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
				var value any
				if kind == chunkenc.ValFloat {
					_, value = it.At()
				} else {
					_, value = it.AtFloatHistogram(nil)
				}
				lines = append(lines, fmt.Sprint(ls, " ", it.AtST(), " ", it.AtT(), " ", value))
			}
		}
		f.must(set.Err())
		f.must(q.Close())
	}
	slices.Sort(lines)
	return lines
}

func (n *node) Shard() placement.Number    { return n.shard }
func (n *node) Logged() *placement.Map     { return n.logged.Load() }
func (n *node) Newest() *placement.Map     { return n.newest.Load() }
func (n *node) Changed() <-chan struct{}   { return nil }
func (n *node) FirstAway() bool            { return false }
func (n *node) Handle(string, call.Method) {}

// follow has the node's shard log a map.
func (n *node) follow(m *placement.Map) {
	n.logged.Store(m)
	n.newest.Store(m)
}

func (n *node) Recognize(id series.TenantID) series.Known { return n.db.Recognize(id) }

func (n *node) AppendAt(ctx context.Context, version uint64, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	if n.storing != nil {
		if err := n.storing(); err != nil {
			return series.Outcome{}, err
		}
	}
	if version != n.Logged().Version {
		return series.Outcome{}, tsdb.ErrOtherMap
	}
	return n.db.Append(ctx, id, b)
}

var bringing sync.Mutex

func (n *node) Leader(ctx context.Context, shard placement.Number, r call.Request) ([]byte, error) {
	f := n.fleet
	f.calls.Add(1)
	f.bytes.Add(int64(len(r.Body)))
	if f.intercept != nil {
		if reply, err := f.intercept(shard, r); reply != nil || err != nil {
			return reply, err
		}
	}
	to := f.nodes[shard-1]
	bringing.Lock()
	if r.Method == methodWrite.Name && to.Logged().Version < r.Version {
		to.follow(n.Newest())
	}
	bringing.Unlock()
	var reply any
	var err error
	switch r.Method {
	case methodWrite.Name:
		reply, err = to.serveWrite(ctx, r.Version, r.Body)
	case methodTenant.Name:
		reply, err = to.serveTenant(ctx, r.Body)
	case methodKnown.Name:
		reply, err = to.serveKnown(ctx, r.Body)
	case methodLimits.Name:
		var from report
		if from, err = call.JSON[report](r.Body, nil); err == nil {
			reply, err = to.serveLimits(ctx, from)
		}
	}
	if err == call.ErrOtherMap {
		n.newest.Store(to.Newest())
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(reply)
}

func (n *node) forward(ctx *fasthttp.RequestCtx, body ingest.Body) (ingest.Receipt, bool, error) {
	if n.single(n.Newest()) {
		return ingest.Receipt{}, false, nil
	}
	outcome, took, err := n.Forward(ctx, Request{Version: body.Version, Body: body.Plain, Now: testNow, Check: ingest.CheckOf(ctx)})
	if took {
		n.forwarded.Add(1)
	}
	return ingest.Receipt{Outcome: outcome}, took, err
}

// enforcing holds batches to their tenant's limits, as the server does.
type enforcing struct{ n *node }

func (e enforcing) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	refused, err := e.n.tenants.ByID(id).Enforce(b, testNow, false)
	if err != nil {
		return series.Outcome{}, err
	}
	outcome, err := e.n.Append(ctx, id, b)
	refused.Merge(outcome.Refused)
	outcome.Refused = refused
	return outcome, err
}

// post sends a request of remote write, and returns status, counts and text of the response.
func (n *node) post(version int, body []byte) string {
	return n.postPacked(version, snappy.Encode(nil, body))
}

func (n *node) postPacked(version int, body []byte) string {
	var ctx fasthttp.RequestCtx
	ctx.Init(new(fasthttp.Request), nil, nil)
	ctx.Request.Header.SetMethod(fasthttp.MethodPost)
	ctx.Request.Header.SetContentType("application/x-protobuf")
	if version == 2 {
		ctx.Request.Header.SetContentType("application/x-protobuf;proto=io.prometheus.write.v2.Request")
	}
	ctx.Request.SetBodyRaw(body)
	n.door.Handle(&ctx)
	text := fmt.Sprint(ctx.Response.StatusCode())
	for _, kind := range []string{"Samples", "Histograms", "Exemplars"} {
		text += " " + string(ctx.Response.Header.Peek("X-Prometheus-Remote-Write-"+kind+"-Written"))
	}
	return strings.TrimSpace(text + " " + string(ctx.Response.Body()))
}

// numbered returns a sample each of the series from first up to, but without, end.
func numbered(metric string, first, end int) *series.Batch {
	b := new(series.Batch)
	for i := first; i < end; i++ {
		b.AddSeries(labels.FromStrings(series.MetricName, metric, "i", fmt.Sprint(i)))
		b.AddSample(testNow.UnixMilli(), 0, float64(i))
	}
	return b
}
