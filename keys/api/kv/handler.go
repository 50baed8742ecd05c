package kv

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/commit"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/hot"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

// Options tunes a Handler; the zero value works.
type Options struct {
	// Now is the clock; the default is time.Now.
	Now func() time.Time
	// Log takes failures that are not the client's; the default drops them.
	Log *slog.Logger
	// Registerer takes the metrics, if set.
	Registerer prometheus.Registerer

	// Memory is what all requests of the node share; nil bounds nothing.
	Memory *memory.Budget

	// WriteWait is how long the client of a write waits for the store. Then it is answered
	// 503, and the write goes on. The default is as long as it takes.
	WriteWait time.Duration
	// ValueBytesMax bounds a value; the default is 16 MiB.
	ValueBytesMax int
	// BatchBytesMax bounds the body of a batch; the default is 64 MiB.
	BatchBytesMax int
	// BatchOperationsMax bounds the operations of a batch; the default is 10,000.
	BatchOperationsMax int
	// PageRowsMax bounds the rows of a page; the default is 1,000.
	PageRowsMax int
	// PageBytesMax ends a page after the row that reaches it; the default is 16 MiB.
	PageBytesMax int

	// Transactions and Policies are those of the store. Without them no keyspace is declared.
	Transactions *txn.Store
	Policies     *policy.Catalog
	// Streams carries watches; it has to be set for them.
	Streams *sse.Streams
	// Engine has the keyspaces in memory; nil: there are none.
	Engine Engine
	// Cache, GetMany and Retire are as in record.Options.
	Cache   record.Cache
	GetMany func(rows [][]byte, bytesMax int) map[string][]byte
	Retire  func(b *kv.Batch, head []byte)
	// Admit is asked once for each keyspace of a transaction, if set. It returns how long the
	// client has to wait, or 0.
	Admit func(ctx *fasthttp.RequestCtx, space string) (retryAfter time.Duration)
	// MayRead reports whether the caller of a transaction may see stored values; nil: all may.
	MayRead func(*fasthttp.RequestCtx) bool
	// Large keeps large values; nil: there are none.
	Large   LargeValues
	Cluster Cluster
}

// Cluster is what a member's Handler knows of the other nodes. The zero value is a single node's.
type Cluster struct {
	// Units says which keys this shard serves; nil: all.
	Units *unit.Catalog
	// Placer reaches the other shards; nil: the node is alone.
	Placer Placer
	// Drops is nil if the node is alone.
	Drops Drops
	// Fits refuses a placement for which the shards have no room. It may be nil.
	Fits func(ctx context.Context, name placement.Name, wanted placement.Number) error
	// Commits connects batches to the other shards.
	Commits commit.Options
	// Sites has the keyspaces that other regions or nodes write too; nil: there are none.
	Sites crdt.Service
	// CheckHidden refuses a policy, in place of a damaged one, that would hide keys of engine crdt. It may be nil.
	CheckHidden func(space string, p policy.Policy) error
	// Withheld refuses a keyspace without a policy while it may be about to get one from another region. It may be nil.
	Withheld func(space string) error
	// Hidden returns a warning if nodes have copies of a keyspace with another ID than its policy. It may be nil.
	Hidden func(space, id string) string
	// Remarks says where the policy of such a keyspace misleads. It may be nil.
	Remarks func(space string, p policy.Policy) []string
	// CountKey notes, for the report of hot keys, that a command uses a key of such a keyspace, or that a read
	// has reached no shard. It may be nil without a Placer.
	CountKey func(space string, key []byte)
}

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	for _, limit := range []struct {
		value  *int
		preset int
	}{
		{&o.ValueBytesMax, 16 << 20},
		{&o.BatchBytesMax, 64 << 20},
		{&o.BatchOperationsMax, 10_000},
		{&o.PageRowsMax, 1000},
		{&o.PageBytesMax, 16 << 20},
	} {
		if *limit.value <= 0 {
			*limit.value = limit.preset
		}
	}
	return o
}

// Handler serves the generic keyspaces of one store.
type Handler struct {
	store   kv.Store
	records *record.Store
	commits *commit.Service
	options Options
	metrics *metrics
	memory  *memory.Use
	fetches hot.Fetches[api.Fetched]
}

