package kv

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
)

// The functions of this file say which shard serves a request. A request that they cannot read goes to
// the first shard, whose handler refuses it.

// Placer is a member's way to the other shards. Settle and Clear run on the first one.
type Placer interface {
	// Map returns the newest map that this node knows.
	Map() *placement.Map
	// Settle returns once the shards of a keyspace have its policy, and the map says where it is to lie.
	Settle(ctx context.Context, space record.Keyspace) error
	// Clear removes the keys of a keyspace on all shards.
	Clear(ctx context.Context, space record.Keyspace) error
}

// Drops keeps deleted keyspaces from returning with an old store.
type Drops interface {
	// Dropped records that a keyspace was deleted, so that no shard that returns from the past keeps its keys.
	Dropped(ctx context.Context, space record.Keyspace) error
	// KnowsDrops fails while this node's store may have deleted keys of a keyspace. It does not block.
	KnowsDrops(space record.Keyspace) error
}

func (h *Handler) placed() *placement.Map {
	if h.options.Cluster.Placer == nil {
		return placement.Initial()
	}
	return h.options.Cluster.Placer.Map()
}

// Unit returns the keyspace that a request names. Its name is empty if there is none.
func Unit(ctx *fasthttp.RequestCtx) placement.Name {
	if t, err := parseTarget(ctx.URI().PathOriginal()); err == nil {
		return t.space.Unit()
	}
	name, _ := ctx.UserValue("name").(string)
	return placement.Name{Kind: placement.Keyspace, Name: name}
}

func onFirst(*fasthttp.RequestCtx, api.Shards) placement.Number { return placement.First }

func watchShard(ctx *fasthttp.RequestCtx, s api.Shards) placement.Number {
	space, _ := namedSpace(ctx, watchPath)
	return s.Map().PartsOf(space.Unit())[0].Shard
}

func (h *Handler) keysShard(ctx *fasthttp.RequestCtx, s api.Shards) placement.Number {
	t, err := parseTarget(ctx.URI().PathOriginal())
	if err != nil {
		return placement.First
	}
	switch parts := s.Map().PartsOf(t.space.Unit()); {
	case h.hasCopies(t.space.Name()):
		return s.Own()
	case t.hasKey:
		return h.keyShard(ctx, s, t)
	case len(parts) == 1:
		return parts[0].Shard
	case ctx.IsGet() || ctx.IsHead():
		h.serve(ctx, func(ctx *fasthttp.RequestCtx) error { return h.listParts(ctx, s, parts) })
		return placement.All
	}
	return h.anchor(s, t.space.Name())
}

func (h *Handler) transactionShard(_ *fasthttp.RequestCtx, s api.Shards) placement.Number {
	return h.anchor(s, "")
}

// anchor returns the highest shard of a batch on a keyspace, or of a transaction.
func (h *Handler) anchor(s api.Shards, name string) placement.Number {
	m := s.Map()
	highest := placement.First
	if len(m.Placed) == 0 && !h.options.Policies.AnyCopies() {
		return highest
	}
	for _, o := range h.operationsIn(s.Body(h.options.BatchBytesMax)) {
		if name != "" {
			o.Space = name
		}
		if h.hasCopies(o.Space) {
			return s.Own()
		}
		unit := placement.Name{Kind: placement.Keyspace, Name: o.Space}
		if key, err := bytesOf("key", o.Key, o.Key64); err == nil {
			highest = max(highest, m.OwnerOf(unit, key))
		} else {
			parts := m.PartsOf(unit)
			if prefix, err := bytesOf("prefix", o.Prefix, o.Prefix64); err == nil && len(parts) > 1 {
				parts = placement.PartsWithPrefix(parts, prefix)
			}
			highest = max(highest, parts[len(parts)-1].Shard)
		}
	}
	return highest
}

// placedOperation is what routes an operation. One without a key has a prefix.
type placedOperation struct {
	Space            string
	Key, Key64       *string
	Prefix, Prefix64 *string
}

