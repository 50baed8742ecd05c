package directory

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// The kinds of rows, by their second byte.
const (
	KindMap      byte = 'm' // the map, in JSON
	KindJob      byte = 'j' // the state of the first shard's jobs
	KindDeletion byte = 'd' // numbered deletions
	KindStaged   byte = 's' // generations that await their adoption
	KindErase    byte = 'c' // what is to be erased
)

// Key returns the start of a key of one kind.
func Key(kind byte) []byte { return []byte{keyspace.Shards, kind} }

// ErrOvertaken means that the log had another map when it reached the entry, which is void.
var ErrOvertaken = errors.New("the map of shards has changed meanwhile")

// ErrForeign means that the map knows other logs under the number of this node's shard.
var ErrForeign = errors.New("this node's store is not of the shard that the map lists")

// Options connect a Directory to its node.
type Options struct {
	// Shard is this node's.
	Shard placement.Number
	// ID is that of the shard's logs. Without it no map counts as foreign.
	ID string
	// Propose adds an entry to the samples' log, if this node leads it, and returns what Apply made of it.
	Propose func(ctx context.Context, data []byte, local any) (any, error)
	// Applying may add rows to the batch that replaces one map by the next. It may be nil.
	Applying func(before, after *placement.Map, b *kv.Batch) error
	// Repeat has a store that returns repeat what next says was deleted since its present map. It may be nil.
	Repeat func(ctx context.Context, present, next *placement.Map) error
}

// Directory is one node's knowledge of the map.
type Directory struct {
	options Options
	store   kv.Store
	logged  atomic.Pointer[placement.Map]
	newest  atomic.Pointer[placement.Map]
	awaited atomic.Pointer[awaited] // see regain.go
	fence   atomic.Pointer[Lease]   // see fence.go
	lag     atomic.Pointer[lag]     // see behind.go
	late    atomic.Bool             // likewise
	away    atomic.Bool             // see questions.go
	hidden  atomic.Pointer[placement.Set]
	turn    chan struct{}       // has an element while a job has its turn
	keyTurn *semaphore.Weighted // see keys.go
	// logging has an element while a Change runs. Of several maps at once all but one would be void.
	logging chan struct{}

	mu      sync.Mutex // of changed, and of changes of the maps
	changed chan struct{}
}

// Open reads the map that the store has.
func Open(store kv.Store, o Options) (*Directory, error) {
	m, err := Stored(store)
	if err != nil {
		return nil, err
	}
	d := &Directory{options: o, store: store, turn: make(chan struct{}, 1), changed: make(chan struct{})}
	d.keyTurn = semaphore.NewWeighted(keyTurns)
	d.logging = make(chan struct{}, 1)
	d.logged.Store(m)
	d.newest.Store(m)
	return d, nil
}

// Stored returns the map of a store. One without a map has the initial one.
func Stored(store kv.Reader) (*placement.Map, error) {
	row, err := store.Get(Key(KindMap))
	if errors.Is(err, kv.ErrNotFound) {
		return placement.Initial(), nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the map of shards: %w", err)
	}
	m, err := placement.Decode(row)
	if err != nil {
		return nil, fmt.Errorf("read the map of shards: %w: %w", kv.ErrCorrupt, err)
	}
	return m, nil
}

// Shard returns the number of this node's shard.
func (d *Directory) Shard() placement.Number { return d.options.Shard }

// Logged returns the map that this replica has applied. The node serves by it.
func (d *Directory) Logged() *placement.Map { return d.logged.Load() }

// Newest returns the newest map that this node knows. The node routes by it.
func (d *Directory) Newest() *placement.Map { return d.newest.Load() }

// Hide names the slots of which this replica has yet to erase samples. It comes before the map that takes them is logged.
func (d *Directory) Hide(slots placement.Set) { d.hidden.Store(&slots) }

// Excess returns the slots of which this replica may have samples that a logged map does not give it. The map
// alone does not tell: the store may have returned from a time before an erasure.
func (d *Directory) Excess(m *placement.Map) (slots placement.Set) {
	if s := m.Shard(d.Shard()); s != nil {
		slots = s.Erasing
	}
	if hidden := d.hidden.Load(); hidden != nil {
		slots = slots.Union(*hidden)
	}
	return slots
}

// Foreign returns ErrForeign if a map has other logs in the place of this node's. Logs that were
// reset or restored have a new id, and are known by the one that they have logged.
func (d *Directory) Foreign(m *placement.Map) error {
	present := d.Logged()
	if m.Revision < present.Revision { // The caller has read m before the shard logged its new id.
		return nil
	}
	listed, logged := m.Shard(d.Shard()), present.Shard(d.Shard())
	if d.options.ID == "" || listed == nil || listed.ID == "" || listed.ID == d.options.ID || logged != nil && listed.ID == logged.ID {
		return nil
	}
	return fmt.Errorf("%w: shard %d has the id %s, and this store %s", ErrForeign, d.Shard(), listed.ID, d.options.ID)
}