// New returns a Handler on store, which outlives it.
func New(store kv.Store, options Options) *Handler {
	options = options.withDefaults()
	held := options.Memory.Use("keyspaces")
	prepared := commit.NewTable(options.Transactions)
	h := &Handler{
		store: store,
		records: record.New(store, record.Options{
			Now: options.Now, Log: options.Log, Memory: held,
			Transactions: options.Transactions, Policies: options.Policies, Units: options.Cluster.Units,
			Cache: options.Cache, GetMany: options.GetMany, Retire: options.Retire, Prepared: prepared,
		}),
		options: options,
		metrics: newMetrics(options.Registerer),
		memory:  held,
	}
	options.Cluster.Commits.Memory = held
	h.commits = commit.New(h.records, options.Transactions, prepared, options.Cluster.Commits)
	return h
}

// Commits returns what runs the batches of h, for the calls of other shards.
func (h *Handler) Commits() *commit.Service { return h.commits }

// Records returns what h serves, for other doors to the same keyspaces.
func (h *Handler) Records() *record.Store { return h.records }

// Close waits for writes that go on without their clients, as record.Store does. Without
// WriteWait there are none of requests.
func (h *Handler) Close() {
	h.commits.Close()
	h.records.Close()
}

// SweepDue removes expired records as record.Store does, and counts them.
func (h *Handler) SweepDue(ctx context.Context, now time.Time, max int) (record.Swept, error) {
	did, err := h.records.SweepDue(ctx, now, max)
	h.metrics.swept.Add(float64(did.Removed))
	return did, err
}

// Sweep removes expired records as record.Store does, and counts them.
func (h *Handler) Sweep(ctx context.Context, now time.Time, max int) (record.Swept, error) {
	did, err := h.records.Sweep(ctx, now, max)
	h.metrics.swept.Add(float64(did.Removed))
	return did, err
}

// Routes returns all routes. Admit sees the requests below /kv/v1/ and /kv/commands/, and may be nil.
func (h *Handler) Routes(admit func(*fasthttp.RequestCtx) bool) []api.Route {
	read := api.Route{Needs: api.Read, Runs: api.AfterBarrier, AtLeaderIf: h.InMemory, Shared: true, Admit: admit, AcceptsBy: Accepts}
	write := api.Route{Needs: api.Write, Runs: api.AtLeader, Shared: true, Admit: admit, AcceptsBy: Accepts}
	show := api.Route{Needs: api.Read, Runs: api.AfterBarrier, Shared: true, BodyBytesMax: api.Bodyless}
	read.HereIf = h.HasCopies
	write.HereIf = h.HasCopies
	transact := api.Route{Needs: api.Write, Runs: api.AtLeader, HereIf: h.TransactionHasCopies, Shared: true}
	command := api.Route{Needs: api.Write, Runs: api.AtLeader, HereIf: h.commandsHaveCopies, Shared: true, Admit: admit}
	declare := api.Route{Needs: api.Admin, Runs: api.AtLeader, Shared: true}
	return []api.Route{
		read.On("GET", "/kv/v1/*", h.Handle).By(h.keysShard),
		write.On("DELETE POST PUT", "/kv/v1/*", h.Handle).By(h.keysShard),
		transact.On("POST", "/kv/txn", h.HandleTransaction).Accepting("w r read").By(h.transactionShard),
		command.On("POST", "/kv/commands/{name}", h.HandleCommands).Accepting("w r read").By(h.commandsShard),
		show.On("GET", "/kv/watch/{name}", h.HandleWatch).Accepting("prefix after").At(api.HereAfterBarrier).By(watchShard),
		show.On("GET", "/kv/spaces", h.HandleSpaces).Accepting("after sizes").By(h.spacesShard),
		show.On("GET", "/kv/spaces/{name}", h.HandleSpaces).Accepting("sizes").By(h.spacesShard),
		declare.On("DELETE PUT", "/kv/spaces/{name}", h.HandleSpaces).Accepting("force").By(onFirst),
	}
}

// Handle answers a request below /kv/v1/.
func (h *Handler) Handle(ctx *fasthttp.RequestCtx) { h.serve(ctx, h.route) }