func (h *Handler) operationsIn(body []byte) []placedOperation {
	if needsDecoding(body) {
		text, err := new(intake.Opener).OpenCharged(bytes.NewReader(body), h.memory.Lasting())
		if err != nil {
			return nil
		}
		defer text.Close()
		held := h.memory.Open(nil)
		defer held.Close()
		if body, err = readCharged(text, h.options.BatchBytesMax, held); err != nil {
			return nil
		}
	}
	var request struct{ Operations []placedOperation }
	if h.checkItems(body) != nil || json.Unmarshal(body, &request) != nil {
		return nil
	}
	return request.Operations
}

// wantedSlots returns the part of a split keyspace for which another node asks, or nil.
func (h *Handler) wantedSlots(ctx *fasthttp.RequestCtx) (*placement.Set, error) {
	text := ctx.Request.Header.Peek(api.HeaderSlots)
	if len(text) == 0 || h.options.Cluster.Placer == nil {
		return nil, nil
	}
	slots := new(placement.Set)
	if err := slots.UnmarshalText(text); err != nil {
		return nil, api.BadRequest("%s: %v", api.HeaderSlots, err)
	}
	return slots, nil
}

// jsonGrowth is how many bytes of JSON a stored byte may take.
const jsonGrowth = 7

// listParts responds with a page of a split keyspace, which it merges from one page of each shard.
func (h *Handler) listParts(ctx *fasthttp.RequestCtx, s api.Shards, parts []placement.Part) error {
	request, err := h.pageRequest(ctx.QueryArgs())
	if err != nil {
		return err
	}
	if !ctx.QueryArgs().Has("size") { // A size is that of all keys.
		parts = placement.PartsWithPrefix(parts, request.prefix)
	}
	pages, err := h.fetchParts(ctx, s, parts, "")
	if err != nil {
		return unlessRelayed(err)
	}
	return api.Respond(ctx, fasthttp.StatusOK, mergePages(pages, request.limit))
}

// errRelayed says that the refusal of a shard is the response already.
var errRelayed = errors.New("a shard has refused")

func unlessRelayed(err error) error {
	if errors.Is(err, errRelayed) {
		return nil
	}
	return err
}

// fetchParts returns a page of each part. A query that is not empty replaces that of the request.
func (h *Handler) fetchParts(ctx *fasthttp.RequestCtx, s api.Shards, parts []placement.Part, query string) ([]pageAnswer, error) {
	fetched := make([]api.Fetched, len(parts))
	bytesMax := jsonGrowth * (h.options.PageBytesMax + h.options.ValueBytesMax)
	var all sync.WaitGroup
	for i := range parts {
		all.Go(func() {
			slots := parts[i].Slots.String()
			fetched[i] = s.Fetch(parts[i].Shard, bytesMax, func(r *http.Request) {
				r.Header.Set(api.HeaderSlots, slots)
				if query != "" {
					r.URL.RawQuery = query
				}
			})
		})
	}
	all.Wait()
	held := h.memory.Open(nil)
	defer held.Close()
	pages := make([]pageAnswer, len(parts))
	for i, f := range fetched {
		if f.Status != http.StatusOK {
			f.Send(ctx)
			return nil, errRelayed
		}
		if err := held.Take(int64(readCopies * len(f.Body))); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(f.Body, &pages[i]); err != nil {
			return nil, err
		}
	}
	oldest := time.Duration(-1)
	for _, f := range fetched {
		if warning := f.Header.Get(strict.WarningHeader); warning != "" {
			strict.Warn(&ctx.Response.Header, warning)
		}
		if age, err := time.ParseDuration(f.Header.Get(api.HeaderStale)); err == nil && age > oldest {
			oldest = age
			ctx.Response.Header.Set(api.HeaderStale, age.String())
		}
	}
	return pages, nil
}

