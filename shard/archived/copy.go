package archived

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// look is the interval at which the leader compares the shards' revisions with its own.
	look = 5 * time.Second
	// pageBytes is the size at which a reply or an entry takes no further row.
	pageBytes = 1 << 20
)

var methodCopy = call.JSONMethod[request, reply]{Name: "archive.copy", At: call.Leader}

// request asks for the state of a shard's catalog, and for what its other fields name.
type request struct {
	// ID names the logs that are meant. An address may have passed to another shard.
	ID     string          `json:"id"`
	Change *catalog.Change `json:"change,omitempty"`
	// From is the index of the first row to return.
	From *int `json:"from,omitempty"`
}

type reply struct {
	state
	Rows []catalog.Piece `json:"rows,omitempty"`
}

// state tells catalogs apart. A copy that is half made has its old revision, and another count.
type state struct {
	Revision uint64 `json:"revision"`
	Count    int    `json:"count"`
}

func stateOf(c *catalog.Snapshot) state { return state{c.Revision, len(c.All())} }

func (s *Service) serveCopy(ctx context.Context, q request) (r reply, err error) {
	if own := s.o.Directory.Logged().Shard(s.o.Directory.Shard()); own == nil || own.ID != q.ID {
		return r, fmt.Errorf("%w: it is not of the shard that the caller knows", call.ErrUnavailable)
	}
	if q.Change != nil {
		err = s.o.Log(ctx, *q.Change)
	}
	c := s.o.Catalog.Snapshot()
	r.state = stateOf(c)
	if q.From != nil && *q.From >= 0 && *q.From < r.Count {
		r.Rows, _ = cutPage(c.All()[*q.From:])
	}
	return r, err
}

func (s *Service) ask(ctx context.Context, shard placement.Number, q request) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	if known := s.o.Directory.Newest().Shard(shard); known != nil {
		q.ID = known.ID
	}
	return methodCopy.Ask(ctx, s.o.Call, shard, q)
}

// fetch returns all rows of a shard.
func (s *Service) fetch(ctx context.Context, shard placement.Number) (all reply, err error) {
	all, err = s.ask(ctx, shard, request{From: new(0)})
	for err == nil && len(all.Rows) < all.Count {
		var next reply
		if next, err = s.ask(ctx, shard, request{From: new(len(all.Rows))}); err == nil && next.state != all.state {
			err = catalog.ErrVoid
		}
		all.Rows = append(all.Rows, next.Rows...)
	}
	return all, err
}

// Run copies the catalog to all shards whenever this node leads, until ctx ends. It belongs on the first shard.
// It keeps asking shards that have all rows, since one may return from a backup.
func (s *Service) Run(ctx context.Context) error {
	lead.While(ctx, s.o.Group, func(ctx context.Context) {
		last := map[placement.Number]call.Result[placement.Number, *catalog.Snapshot]{}
		bring := func(ctx context.Context, shard placement.Number) (*catalog.Snapshot, error) {
			return s.bring(ctx, shard, last[shard].Reply)
		}
		for ; ctx.Err() == nil; sleep.OnFor(ctx, s.changed, look) {
			if s.o.Directory.Unsure() {
				continue
			}
			for _, r := range call.Each(ctx, s.o.Directory.Others(), bring) {
				firstFailure := r.Err != nil && last[r.From].Err == nil
				if firstFailure && s.o.Catalog.Snapshot().Revision > 0 && ctx.Err() == nil {
					s.o.Logger.Info("a shard gets the catalog of the archive later", "shard", r.From, "error", r.Err)
				}
				last[r.From] = r
			}
		}
	})
	return nil
}

