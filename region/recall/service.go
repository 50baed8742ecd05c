package recall

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/region"
)

const (
	// topic names the section of the hello, the route and the lane.
	topic = "declarations"
	// askEvery lies between two rounds, and askMax bounds the questions of one.
	askEvery, askMax = time.Second, 5 * time.Second
	// restoredFor is how long a store without a progress counts as just restored. Its backup is from release 0.3.0.
	restoredFor = time.Hour
)

// rowKey is that of the progress. No keyspace has the empty name.
var rowKey = keyspace.AppendString([]byte{keyspace.Regional}, "")

// blankKey is in a node's own store if that began empty. It counts until the leader has stored a progress.
var blankKey = keyspace.AppendString([]byte{keyspace.Node}, "blank")

// Options connect a Service to its node. All have to be set.
type Options struct {
	Link     *region.Link
	Own      kv.Store // this node's, past the logs
	Rows     *txn.Store
	Policies *policy.Catalog
	// Group is the log of the first shard's keyspaces, and InFirstShard reports whether Rows belong to that log.
	Group        lead.Group
	InFirstShard func() bool
	// CopyTag changes when the data folder is copied. Such a folder counts as restored.
	CopyTag string
	// Declare declares a keyspace unless it has another policy. Released is called when Refusal may refuse other keyspaces.
	Declare  func(ctx context.Context, name string, p policy.Policy) error
	Released func()
	// Serves reports whether a Redis database has kept its clients, because it has keys.
	Serves func(database int) bool
	// DeclaredAt returns when a peer has declared a keyspace, in Unix milliseconds of that peer's clock, or 0.
	DeclaredAt func(name, peer string) int64
	Now        func() time.Time
	Log        *slog.Logger
}

// Service deposits the declarations and takes them back.
type Service struct {
	o       Options
	started atomic.Pointer[time.Time] // when Run began
	blank   bool
	last    atomic.Pointer[stored]
	wake    chan struct{}
	// complete has the outcome of check by peer, and local the keyspaces that were found with keys.
	complete, local sync.Map

	mu       sync.Mutex
	deposits map[string]deposit // the last one for each peer
}

// stored is the row as it was read at some time.
type stored struct {
	progress *progress
	at       time.Time
}

// Open looks whether the store is new, and adds a route and a section to the link. It comes before the link runs.
func Open(o Options) *Service {
	s := &Service{o: o, wake: make(chan struct{}, 1), deposits: map[string]deposit{}}
	s.blank = s.markBlank()
	o.Link.Say(topic, region.Section{Say: s.say, Stored: true})
	o.Link.Handle(topic, region.Route{Serve: s.serve})
	return s
}

// markBlank reports whether this node has once started without any key, and without having heard a peer.
func (s *Service) markBlank() bool {
	if _, err := s.o.Own.Get(blankKey); err == nil {
		return true
	}
	if s.o.Link.HasHeard() || s.hasRows(keyspace.Generic, keyspace.Policies, keyspace.Catalog) {
		return false
	}
	var b kv.Batch
	b.Set(blankKey, []byte{1})
	if err := s.o.Own.Apply(&b, kv.Sync); err != nil {
		s.o.Log.Warn("the data folder cannot be marked as new", "error", err)
	}
	return true
}

// hasRows takes an error for a row.
func (s *Service) hasRows(families ...byte) bool {
	return slices.ContainsFunc(families, func(family byte) bool {
		found, err := kv.Any(s.o.Own, []byte{family}, []byte{family + 1})
		return found || err != nil
	})
}

// read returns the progress of this store, and its row. A damaged row counts as none.
func (s *Service) read() (*progress, []byte, error) {
	// Release 0.3.0 has stored keys without a progress. This look comes first, since it also sees that row.
	blank := s.blank && !s.hasRows(keyspace.Generic, keyspace.Regional)
	row, err := s.o.Rows.Rows().Get(rowKey)
	if err != nil && !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrCorrupt) {
		return nil, nil, fmt.Errorf("read which declarations this region has taken back: %w", err)
	}
	p := new(progress)
	found := json.Unmarshal(row, p) == nil && p.Heard != nil && p.Owed != nil
	if store := fmt.Sprint(s.o.Rows.Origin()) + s.o.CopyTag; !found || p.Store != store {
		p = &progress{Store: store, Blank: p.Blank || !found && blank, Heard: map[string]int64{}, Owed: map[string]owed{}}
		p.Restored = found || s.o.Now().Sub(s.o.Rows.Origin().Time()) < restoredFor
	}
	s.last.Store(&stored{p, time.Now()})
	return p, row, nil
}

// declared returns the policies. A damaged one is empty.
func (s *Service) declared() (map[string]policy.Policy, error) {
	names, err := s.o.Policies.Names()
	all := make(map[string]policy.Policy, len(names))
	for _, name := range names {
		all[name], _, _ = s.o.Policies.Get(name)
	}
	return all, err
}

