package archived

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/replica"
)

const (
	// turnMax is how long a change waits for a move or a backup.
	turnMax = 5 * time.Minute
	// callMax bounds a call, with the search for a leader.
	callMax = 15 * time.Second
)

var (
	// methodReady takes the caller's Options.Place.
	methodReady = call.JSONMethod[string, call.None]{Name: "archive.ready", At: call.Leader}
	// methodList returns a revision that has the pieces, or 0 if the upload is void.
	methodList = call.JSONMethod[upload, uint64]{Name: "archive.list", At: call.Leader}
)

// upload is what a further shard has put into the bucket.
type upload struct {
	Pieces []catalog.Piece `json:"pieces"`
	// Deletions is the number of the last deletion that the pieces have behind them.
	Deletions uint64 `json:"deletions"`
}

// Options connect a Service to its node. All have to be set, but Place is empty without an archive.
type Options struct {
	Directory *directory.Directory
	Group     lead.Group // of the samples
	Call      call.Send  // to a shard's leader
	Catalog   *catalog.Catalog
	// Log makes a change in this node's shard, which it has to lead.
	Log       func(context.Context, catalog.Change) error
	Deletions func() replica.Numbers
	// Deleted returns the index of the last deletion that this replica has carried out.
	Deleted func() (uint64, error)
	// Adopt registers a tenant in this shard.
	Adopt  func(tenant string) error
	Place  string // the address of the archive
	Logger *slog.Logger
}

// Service is a node's part in the archive of all shards.
type Service struct {
	o       Options
	changed chan struct{} // wakes Run on the first shard, and the one upload of any other
}

// New returns a Service that other nodes can call.
func New(o Options, calls call.Registry) *Service {
	s := &Service{o: o, changed: make(chan struct{}, 1)}
	o.Catalog.Watch(func(catalog.Change) { sleep.Wake(s.changed) })
	methodReady.Serve(calls, s.serveReady)
	methodList.Serve(calls, s.serveList)
	methodCopy.Serve(calls, s.serveCopy)
	return s
}

// Ready returns nil if this shard may upload the day [start, end).
func (s *Service) Ready(ctx context.Context, start, end int64) error {
	d := s.o.Directory
	switch m, closed := d.Newest(), d.Closed(); {
	case closed != nil:
		return closed
	case moves(m, d.Shard(), start, end) || !d.Excess(m).Empty():
		return errors.New("history is moving between shards; see varve cluster status")
	case d.InFirstShard():
		return nil
	case d.FirstAway():
		return errors.New("shard 1 has the catalog, and is away")
	}
	ctx, cancel := context.WithTimeout(ctx, callMax)
	defer cancel()
	if _, err := methodReady.Ask(ctx, s.o.Call, placement.First, s.o.Place); err != nil {
		return fmt.Errorf("ask shard 1, which has the catalog: %w", err)
	}
	return nil
}

// moves reports whether a shard has yet to give or take samples of the day [start, end).
func moves(m *placement.Map, shard placement.Number, start, end int64) bool {
	own := m.Shard(shard)
	for i := range m.Holds {
		h := &m.Holds[i]
		concerned := h.Shard == shard || own != nil && !h.Slots.Intersect(own.Slots).Empty()
		overlapsDay := h.MoveFrom < end && h.Before > start
		if concerned && h.Moves() && overlapsDay {
			return true
		}
	}
	return false
}

func (s *Service) serveReady(_ context.Context, place string) (none call.None, _ error) {
	if place != s.o.Place {
		return none, fmt.Errorf("archive.to is %q there, and %q here", s.o.Place, place)
	}
	return none, s.o.Directory.Closed()
}

// Publish makes a change for all shards, and returns once this node's catalog has it. This node has to lead.
// A further shard may only add what it has uploaded.
func (s *Service) Publish(ctx context.Context, change catalog.Change) error {
	switch d := s.o.Directory; {
	case !d.InFirstShard():
		return s.send(ctx, change)
	case d.Logged().Revision == 0:
		return s.o.Log(ctx, change)
	}
	limited, cancel := context.WithTimeout(ctx, turnMax)
	defer cancel()
	if err := s.o.Directory.AwaitOpen(limited); err != nil {
		return err
	}
	done, err := s.o.Directory.Turn(limited)
	if err != nil {
		return fmt.Errorf("wait up to %s for a move or a backup: %w", turnMax, err)
	}
	defer done()
	return s.o.Log(ctx, change)
}

// send has the first shard list an upload. It turns the index of the last deletion into a number, which all shards share.
func (s *Service) send(ctx context.Context, change catalog.Change) error {
	if change.IfDeleted == nil || len(change.Remove) > 0 {
		return errors.New("only the leader of shard 1 changes the catalog of the archive")
	}
	numbers := s.o.Deletions()
	deleted, err := s.o.Deleted() // It follows the numbers, so it includes all that they count as done.
	if err != nil {
		return err
	}
	if deleted != *change.IfDeleted {
		return catalog.ErrVoid
	}
	ctx, cancel := context.WithTimeout(ctx, turnMax+callMax)
	defer cancel()
	revision, err := methodList.Ask(ctx, s.o.Call, placement.First, upload{Pieces: change.Add, Deletions: numbers.Done})
	if err != nil {
		return fmt.Errorf("ask shard 1, which has the catalog: %w", err)
	}
	if revision == 0 {
		return catalog.ErrVoid
	}
	for s.o.Catalog.Snapshot().Revision < revision {
		if ctx.Err() != nil {
			return fmt.Errorf("shard 1 has not copied its catalog to this shard yet: %w", ctx.Err())
		}
		sleep.On(ctx, s.changed)
	}
	return nil
}

func (s *Service) serveList(ctx context.Context, u upload) (revision uint64, err error) {
	deleted, err := s.o.Deleted() // It precedes the number, so the log refuses the change after any later deletion.
	if err != nil || s.o.Deletions().Logged != u.Deletions {
		return 0, err
	}
	err = s.Publish(ctx, catalog.Change{Add: u.Pieces, IfDeleted: &deleted})
	if errors.Is(err, catalog.ErrVoid) {
		return 0, nil
	}
	return s.o.Catalog.Snapshot().Revision, err
}
