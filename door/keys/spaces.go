package keys

import (
	"context"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/record"
)

const (
	spacesPath     = "/kv/spaces"
	policyBytesMax = 64 << 10
)

type spaceAnswer struct {
	Name     string        `json:"name"`
	Declared bool          `json:"declared"`
	Policy   policy.Policy `json:"policy,omitzero"`
	// Error says why the policy cannot be read.
	Error string `json:"error,omitempty"`
}

type spacesAnswer struct {
	Spaces []spaceAnswer `json:"spaces"`
	Next   string        `json:"next,omitempty"`
}

// HandleSpaces answers /kv/spaces and /kv/spaces/{name}.
func (h *Handler) HandleSpaces(ctx *fasthttp.RequestCtx) { h.serve(ctx, h.routeSpaces) }

func (h *Handler) routeSpaces(ctx *fasthttp.RequestCtx) error {
	if string(ctx.URI().PathOriginal()) == spacesPath {
		return h.listSpaces(ctx)
	}
	space, err := namedSpace(ctx, spacesPath)
	if err != nil {
		return err
	}
	switch string(ctx.Method()) {
	case fasthttp.MethodGet, fasthttp.MethodHead:
		return door.Respond(ctx, fasthttp.StatusOK, h.describe(space.Name()))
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
	if err != nil {
		return spaceAnswer{Name: name, Declared: declared, Error: err.Error()}
	}
	return spaceAnswer{Name: name, Declared: declared, Policy: p}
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
	return door.Respond(ctx, fasthttp.StatusOK, page)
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
		err = h.checkEngine(p)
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
	if needsEngine(space, p) || h.mayBeInMemory(space) {
		err = h.options.Engine.Declare(writing, space.Name(), p, store)
	} else {
		err = store()
	}
	if err != nil {
		return err
	}
	status := fasthttp.StatusOK
	if created {
		status = fasthttp.StatusCreated
	}
	return door.Respond(ctx, status, spaceAnswer{Name: space.Name(), Declared: true, Policy: p})
}

// drop takes as long as the keyspace is large, so it has no deadline.
func (h *Handler) drop(ctx *fasthttp.RequestCtx, space record.Keyspace) error {
	p, _, _ := h.options.Policies.Get(space.Name())
	if h.mayBeInMemory(space) {
		p.Engine = policy.Memory
	}
	forget := func() error { return h.records.Drop(context.Background(), space) }
	err := h.checkEngine(p)
	switch {
	case err != nil:
	case needsEngine(space, p):
		err = h.options.Engine.Drop(context.Background(), space.Name(), forget)
	default:
		err = forget()
	}
	if err == nil {
		ctx.SetStatusCode(fasthttp.StatusNoContent)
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