// bring makes a shard's catalog equal to this one. It returns what the shard has then, if it knows.
// Last is the previous result, which spares it to fetch the shard's rows.
func (s *Service) bring(ctx context.Context, shard placement.Number, last *catalog.Snapshot) (*catalog.Snapshot, error) {
	theirs, err := s.ask(ctx, shard, request{})
	own := s.o.Catalog.Snapshot()
	switch {
	case err != nil:
		return nil, err
	case theirs.state == stateOf(own):
		return own, nil
	case last != nil && theirs.state == stateOf(last):
		theirs.Rows = last.All()
	default:
		if theirs, err = s.fetch(ctx, shard); err != nil {
			return nil, err
		}
	}
	if theirs.Revision > own.Revision {
		return nil, s.TakeBack(ctx, shard)
	}
	steps := split(difference(theirs.Rows, own.All()), theirs.Revision, own.Revision)
	if *steps[len(steps)-1].IfRevision == own.Revision { // Other rows would pass for these, so these get a higher revision.
		return nil, s.o.Log(ctx, catalog.Change{})
	}
	for i := range steps {
		if _, err := s.ask(ctx, shard, request{Change: &steps[i]}); err != nil {
			return nil, err
		}
	}
	return own, nil
}

// TakeBack gives a first shard of the past the rows of a shard with a later revision. This node has to lead it.
// Its own rows stay unless a deletion has replaced them, since it may have dropped their days.
func (s *Service) TakeBack(ctx context.Context, shard placement.Number) error {
	theirs, err := s.fetch(ctx, shard)
	if err != nil {
		return err
	}
	own := s.o.Catalog.Snapshot()
	if theirs.Revision <= own.Revision {
		return nil
	}
	change := difference(own.All(), theirs.Rows)
	change.Remove = slices.DeleteFunc(change.Remove, func(old catalog.Piece) bool {
		return !slices.ContainsFunc(change.Add, func(p catalog.Piece) bool {
			return p.Start == old.Start && p.Tenant == old.Tenant && slices.Contains(p.Replaces, old.Fingerprint)
		})
	})
	for _, p := range change.Add {
		if err := s.o.Adopt(p.Tenant); err != nil {
			return err
		}
	}
	for _, step := range split(change, own.Revision, theirs.Revision) {
		if err := s.o.Log(ctx, step); err != nil {
			return err
		}
	}
	s.o.Logger.Info("shard 1 adopts archived days from another shard", "shard", shard, "pieces", len(change.Add))
	return nil
}

// difference returns the change that makes one sorted list of rows into another.
func difference(from, to []catalog.Piece) (c catalog.Change) {
	for j := range to {
		if i, found := slices.BinarySearchFunc(from, to[j], catalog.Compare); !found || !reflect.DeepEqual(&from[i], &to[j]) {
			c.Add = append(c.Add, to[j])
		}
	}
	for _, p := range from {
		if _, found := slices.BinarySearchFunc(to, p, catalog.Compare); !found {
			c.Remove = append(c.Remove, catalog.Piece{Tenant: p.Tenant, Start: p.Start, Fingerprint: p.Fingerprint})
		}
	}
	return c
}

// split cuts a change between two revisions into entries of a log. No row goes before all have come, and only
// the last entry brings the new revision. A catalog with rows has at least revision 1.
func split(c catalog.Change, from, to uint64) (steps []catalog.Change) {
	for {
		step := catalog.Change{IfRevision: new(from), Revision: max(from, 1)}
		if step.Add, c.Add = cutPage(c.Add); len(c.Add) == 0 {
			step.Remove, c.Remove = cutPage(c.Remove)
		}
		if len(c.Add)+len(c.Remove) == 0 {
			step.Revision = to
			return append(steps, step)
		}
		steps = append(steps, step)
		from = step.Revision
	}
}

func cutPage(rows []catalog.Piece) (page, rest []catalog.Piece) {
	n := 0
	for size := 0; n < len(rows) && size < pageBytes; n++ {
		text, _ := json.Marshal(rows[n]) // A catalog has stored it.
		size += len(text)
	}
	return rows[:n], rows[n:]
}
