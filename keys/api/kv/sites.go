package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
)

// The functions of this file serve keyspaces of engine crdt.

const (
	// headerCopies says how many sites have answered.
	headerCopies = "Varve-Copies"
	// headerConcurrent counts the concurrent values that a read does not show.
	headerConcurrent = "Varve-Concurrent"

	// peekBytesMax bounds a transaction that is read before it is routed. A larger one goes through the leader.
	peekBytesMax = 1 << 20
)

// siteParameters are those that only engine crdt has.
var siteParameters = []string{"w", "r", "read", "versions"}

// checkSiteParameters refuses the parameters of engine crdt for another one.
func checkSiteParameters(args *fasthttp.Args, t *target) error {
	if args.Len() == 0 || t.policy.Engine == policy.CRDT {
		return nil
	}
	for _, name := range siteParameters {
		if args.Has(name) {
			return api.BadRequest("%s needs a keyspace with regions or copies, and %s has engine %s",
				name, t.space.Name(), t.policy.Engine)
		}
	}
	return nil
}

// HasCopies reports whether a request below /kv/v1/ is for a keyspace with copies, which any node serves without a leader.
func (h *Handler) HasCopies(ctx *fasthttp.RequestCtx) bool {
	if !h.options.Policies.AnyCopies() {
		return false
	}
	t, err := parseTarget(ctx.URI().PathOriginal())
	return err == nil && h.hasCopies(t.space.Name())
}

func (h *Handler) hasCopies(space string) bool {
	p, _, err := h.options.Policies.Get(space)
	return err == nil && p.Copies > 0
}

// TransactionHasCopies is HasCopies for /kv/txn. The body stays with the request.
func (h *Handler) TransactionHasCopies(ctx *fasthttp.RequestCtx) bool {
	size := ctx.Request.Header.ContentLength()
	if !h.options.Policies.AnyCopies() || size <= 0 || size > peekBytesMax {
		return false
	}
	body, _ := io.ReadAll(api.OpenBody(ctx)) // The handler refuses a body that is cut short.
	if ctx.Request.IsBodyStream() {
		ctx.Request.SetBodyStream(bytes.NewReader(body), len(body))
	}
	operations := h.operationsIn(body)
	return len(operations) > 0 && h.hasCopies(operations[0].Space)
}

// RunOnSites runs a request for a keyspace of engine crdt with the client's w, r and read. It sets the headers
// that tell how it went.
func (h *Handler) RunOnSites(ctx *fasthttp.RequestCtx, r *crdt.Request) (*crdt.Answer, error) {
	args := ctx.QueryArgs()
	var err error
	if r.W, err = quorumParameter(args, "w", r); err != nil {
		return nil, err
	}
	if r.R, err = quorumParameter(args, "r", r); err != nil {
		return nil, err
	}
	switch r.AtHome = args.Has("read"); {
	case r.AtHome && string(args.Peek("read")) != "home":
		return nil, api.BadRequest("read is %q: use home, or leave it out", clip(string(args.Peek("read"))))
	case r.AtHome && r.Policy.Copies > 0:
		return nil, api.BadRequest("read=home needs regions, and %s has copies: use r", r.Space)
	case r.Policy.Copies > 0 && args.Has("stale"):
		return nil, api.BadRequest("stale needs a leader, and %s has copies: use r", r.Space)
	}
	writing, end := h.writing()
	defer end()
	answer, err := h.options.Cluster.Sites.Run(writing, r)
	if err != nil {
		return nil, err
	}
	if answer.Sites > 0 {
		ctx.Response.Header.Set(headerCopies, fmt.Sprintf("%d of %d", answer.Copies, answer.Sites))
	}
	if answer.Stale > 0 {
		ctx.Response.Header.Set(api.HeaderStale, answer.Stale.Round(time.Millisecond).String())
	}
	if answer.Warning != "" {
		strict.Warn(&ctx.Response.Header, answer.Warning)
	}
	return answer, nil
}

// quorumParameter returns w or r, or 0. No key of the request may have fewer sites.
func quorumParameter(args *fasthttp.Args, name string, r *crdt.Request) (int, error) {
	if !args.Has(name) {
		return 0, nil
	}
	keys := r.Keys()
	if r.List != nil {
		keys = [][]byte{r.List.Prefix}
	}
	most := r.Policy.Count(r.Policy.RuleFor(nil))
	for i, key := range keys {
		if n := r.Policy.Count(r.Policy.RuleFor(key)); i == 0 || n < most {
			most = n
		}
	}
	n, err := strconv.Atoi(string(args.Peek(name)))
	if err != nil || n < 1 || n > most {
		return 0, api.BadRequest("%s is %q: use 1 to %d, the number of sites that hold the key", name, clip(string(args.Peek(name))), most)
	}
	return n, nil
}

func (h *Handler) writeOnSites(t target, b *record.Batch) ([]record.Result, error) {
	r := &crdt.Request{Space: t.space.Name(), Policy: t.policy, Batch: true, Operations: make([]crdt.Operation, len(b.Operations()))}
	for i, o := range b.Operations() {
		r.Operations[i] = crdt.Operation{
			Action: o.Action, Key: o.Key, If: o.If, Value: o.Value, Lifetime: o.Lifetime, ContentType: o.ContentType,
		}
	}
	if len(r.Operations) == 0 {
		return nil, nil
	}
	answer, err := h.RunOnSites(t.request, r)
	if err != nil {
		return nil, err
	}
	return answer.Results, nil
}