// say fails until the peer has answered, so that the peer keeps the deposit of the former store.
func (s *Service) say(ctx context.Context, peer string) (any, error) {
	if err := s.o.Group.Barrier(ctx); err != nil {
		return nil, err
	}
	p, _, err := s.read()
	declared, failed := s.declared()
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	complete, _ := s.checked(peer)
	if _, heard := p.Heard[peer]; !heard || !complete {
		return nil, errors.New("this region has yet to ask the peer for its declarations")
	}
	if came, _ := p.changes(declared); came {
		return nil, errors.New("the leader has yet to note a declaration")
	}
	d := p.depositFor(peer, s.o.Link.Peers(), declared)
	s.mu.Lock()
	defer s.mu.Unlock()
	d.At = s.deposits[peer].At
	if !reflect.DeepEqual(d, s.deposits[peer]) { // Else the peer would write its disk each second.
		d.At = max(s.o.Now().UnixMilli(), d.At+1, p.latest()+1)
		s.deposits[peer] = d
	}
	return d, nil
}

// serve returns a peer's deposit. Keys do not wait for the hello, so a keyspace may be in use before a deposit has it.
func (s *Service) serve(_ context.Context, c *region.Call) error {
	var a answer
	_, found := s.o.Link.Hear(c.Peer, topic, &a.deposit)
	declared, err := s.declared()
	if err != nil {
		return err
	}
	for name, p := range declared {
		if slices.Contains(regionsOf(p), c.Peer) && (!found || s.o.DeclaredAt(name, c.Peer) > a.At) {
			a.Shared = append(a.Shared, name)
		}
	}
	return c.ReplyJSON(a)
}

// Run takes the declarations back whenever this node leads the first shard's keyspaces, until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	s.started.Store(new(time.Now()))
	var checks sync.WaitGroup
	defer checks.Wait()
	checks.Go(func() { s.checkAll(ctx) })
	lead.While(ctx, s.o.Group, func(ctx context.Context) {
		for ctx.Err() == nil {
			policies, link := s.o.Policies.Changed(), s.o.Link.Changed()
			if err := s.round(ctx); err != nil && ctx.Err() == nil {
				s.o.Log.Debug("declarations cannot be taken back now", "error", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(askEvery):
			case <-link:
			case <-s.wake:
			case <-policies:
				_, _ = s.note(ctx) // The next round repeats it.
				s.o.Link.Announce(ctx)
			}
		}
	})
	return nil
}

// note brings the stored progress up to the present policies. It returns nil if no more is to be done.
func (s *Service) note(ctx context.Context) (*progress, error) {
	p, row, err := s.read()
	declared, failed := s.declared()
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	if came, gone := p.changes(declared); row != nil && !came && !gone && !p.unsure() && len(p.Owed)+len(s.due(p)) == 0 {
		return nil, nil
	}
	if err := s.o.Group.Barrier(ctx); err != nil {
		return nil, err
	}
	return s.advance(ctx, nil, nil)
}

// round stores what the peers answer before it declares, so that those keyspaces stay refused through a crash.
func (s *Service) round(ctx context.Context) error {
	p, err := s.note(ctx)
	if p == nil || err != nil {
		return err
	}
	if p, err = s.advance(ctx, s.askAll(ctx, s.due(p)), nil); err != nil {
		return err
	}
	outcomes := map[string]error{}
	for name, o := range p.Owed {
		if o.Policy == nil {
			continue
		}
		outcomes[name] = s.o.Declare(ctx, name, *o.Policy)
		if outcomes[name] == nil {
			s.o.Log.Info("declaration taken back from a peer", "keyspace", name, "peer", o.Peer)
		}
	}
	_, err = s.advance(ctx, nil, outcomes)
	return err
}

// advance stores the next progress if it differs. Only Run writes the row.
func (s *Service) advance(ctx context.Context, answers map[string]answer, outcomes map[string]error) (*progress, error) {
	p, before, err := s.read()
	declared, failed := s.declared()
	if err = errors.Join(err, failed); err != nil {
		return nil, err
	}
	p = p.next(answers, s.o.Link.Peers(), declared, s.o.Now().UnixMilli())
	for name, o := range p.Owed {
		if err, tried := outcomes[name]; err != nil {
			o.Error = err.Error()
			p.Owed[name] = o
		} else if tried {
			delete(p.Owed, name)
		}
	}
	row, _ := json.Marshal(p) // No field can fail.
	if bytes.Equal(row, before) {
		return p, nil
	}
	err = s.o.Rows.Update(ctx, topic, func(tx *txn.Tx) error {
		tx.Set(rowKey, row)
		return nil
	})
	s.last.Store(nil)
	s.o.Released()
	return p, err
}

// askAll returns the answers of those peers that give one.
func (s *Service) askAll(ctx context.Context, peers []string) map[string]answer {
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	answers := map[string]answer{}
	var all sync.WaitGroup
	for _, peer := range peers {
		all.Go(func() {
			a, err := region.Ask[answer](ctx, s.o.Link, peer, region.Request{Route: topic}, struct{}{})
			s.mu.Lock()
			defer s.mu.Unlock()
			if err == nil {
				answers[peer] = a
			}
		})
	}
	all.Wait()
	return answers
}
