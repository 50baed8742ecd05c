package kv

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
)

// spacesBytesMax bounds what a shard responds about keyspaces.
const spacesBytesMax = 64 << 20

// partSizes is a shard's response about the placed keyspaces on disk, by name.
type partSizes struct {
	Parts map[string]partSize `json:"parts"`
}

type partSize struct {
	Slots placement.Set `json:"slots"`
	Size  *sizeAnswer   `json:"size,omitempty"`
	Error string        `json:"error,omitempty"`
}

func (h *Handler) spacesShard(ctx *fasthttp.RequestCtx, s api.Shards) placement.Number {
	if sizes, _ := boolParameter(ctx.QueryArgs(), "sizes"); !sizes || len(s.Map().Placed) == 0 {
		return placement.First
	}
	h.serve(ctx, func(ctx *fasthttp.RequestCtx) error { return h.sumSizes(ctx, s) })
	return placement.All
}

// sumSizes responds as the first shard does, and adds the sizes of the keyspaces that other shards have a part in.
func (h *Handler) sumSizes(ctx *fasthttp.RequestCtx, s api.Shards) error {
	first := s.Fetch(placement.First, spacesBytesMax, func(*http.Request) {})
	if first.Status != http.StatusOK {
		first.Send(ctx)
		return nil
	}
	held := h.memory.Open(nil)
	defer held.Close()
	if err := held.Take(int64(readCopies * len(first.Body))); err != nil {
		return err
	}
	page := spacesAnswer{Spaces: make([]spaceAnswer, 1)}
	var answer any = &page
	if string(ctx.URI().PathOriginal()) != spacesPath {
		answer = &page.Spaces[0]
	}
	if err := json.Unmarshal(first.Body, answer); err != nil {
		return err
	}
	addPartSizes(s, page.Spaces)
	if age := first.Header.Get(api.HeaderStale); age != "" {
		ctx.Response.Header.Set(api.HeaderStale, age)
	}
	return api.Respond(ctx, fasthttp.StatusOK, answer)
}

// addPartSizes asks each shard once, however many keyspaces it has.
func addPartSizes(s api.Shards, spaces []spaceAnswer) {
	unmeasured := map[*spaceAnswer][]placement.Part{}
	byShard := map[placement.Number]*partSizes{}
	for i := range spaces {
		if a := &spaces[i]; a.Size == nil && a.Policy.Engine == policy.Disk && len(a.Shards) > 0 {
			unmeasured[a] = s.Map().PartsOf(placement.Name{Kind: placement.Keyspace, Name: a.Name})
			for at := range unmeasured[a] {
				byShard[unmeasured[a][at].Shard] = new(partSizes)
			}
		}
	}
	var all sync.WaitGroup
	for shard, sizes := range byShard {
		all.Go(func() {
			f := s.Fetch(shard, spacesBytesMax, func(r *http.Request) { r.Header.Set(api.HeaderSlots, placement.Everything.String()) })
			if f.Status != http.StatusOK || json.Unmarshal(f.Body, sizes) != nil {
				sizes.Parts = nil
			}
		})
	}
	all.Wait()
	for a, parts := range unmeasured {
		a.sumParts(parts, byShard)
	}
}

func (a *spaceAnswer) sumParts(parts []placement.Part, byShard map[placement.Number]*partSizes) {
	for i := range parts {
		sizes := byShard[parts[i].Shard].Parts
		one := sizes[a.Name]
		if one.Size != nil && one.Slots == parts[i].Slots {
			a.Size = a.Size.plus(one.Size)
			continue
		}
		cause := cmp.Or(one.Error, "its keys have just moved")
		if sizes == nil {
			cause = "it does not respond"
		}
		a.Size = a.Size.plus(&sizeAnswer{Accuracy: atLeast})
		a.warn(fmt.Sprintf("its size lacks shard %d: %s", parts[i].Shard, cause))
	}
}

// measureParts answers addPartSizes with this shard's parts of the keyspaces that the request may show.
func (h *Handler) measureParts(ctx *fasthttp.RequestCtx) error {
	isList := string(ctx.URI().PathOriginal()) == spacesPath
	named, _ := namedSpace(ctx, spacesPath) // The first shard has accepted it.
	m := h.placed()
	answer := partSizes{Parts: map[string]partSize{}}
	for i := range m.Placed {
		name := m.Placed[i].Name
		shown := isList && name.Name > string(ctx.QueryArgs().Peek("after")) || !isList && name == named.Unit()
		if slots := m.SlotsOf(name, h.options.Cluster.Commits.Shard); shown && name.Kind == placement.Keyspace && !slots.Empty() {
			answer.Parts[name.Name] = partSize{Slots: slots}
		}
	}
	for name, one := range answer.Parts {
		var err error
		if one.Size, err = h.measure(record.NewKeyspace([]byte(name)), &one.Slots, len(answer.Parts)); err != nil {
			one.Error = err.Error()
		}
		answer.Parts[name] = one
	}
	return api.Respond(ctx, fasthttp.StatusOK, answer)
}