// readRow returns the row of a key, or nil if the key is absent.
func (h *Handler) readRow(t target) (*crdt.Row, *crdt.Answer, error) {
	r := &crdt.Request{Space: t.space.Name(), Policy: t.policy, Rows: true, Operations: []crdt.Operation{{Key: t.key}}}
	answer, err := h.RunOnSites(t.request, r)
	if err != nil || len(answer.Rows) == 0 || !answer.Rows[0].Row.Present(answer.Time) {
		return nil, answer, err
	}
	return &answer.Rows[0].Row, answer, nil
}

func (h *Handler) readOnSites(t target) (*record.Record, error) {
	row, _, err := h.readRow(t)
	if row == nil {
		return nil, err
	}
	if err := row.CheckString(t.space.Name()); err != nil {
		return nil, err
	}
	if hidden := row.Hidden(); hidden > 0 {
		t.request.Response.Header.Set(headerConcurrent, strconv.Itoa(hidden))
	}
	one := row.Record()
	return &one, nil
}

// listOnSites fills a page, which may be shorter than its limit.
func (h *Handler) listOnSites(
	t target, request pageRequest, page *pageAnswer, add func([]byte, record.Record) (bool, error),
) (next []byte, err error) {
	list := &crdt.Listing{Prefix: request.prefix, After: request.after, Keys: request.limit, Bytes: h.options.PageBytesMax}
	answer, err := h.RunOnSites(t.request, &crdt.Request{Space: t.space.Name(), Policy: t.policy, List: list})
	if err != nil {
		return nil, err
	}
	page.Warning = answer.Warning
	for _, r := range answer.Rows {
		switch {
		case !r.Row.Present(answer.Time):
		case r.Row.Type() != crdt.String && !request.collections || len(r.Key) == 0:
			page.Omitted++
		default:
			if _, err := add(r.Key, r.Row.Record()); err != nil {
				return nil, err
			}
			page.Rows[len(page.Rows)-1].Concurrent = r.Row.Hidden()
			if r.Row.Type() != crdt.String && request.values {
				if err := page.showCollection(r, request); err != nil {
					return nil, err
				}
			}
		}
	}
	return answer.Next, nil
}

// warnOfHidden says in the response that copies without a policy have the keyspace's name. It returns the warning, or "".
func (h *Handler) warnOfHidden(ctx *fasthttp.RequestCtx, t *target) string {
	if h.options.Cluster.Hidden == nil {
		return ""
	}
	warning := h.options.Cluster.Hidden(t.space.Name(), t.policy.ID)
	if warning != "" {
		strict.Warn(&ctx.Response.Header, warning)
	}
	return warning
}

// checkHidden refuses a policy that would hide keys which the record store of this shard does not see.
func (h *Handler) checkHidden(space record.Keyspace, p policy.Policy) error {
	before, _, damage := h.options.Policies.Get(space.Name())
	if check := h.options.Cluster.CheckHidden; damage != nil && check != nil {
		return check(space.Name(), p)
	}
	m := h.placed()
	placed := m.PlaceOf(space.Unit())
	if p.Copies > 0 && before.Engine == policy.Disk && placed != nil && (placed.Wanted != placement.First || !m.Arrived(placed.Name)) {
		return crdt.Refuse(record.ErrConflict, "%s lies on other shards: export and delete it before it gets copies", space.Name())
	}
	return nil
}

// Redeclare gives a keyspace a policy of engine crdt that another store has had. If this cluster lacks its shard, the
// keys lie on the first one.
func (h *Handler) Redeclare(ctx context.Context, name string, p policy.Policy) error {
	space := record.NewKeyspace([]byte(name))
	if h.checkPlace(space, p) != nil {
		p.Shard = 0
	}
	p, err := p.Complete(name)
	if err = errors.Join(err, checkName(name)); err != nil {
		return err
	}
	_, err = h.declareOnSites(ctx, space, &p, false)
	if err == nil && h.options.Cluster.Placer != nil {
		err = h.options.Cluster.Placer.Settle(ctx, space)
	}
	return err
}

func (h *Handler) declareOnSites(ctx context.Context, space record.Keyspace, p *policy.Policy, force bool) (created bool, err error) {
	err = h.options.Cluster.Sites.Declare(ctx, space.Name(), *p, force, func(complete policy.Policy) (err error) {
		*p = complete
		created, err = h.records.Declare(ctx, space, complete)
		return err
	})
	return created, err
}

// forced reads the parameter force.
func forced(args *fasthttp.Args) (bool, error) { return boolParameter(args, "force") }

// boolParameter reads a parameter that is false if it is absent.
func boolParameter(args *fasthttp.Args, name string) (bool, error) {
	if !args.Has(name) {
		return false, nil
	}
	set, err := strconv.ParseBool(string(args.Peek(name)))
	if err != nil {
		return false, api.BadRequest("%s is neither true nor false: %q", name, clip(string(args.Peek(name))))
	}
	return set, nil
}