// Changed returns a channel that is closed when Logged or Newest changes.
func (d *Directory) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.changed
}

// Hear takes a map that another node has brought, if it is newer than Newest.
func (d *Directory) Hear(m *placement.Map) { d.publish(m, false) }

func (d *Directory) publish(m *placement.Map, logged bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	newer := m.Revision > d.Newest().Revision
	if newer {
		d.newest.Store(m)
	}
	if logged {
		invariant.Check(m.Revision > d.Logged().Revision, "only the log changes the logged map, and never back", m.Revision)
		d.logged.Store(m)
	}
	if newer || logged {
		close(d.changed)
		d.changed = make(chan struct{})
	}
}

// Change has the first shard's leader, which this node has to be, log the map that edit makes of
// the present one. Edit runs again if another change came first. It sees Logged unchanged.
func (d *Directory) Change(ctx context.Context, edit func(next *placement.Map) error) (*placement.Map, error) {
	if d.Shard() != placement.First {
		return nil, fmt.Errorf("shard %d cannot change the map", d.Shard())
	}
	if !sleep.Lock(ctx, d.logging) {
		return nil, fmt.Errorf("wait for other changes of the map: %w", ctx.Err())
	}
	defer func() { <-d.logging }()
	for {
		present := d.Logged()
		next, err := present.Next(edit)
		if err == nil {
			err = d.admit(present, next)
		}
		if err == nil {
			err = d.propose(ctx, next)
		}
		if err == nil {
			return next, nil
		}
		if !errors.Is(err, ErrOvertaken) {
			return nil, err
		}
	}
}

// Follow has this node's shard log a map that the first shard has decided, unless it has that or a
// later one. This node has to lead.
func (d *Directory) Follow(ctx context.Context, m *placement.Map) error {
	d.Hear(m)
	if d.Shard() == placement.First || m.Revision <= d.Logged().Revision {
		return nil
	}
	if err := d.Foreign(m); err != nil {
		return err
	}
	if err := d.take(ctx, m); !errors.Is(err, ErrOvertaken) {
		return err
	}
	return nil
}

// propose spares the shard an epoch, and so a flush, if the map is only about keys. A map that reaches
// the log in between has the same version, as versions never fall.
func (d *Directory) propose(ctx context.Context, m *placement.Map) error {
	kind := entry.Map
	if m.DiffersOnlyInKeys(d.Logged()) {
		kind = entry.KeyMap
	}
	void, err := d.options.Propose(ctx, append(entry.Begin(nil, kind), m.Encode()...), nil)
	if err == nil && void != nil {
		err = ErrOvertaken
	}
	return err
}

// Apply applies an entry of the kind entry.Map, after which the caller opens an epoch, or entry.KeyMap. An entry
// is void unless it is newer than the present map. The first shard skips a revision only to regain a map.
func (d *Directory) Apply(e *log.Entry, body []byte) (void any, err error) {
	if e.Again {
		return nil, nil
	}
	next, err := placement.Decode(body)
	if err != nil {
		return nil, err
	}
	present := d.Logged()
	if next.Revision <= present.Revision || d.Shard() == placement.First && next.Revision != present.Revision+1 && !d.unsureOf(present) {
		return ErrOvertaken, nil
	}
	invariant.Check(next.Version >= present.Version, "the version of the map never falls", present.Version, next.Version)
	invariant.Check(next.Version > present.Version || *next.Owners() == *present.Owners(),
		"the version rises when owners change", present.Revision, next.Revision)
	var b kv.Batch
	b.Set(Key(KindMap), body)
	if d.options.Applying != nil {
		if err := d.options.Applying(present, next, &b); err != nil {
			return nil, err
		}
	}
	e.Mark(&b)
	if err := d.store.Apply(&b, kv.NoSync); err != nil {
		return nil, fmt.Errorf("store the map of shards: %w", err)
	}
	d.publish(next, true)
	return nil, nil
}

// Turn waits until no move, deletion or backup is under way at this node, which leads the first
// shard. The caller has the turn until it calls done.
func (d *Directory) Turn(ctx context.Context) (done func(), err error) {
	if m := d.Logged(); d.unsureOf(m) {
		return nil, d.whyUnsure(m)
	}
	if !sleep.Lock(ctx, d.turn) {
		return nil, ctx.Err()
	}
	return sync.OnceFunc(func() { <-d.turn }), nil
}
