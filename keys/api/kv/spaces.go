package kv

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
)

const (
	spacesPath     = "/kv/spaces"
	policyBytesMax = 64 << 10
)

type spaceAnswer struct {
	Name     string        `json:"name"`
	Declared bool          `json:"declared"`
	Policy   policy.Policy `json:"policy,omitzero"`
	// Shards has the keys now. Moving says that they are on their way to where the policy wants them.
	Shards []placeAnswer `json:"shards,omitempty"`
	Moving bool          `json:"moving,omitempty"`
	// Size is that of a keyspace on disk, if it was asked for.
	Size *sizeAnswer `json:"size,omitempty"`
	// Warning says what a declared policy does not promise.
	Warning string `json:"warning,omitempty"`
	// Error says why the policy cannot be read.
	Error string `json:"error,omitempty"`
}

// warn adds a warning, which may be empty.
func (a *spaceAnswer) warn(text string) {
	if a.Warning != "" && text != "" {
		a.Warning += "; "
	}
	a.Warning += text
}

type spacesAnswer struct {
	Spaces []spaceAnswer `json:"spaces"`
	Next   string        `json:"next,omitempty"`
}

// HandleSpaces answers /kv/spaces and /kv/spaces/{name}.
func (h *Handler) HandleSpaces(ctx *fasthttp.RequestCtx) { h.serve(ctx, h.routeSpaces) }

func (h *Handler) routeSpaces(ctx *fasthttp.RequestCtx) error {
	if slots, _ := h.wantedSlots(ctx); slots != nil && ctx.IsGet() {
		return h.measureParts(ctx)
	}
	if string(ctx.URI().PathOriginal()) == spacesPath {
		return h.listSpaces(ctx)
	}
	space, err := namedSpace(ctx, spacesPath)
	if err != nil {
		return err
	}
	if (ctx.IsPut() || ctx.IsDelete()) && h.options.Cluster.Units.Quarantined(space.Unit()) {
		return unit.ErrQuarantined
	}
	switch string(ctx.Method()) {
	case fasthttp.MethodGet, fasthttp.MethodHead:
		one := []spaceAnswer{h.describe(space.Name())}
		if err := h.addSizes(ctx.QueryArgs(), one); err != nil {
			return err
		}
		return api.Respond(ctx, fasthttp.StatusOK, one[0])
	case fasthttp.MethodPut:
		return h.declare(ctx, space)
	case fasthttp.MethodDelete:
		return h.drop(ctx, space)
	}
	return methodNotAllowed(ctx, "GET, HEAD, PUT, DELETE")
}

// namedSpace returns the keyspace that the rest of the path names.
func namedSpace(ctx *fasthttp.RequestCtx, path string) (record.Keyspace, error) {
	name, err := unescape([]byte(strings.TrimPrefix(string(ctx.URI().PathOriginal()), path+"/")))
	if err == nil {
		err = checkName(string(name))
	}
	return record.NewKeyspace(name), err
}

func (h *Handler) describe(name string) spaceAnswer {
	p, declared, err := h.options.Policies.Get(name)
	answer := spaceAnswer{Name: name, Declared: declared, Policy: p, Warning: h.remarks(name, p, "")}
	if err != nil {
		answer = spaceAnswer{Name: name, Declared: declared, Error: err.Error()}
	}
	if h.options.Cluster.Placer != nil {
		answer.describePlace(h.placed())
	}
	return answer
}

// remarks adds those of the sites to a warning, which may be empty.
func (h *Handler) remarks(name string, p policy.Policy, warning string) string {
	if h.options.Cluster.Remarks == nil || p.Engine != policy.CRDT {
		return warning
	}
	return strings.TrimPrefix(strings.Join(append([]string{warning}, h.options.Cluster.Remarks(name, p)...), "; "), "; ")
}

// listSpaces answers with a page of the keyspaces that are declared or have keys on disk.
func (h *Handler) listSpaces(ctx *fasthttp.RequestCtx) error {
	after := string(ctx.QueryArgs().Peek("after"))
	names, err := h.options.Policies.Names()
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name <= after })
	stored := 0
	err = h.records.Names(after, func(name string) bool {
		names, stored = append(names, name), stored+1
		return stored <= h.options.PageRowsMax
	})
	if err != nil {
		return err
	}
	slices.Sort(names)
	page := spacesAnswer{Spaces: []spaceAnswer{}}
	if names = slices.Compact(names); len(names) > h.options.PageRowsMax {
		names = names[:h.options.PageRowsMax]
		page.Next = names[len(names)-1]
	}
	for _, name := range names {
		page.Spaces = append(page.Spaces, h.describe(name))
	}
	if err := h.addSizes(ctx.QueryArgs(), page.Spaces); err != nil {
		return err
	}
	return api.Respond(ctx, fasthttp.StatusOK, page)
}

