package ha

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

var start = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// node is a door, a Tracker and a database, on a clock that the test moves.
type node struct {
	*Tracker
	t       testing.TB
	passed  atomic.Int64 // milliseconds since start
	store   kv.Store
	db      *tsdb.DB
	tenants *tenant.Registry
	group   leadtest.Group
	listed  *gaps.Keeper
	door    *ingest.Handler
	edit    func(*Options)
	version int
	tenant  string
	query   string                    // of the URL
	storing func(*series.Batch) error // runs before a batch is stored
}

func newNode(t testing.TB, edit func(*Options)) *node {
	n := &node{t: t, store: memkv.New(memkv.Options{}), edit: edit, version: 1, tenant: tenant.Default}
	var err error
	n.tenants, err = tenant.Open(t.Context(), n.store, tenant.Options{Max: 9, Now: n.now})
	n.must(err)
	n.db, err = tsdb.Open(t.Context(), n.store, tsdb.Options{Now: n.now})
	n.must(err)
	t.Cleanup(func() { n.must(n.db.Close()) })
	n.group.Lead()
	n.restart()
	return n
}

// restart loses all that is not stored.
func (n *node) restart() {
	o := Options{
		ReplicaLabel: "replica", PairLabels: []string{"cluster", "prometheus"}, Failover: 30 * time.Second, BufferBytesMax: 1 << 30,
		Storage: Storage{
			Appender: n, Recognize: n.db.Recognize, Stored: func(ls series.Labels) (series.Labels, bool) { return ls, true },
			Read: func(_ context.Context, id series.TenantID, f func(storage.Queryable) error) error {
				return f(n.db.Queryable(id))
			},
		},
		Tenants: n.tenants, Group: &n.group, Rows: n.store,
		Now: n.now, Log: slog.New(slog.DiscardHandler),
	}
	n.listed = gaps.New(gaps.Options{Rows: n.store, Group: &n.group, Now: n.now, Log: o.Log})
	o.Gaps = n.listed
	if n.edit != nil {
		n.edit(&o)
	}
	n.Tracker = New(o)
	door := ingest.Options{
		Tenant:    func(*fasthttp.RequestCtx) series.TenantID { return n.owner().ID },
		Recognize: func(*fasthttp.RequestCtx) series.Known { return n.db.Recognize(n.owner().ID) },
	}
	if o.ReplicaLabel != "" {
		door.Forward = func(ctx *fasthttp.RequestCtx, body ingest.Body) (ingest.Receipt, bool, error) {
			return n.Write(ctx, n.owner(), body)
		}
	}
	n.door = ingest.New(n, door)
}

func (n *node) owner() *tenant.Tenant {
	t, err := n.tenants.Register(n.tenant)
	n.must(err)
	return t
}

func (n *node) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	if n.storing != nil {
		if err := n.storing(b); err != nil {
			return series.Outcome{}, err
		}
	}
	return n.db.Append(ctx, id, b)
}

func (n *node) now() time.Time { return start.Add(time.Duration(n.passed.Load()) * time.Millisecond) }

func (n *node) at(second int) { n.passed.Store(int64(second) * 1000) }

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) encode(b *series.Batch) []byte {
	if n.version == 2 {
		return snappy.Encode(nil, remotewrite.AppendV2(nil, b))
	}
	return snappy.Encode(nil, remotewrite.AppendV1(nil, b))
}

func (n *node) post(body []byte) *fasthttp.Response {
	var request fasthttp.Request
	request.SetRequestURI("/?" + n.query)
	request.Header.SetMethod(fasthttp.MethodPost)
	request.Header.SetContentType("application/x-protobuf" + map[int]string{2: ";proto=io.prometheus.write.v2.Request"}[n.version])
	ctx := new(fasthttp.RequestCtx)
	ctx.Init(&request, nil, nil)
	ctx.Request.SetBodyRaw(body)
	n.door.Handle(ctx)
	return &ctx.Response
}

// one returns a sample of the series m of the pair p for each second. Its value is the replica's letter.
func one(replica string, seconds ...int) *series.Batch {
	b := new(series.Batch)
	b.AddSeries(labels.FromStrings(series.MetricName, "m", "prometheus", "p", "replica", replica))
	for _, s := range seconds {
		b.AddSample(start.UnixMilli()+int64(s)*1000, 0, float64(replica[0]))
	}
	return b
}

// send has a replica write a sample at a second, and expects a status.
func (n *node) send(replica string, second, status int) {
	n.t.Helper()
	n.at(second)
	n.expect(one(replica, second), status)
}

func (n *node) expect(b *series.Batch, status int) *fasthttp.Response {
	n.t.Helper()
	r := n.post(n.encode(b))
	if r.StatusCode() != status {
		n.t.Fatalf("at %d ms: %d %s, want %d", n.passed.Load(), r.StatusCode(), r.Body(), status)
	}
	return r
}

type point struct {
	at    int64 // milliseconds since start
	value float64
}

// stored returns the tenant's samples by series. A histogram's value is its sum.
func (n *node) stored() map[string][]point {
	q, err := n.db.Querier(n.owner().ID, math.MinInt64, math.MaxInt64)
	n.must(err)
	defer func() { _ = q.Close() }() // it was only read
	all := map[string][]point{}
	set := q.Select(n.t.Context(), true, nil, labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, ""))
	for set.Next() {
		name, it := set.At().Labels().String(), set.At().Iterator(nil)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			p := point{at: it.AtT() - start.UnixMilli()}
			if kind == chunkenc.ValFloat {
				_, p.value = it.At()
			} else {
				_, h := it.AtFloatHistogram(nil)
				p.value = h.Sum
			}
			all[name] = append(all[name], p)
		}
	}
	n.must(set.Err())
	return all
}

// has expects the samples of the series of one, as "a0 b15".
func (n *node) has(want string) {
	n.t.Helper()
	var got []string
	for _, p := range n.stored()[`{__name__="m", prometheus="p"}`] {
		got = append(got, fmt.Sprintf("%c%d", rune(p.value), p.at/1000))
	}
	if text := strings.Join(got, " "); text != want {
		n.t.Errorf("stored %q, want %q", text, want)
	}
}

func (n *node) contains(got any, wanted ...string) {
	n.t.Helper()
	for _, want := range wanted {
		if text := fmt.Sprintf("%+v", got); !strings.Contains(text, want) {
			n.t.Errorf("%s lacks %q", text, want)
		}
	}
}
