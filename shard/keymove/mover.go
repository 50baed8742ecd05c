package keymove

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
)

// The methods of calls. The leader of a shard's keyspaces serves them.
const (
	methodGive   = "keymove.give"
	methodTake   = "keymove.take"
	methodSettle = "keymove.settle"
	methodVacate = "keymove.vacate"
	methodRetire = "keymove.retire"
)

// Options connect a Mover to its node. Rows, Prepare, Disk and Registerer may be nil.
type Options struct {
	Directory *directory.Directory
	Client    *call.Client
	// Samples is the shard's log that has the map. Keys is that of its keyspaces, and Replicated their store.
	Samples, Keys lead.Group
	Replicated    kv.Replicated
	Units         *unit.Catalog
	Kinds         map[placement.Kind]unit.Kind
	// Rows writes through the log of the samples.
	Rows kv.Store
	// Replica is nil on a single node.
	Replica Replica

	// Prepare gives a target what it needs besides the rows. It is called before the copy and after it.
	Prepare func(ctx context.Context, name placement.Name) error
	// Disk is this node's disk. It may be nil.
	Disk Disk
	// Leftover returns the rows that the first shard takes over from one that ends. It fails while the shard
	// has to stay, as for a transaction.
	Leftover func(kv.Reader) (unit.Span, error)
	// Rate bounds the bytes that this node sends.
	Rate *rate.Limiter

	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Mover is one node's part in the moves of keys.
type Mover struct {
	o       Options
	metrics metrics
	job     atomic.Pointer[job] // nil unless this node leads the first shard
	losses  atomic.Pointer[losses]
	current atomic.Bool // The store has no row of SetBack.
	damaged atomic.Bool // NoteDamage may have written that row since.
	// uncopied is 1 more than the last RowsVersion without a row of SetCopied.
	uncopied atomic.Uint64
	// recordingCopy is held while the row of Copies is read and written.
	recordingCopy sync.Mutex

	mu   sync.Mutex
	busy map[placement.Name]chan struct{} // closed when the step for a name ends
}

// New returns a Mover that neither serves calls nor runs yet.
func New(o Options) *Mover {
	v := &Mover{o: o, busy: map[placement.Name]chan struct{}{}}
	v.metrics = newMetrics(o.Registerer, v.idleSeconds)
	o.Units.Shut(o.Directory.KeysClosed())
	return v
}

// Handle has a server pass its calls to v.
func (v *Mover) Handle(s *call.Server) {
	methodCopied.Serve(s, v.serveCopied)
	for method, serve := range map[string]func(context.Context, *step) error{
		methodGive: v.give, methodTake: v.take, methodSettle: v.settle, methodVacate: v.vacate, methodRetire: v.retire,
	} {
		s.Handle(method, call.Method{At: call.KeysLeader, Serve: func(ctx context.Context, c *call.Call) error {
			return v.serve(ctx, c, serve)
		}})
	}
}

// Run keeps this node from serving keys while its rows may be out of date, and runs the job whenever
// it leads the first shard. It ends with ctx.
func (v *Mover) Run(ctx context.Context) error {
	d := v.o.Directory
	var leading sync.WaitGroup
	defer leading.Wait()
	if d.Shard() == placement.First {
		leading.Go(func() { lead.While(ctx, v.o.Samples, v.lead) })
	}
	for ctx.Err() == nil {
		changed := d.Changed()
		v.o.Units.Shut(d.KeysClosed())
		sleep.On(ctx, changed)
	}
	return nil
}

// order is the body of every call.
type order struct {
	// Revision is that of a map which the shard has to have logged.
	Revision uint64 `json:"revision"`
	// Name is empty if the call is about all names, or none.
	Name    placement.Name `json:"name,omitzero"`
	Attempt uint64         `json:"attempt,omitempty"`
	// Clear has a shard that settles also remove what it does not serve.
	Clear bool `json:"clear,omitempty"`
	// Rows is a frame for the first shard to store.
	Rows []byte `json:"rows,omitempty"`
	// Lost tells a target of a loss that nobody has accepted.
	Lost time.Time `json:"lost,omitzero"`
}

// step is a call that is being served.
type step struct {
	order
	call *call.Call
	// fence is older than the barrier on the map. So no other leader has acted on a newer map than this node's.
	fence kv.Store
}

func (v *Mover) serve(ctx context.Context, c *call.Call, serve func(context.Context, *step) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer v.o.Keys.View().OnChange(cancel)()
	s := &step{call: c, fence: v.o.Replicated.Fence()}
	if err := json.Unmarshal(c.Body, &s.order); err != nil {
		return err
	}
	err := v.o.Samples.Barrier(ctx)
	if err == nil && v.o.Directory.Logged().Revision < s.Revision {
		err = errors.New("it lacks the map")
	}
	if err == nil {
		err = v.o.Directory.Listed()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	if err = serve(ctx, s); err != nil && !v.o.Keys.View().Here {
		return fmt.Errorf("%w: %s", call.ErrNotLeader, err.Error())
	}
	return err
}

// locked runs f while no other step for a name does. F looks at the map anew.
func (v *Mover) locked(ctx context.Context, name placement.Name, f func(m *placement.Map) error) error {
	ended := make(chan struct{})
	for {
		v.mu.Lock()
		other := v.busy[name]
		if other == nil {
			v.busy[name] = ended
		}
		v.mu.Unlock()
		if other == nil {
			break
		}
		if !sleep.On(ctx, other) {
			return ctx.Err()
		}
	}
	defer func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		delete(v.busy, name)
		close(ended)
	}()
	return f(v.o.Directory.Logged())
}

var errDecided = errors.New("the attempt has been decided")

// moveOf returns an attempt that a map has not decided, or nil.
func moveOf(m *placement.Map, name placement.Name, attempt uint64) *placement.KeyMove {
	if p := m.PlaceOf(name); p != nil && p.Move != nil && p.Move.Attempt == attempt {
		return p.Move
	}
	return nil
}

// during runs f under the name's lock, unless the step's attempt has been decided.
func (v *Mover) during(ctx context.Context, s *step, f func(*placement.KeyMove) error) error {
	return v.locked(ctx, s.Name, func(m *placement.Map) error {
		if k := moveOf(m, s.Name, s.Attempt); k.Involves(v.o.Directory.Shard()) {
			return f(k)
		}
		return errDecided
	})
}

// enter notes the attempt in this shard's row, so that it begins here only once.
func (v *Mover) enter(s *step, check func(unit.Row) bool) error {
	return v.editRow(s, s.Name, func(row *unit.Row) error {
		if row.Attempt != 0 {
			return fmt.Errorf("attempt %d has begun here already", row.Attempt)
		}
		if !check(*row) {
			return fmt.Errorf("the row of shard %d does not fit the map", v.o.Directory.Shard())
		}
		row.Attempt = s.Attempt
		return nil
	})
}

// editRow logs a changed row. The caller has the name's lock.
func (v *Mover) editRow(s *step, name placement.Name, edit func(*unit.Row) error) error {
	row, err := v.o.Units.Stored(name)
	if row.Quarantined {
		return unit.ErrQuarantined
	}
	served := row.Owned.Without(row.Frozen)
	if err == nil {
		err = edit(&row)
	}
	if err != nil {
		return err
	}
	invariant.Check(row.Owned.Without(row.Frozen).Without(served).Empty(), "only a map ends a freeze or has a shard serve a key", s.Attempt)
	invariant.Check(row.Attempt == s.Attempt, "a step changes only the row of its own attempt", row.Attempt, s.Attempt)
	return v.o.Units.Store(s.fence, name, row)
}

func (v *Mover) kind(name placement.Name) (unit.Kind, error) {
	if kind := v.o.Kinds[name.Kind]; kind != nil {
		return kind, nil
	}
	return nil, fmt.Errorf("the leader of shard %d cannot move %s", v.o.Directory.Shard(), name)
}