// mergePages returns the first rows of pages. It ends where the first of them ends that has a next: that shard
// may have any key behind it.
func mergePages(pages []pageAnswer, limit int) pageAnswer {
	type keyed struct {
		key []byte
		row rowAnswer
	}
	var rows []keyed
	var end []byte
	for _, page := range pages {
		for _, row := range page.Rows {
			rows = append(rows, keyed{row.key(), row})
		}
		if next := strict.After([]byte(page.Next)); len(next) > 0 && (end == nil || bytes.Compare(next, end) < 0) {
			end = next
		}
	}
	rows = slices.DeleteFunc(rows, func(r keyed) bool { return end != nil && bytes.Compare(r.key, end) > 0 })
	slices.SortFunc(rows, func(a, b keyed) int { return bytes.Compare(a.key, b.key) })
	if len(rows) > limit {
		rows = rows[:limit]
		end = rows[limit-1].key
	}
	merged := pageAnswer{Rows: make([]rowAnswer, len(rows)), Next: strict.Next(end)}
	for i, r := range rows {
		merged.Rows[i] = r.row
	}
	for _, page := range pages {
		merged.Size = merged.Size.plus(page.Size)
	}
	return merged
}

func (row *rowAnswer) key() []byte {
	if row.Key != nil {
		return []byte(*row.Key)
	}
	key, _ := base64.StdEncoding.DecodeString(*row.Key64) // a node has encoded it
	return key
}

// placeAnswer says how many of a keyspace's slots a shard has now.
type placeAnswer struct {
	Shard placement.Number `json:"shard"`
	Slots int              `json:"slots"`
}

// describePlace adds where a keyspace lies, unless it rests on the first shard.
func (a *spaceAnswer) describePlace(m *placement.Map) {
	p := m.PlaceOf(placement.Name{Kind: placement.Keyspace, Name: a.Name})
	if p == nil && a.Policy.Shard == 0 {
		return
	}
	parts := m.PartsOf(placement.Name{Kind: placement.Keyspace, Name: a.Name})
	for i := range parts {
		a.Shards = append(a.Shards, placeAnswer{parts[i].Shard, parts[i].Slots.Len()})
	}
	a.Moving = p != nil && !slices.Equal(parts, m.Goal(p))
}

// checkPlace refuses a policy that does not fit where its keyspace lies, or is to lie.
func (h *Handler) checkPlace(space record.Keyspace, p policy.Policy) error {
	m := h.placed()
	conflict := func(format string, args ...any) error {
		return api.Refuse(fasthttp.StatusConflict, "conflict", format, args...)
	}
	wanted := p.Shard.Number()
	switch s, present := m.Shard(wanted), m.PlaceOf(space.Unit()); {
	case wanted != placement.All && (s == nil || s.State != placement.Active):
		return conflict(`there is no active shard %d: use another one or "all"`, wanted)
	case present == nil && wanted != placement.First && len(m.Placed) >= placement.PlacedMax:
		return conflict("%d keyspaces and databases are placed on shards, which is the limit", placement.PlacedMax)
	case present == nil:
	case p.Engine == policy.Memory:
		return conflict("%s lies on other shards: export and delete it before it gets engine memory", space.Name())
	case p.Watch && (len(present.Parts) > 1 || present.Wanted == placement.All):
		return conflict("%s is split: declare it on one shard, and add watch once it lies there", space.Name())
	}
	return nil
}

// checkMove refuses a policy whose shards have no room for the keys. It warns of a move that the policy does not name.
func (h *Handler) checkMove(space record.Keyspace, p policy.Policy) (warning string, err error) {
	m := h.placed()
	before := placement.First
	if present := m.PlaceOf(space.Unit()); present != nil {
		before = present.Wanted
	}
	if before == p.Shard.Number() {
		return "", nil
	}
	if fits := h.options.Cluster.Fits; fits != nil {
		ctx, end := h.writing()
		defer end()
		if err := fits(ctx, space.Unit(), p.Shard.Number()); err != nil {
			return "", api.Refuse(fasthttp.StatusConflict, "conflict", "%v", err)
		}
	}
	if p.Shard != 0 || onlyOnFirst(m, space.Unit()) {
		return "", nil
	}
	field := fmt.Sprint(before)
	if before == placement.All {
		field = `"all"`
	}
	return fmt.Sprintf(`the policy names no shard, so all keys of %s move to shard 1: declare it again with "shard":%s to keep its placement`,
		space.Name(), field), nil
}

func onlyOnFirst(m *placement.Map, name placement.Name) bool {
	parts := m.PartsOf(name)
	return len(parts) == 1 && parts[0].Shard == placement.First
}