func (h *Handler) declare(ctx *fasthttp.RequestCtx, space record.Keyspace) error {
	body, err := readText(ctx, policyBytesMax, nil)
	if err != nil {
		return err
	}
	p, err := policy.Parse(body)
	if err == nil {
		p, err = p.Complete(space.Name())
	}
	if err == nil {
		err = cmp.Or(h.checkEngine(p), h.checkPlace(space, p), h.checkHidden(space, p))
	}
	if err != nil {
		return err
	}
	force, err := forced(ctx.QueryArgs())
	moves := ""
	if err == nil {
		moves, err = h.checkMove(space, p)
	}
	if err != nil {
		return err
	}
	writing, end := h.writing()
	defer end()
	created := false
	store := func() (err error) {
		created, err = h.records.Declare(writing, space, p)
		return err
	}
	if p.Engine == policy.CRDT {
		created, err = h.declareOnSites(writing, space, &p, force)
	} else if needsEngine(space, p) || h.mayBeInMemory(space) {
		err = h.options.Engine.Declare(writing, space.Name(), p, store)
	} else {
		err = store()
	}
	if err == nil && h.options.Cluster.Placer != nil {
		err = h.options.Cluster.Placer.Settle(context.Background(), space)
	}
	if err != nil {
		return err
	}
	status := fasthttp.StatusOK
	if created {
		status = fasthttp.StatusCreated
	}
	answer := spaceAnswer{Name: space.Name(), Declared: true, Policy: p, Warning: h.remarks(space.Name(), p, p.Warning())}
	answer.warn(moves)
	if h.options.Cluster.Placer != nil {
		answer.describePlace(h.placed())
	}
	return api.Respond(ctx, status, answer)
}

// drop takes as long as the keyspace is large, so it has no deadline.
func (h *Handler) drop(ctx *fasthttp.RequestCtx, space record.Keyspace) error {
	p, _, damage := h.options.Policies.Get(space.Name())
	if h.mayBeInMemory(space) {
		p.Engine = policy.Memory
	}
	forget := func() error { return h.records.Drop(context.Background(), space) }
	force, err := forced(ctx.QueryArgs())
	if err == nil && damage != nil && h.options.Cluster.Sites != nil { // It may have had regions or copies.
		err = h.options.Cluster.Sites.Drop(context.Background(), space.Name(), force, func() error { return nil })
	}
	switch err = cmp.Or(err, h.checkEngine(p)); {
	case err != nil:
	case p.Engine == policy.CRDT:
		if h.placed().PlaceOf(space.Unit()) != nil {
			forget = func() error { return h.dropPlaced(space) }
		}
		err = h.options.Cluster.Sites.Drop(context.Background(), space.Name(), force, forget)
	case h.placed().PlaceOf(space.Unit()) != nil:
		err = h.dropPlaced(space)
	case needsEngine(space, p):
		err = h.options.Engine.Drop(context.Background(), space.Name(), forget)
	default:
		err = forget()
	}
	if err == nil && h.options.Cluster.Drops != nil {
		err = h.options.Cluster.Drops.Dropped(context.Background(), space)
	}
	if err == nil {
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	}
	return err
}

// dropPlaced drops a keyspace that other shards have a part in.
func (h *Handler) dropPlaced(space record.Keyspace) error {
	ctx := context.Background()
	err := h.options.Cluster.Placer.Clear(ctx, space)
	if err == nil {
		err = h.records.CopyPolicy(ctx, space, nil)
	}
	if err == nil {
		err = h.options.Cluster.Placer.Settle(ctx, space)
	}
	return err
}

// mayBeInMemory reports whether a damaged policy leaves open which engine has the keys.
func (h *Handler) mayBeInMemory(space record.Keyspace) bool {
	_, declared, damage := h.options.Policies.Get(space.Name())
	return declared && damage != nil && h.options.Engine != nil && needsEngine(space, policy.Policy{Engine: policy.Memory})
}

// needsEngine reports whether the Engine has a part in the policy. That of a Redis database has only rates.
func needsEngine(space record.Keyspace, p policy.Policy) bool {
	_, database := policy.Database(space.Name())
	return p.Engine == policy.Memory && !database
}