var (
	listRule   = strict.Parameters("prefix after limit values collections r read")
	getRule    = strict.Parameters("r read versions").WithConditions()
	putRule    = strict.Parameters("ttl w").WithConditions()
	deleteRule = strict.Parameters("w").WithConditions()
	batchRule  = strict.Parameters("w")
)

// Accepts returns what Handle understands of a request. The server refuses the rest.
func Accepts(ctx *fasthttp.RequestCtx) strict.Rule {
	hasKey := bytes.IndexByte(bytes.TrimPrefix(ctx.URI().PathOriginal(), []byte(pathPrefix)), '/') >= 0
	switch {
	case hasKey && ctx.IsPut():
		return putRule
	case hasKey && ctx.IsDelete():
		return deleteRule
	case hasKey:
		return getRule
	case ctx.IsGet() || ctx.IsHead():
		return listRule
	}
	return batchRule
}

func (h *Handler) serve(ctx *fasthttp.RequestCtx, route func(*fasthttp.RequestCtx) error) {
	start := h.options.Now()
	if err := route(ctx); err != nil {
		h.fail(ctx, err)
	}
	h.metrics.observe(ctx, h.options.Now().Sub(start))
}

func (h *Handler) route(ctx *fasthttp.RequestCtx) error {
	t, err := parseTarget(ctx.URI().PathOriginal())
	if err == nil {
		err = h.findPolicy(&t)
	}
	if err == nil {
		err = checkSiteParameters(ctx.QueryArgs(), &t)
	}
	if err != nil {
		return err
	}
	t.request = ctx
	h.warnOfHidden(ctx, &t)
	method := string(ctx.Method())
	if !t.hasKey {
		switch method {
		case fasthttp.MethodGet, fasthttp.MethodHead:
			if err := h.tellPosition(ctx, t); err != nil {
				return err
			}
			return h.list(ctx, t)
		case fasthttp.MethodPost:
			return h.batch(ctx, t)
		}
		return methodNotAllowed(ctx, "GET, HEAD, POST")
	}
	switch method {
	case fasthttp.MethodGet, fasthttp.MethodHead:
		if ctx.QueryArgs().Has("versions") {
			return h.versions(ctx, t)
		}
		return h.get(ctx, t)
	case fasthttp.MethodPut:
		return h.put(ctx, t)
	case fasthttp.MethodDelete:
		return h.delete(ctx, t)
	}
	return methodNotAllowed(ctx, "GET, HEAD, PUT, DELETE")
}

// writing returns the context of a write, which is to be ended.
func (h *Handler) writing() (ctx context.Context, end context.CancelFunc) {
	if h.options.WriteWait <= 0 {
		return context.Background(), func() {}
	}
	return context.WithTimeout(context.Background(), h.options.WriteWait)
}

// readText returns a body of JSON, however an editor has saved it.
func readText(ctx *fasthttp.RequestCtx, limit int, held *memory.Account) ([]byte, error) {
	body, err := readBody(ctx, limit, held)
	if err != nil || !needsDecoding(body) {
		return body, err
	}
	text, err := new(intake.Opener).OpenCharged(bytes.NewReader(body), held.Use().Lasting())
	if err != nil {
		return nil, api.Unreadable(err)
	}
	defer text.Close()
	return readCharged(text, limit, held)
}

// needsDecoding reports whether a body is other than plain JSON.
func needsDecoding(body []byte) bool {
	return len(body) > 0 && (body[0] != '{' || bytes.HasPrefix(body, []byte("{\x00")))
}

// readBody returns the request's body, up to limit bytes, whether or not the
// server streams bodies.
func readBody(ctx *fasthttp.RequestCtx, limit int, held *memory.Account) ([]byte, error) {
	if encoding := ctx.Request.Header.ContentEncoding(); len(encoding) > 0 && !bytes.EqualFold(encoding, []byte("identity")) {
		return nil, api.Refuse(fasthttp.StatusUnsupportedMediaType, "bad_data",
			"content encoding %q is not supported: send the bytes as they are", encoding)
	}
	if ctx.Request.Header.ContentLength() > limit {
		return nil, bodyTooLarge(limit)
	}
	if !ctx.Request.IsBodyStream() && len(ctx.Request.Body()) <= limit {
		return ctx.Request.Body(), nil
	}
	return readCharged(api.OpenBody(ctx), limit, held)
}
