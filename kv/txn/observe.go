package txn

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
)

// Observe calls observer before each batch that this node applies through the Store or, in a
// cluster, from the log. If it returns a function, that is called when the store has returned,
// before the writer returns. The batch may have failed. Both must be quick, and may run together
// with those of other batches.
func (s *Store) Observe(observer func(*kv.Batch) (done func())) {
	o := &s.observers
	o.mu.Lock()
	defer o.mu.Unlock()
	var all []observerFunc
	if before := o.all.Load(); before != nil {
		all = slices.Clip(*before)
	}
	all = append(all, observer)
	o.all.Store(&all)
}

// Changed returns a channel that is closed once the row key is written or deleted. Call it
// before reading the row, and stop when the channel is not needed any more.
func (s *Store) Changed(key []byte) (changed <-chan struct{}, stop func()) {
	o, name := &s.observers, string(key)
	o.mu.Lock()
	defer o.mu.Unlock()
	w := o.awaited[name]
	if w == nil {
		if o.awaited == nil {
			o.awaited = map[string]*waiters{}
		}
		w = &waiters{changed: make(chan struct{})}
		o.awaited[name] = w
	}
	w.count++
	return w.changed, sync.OnceFunc(func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		if w.count--; w.count == 0 && o.awaited[name] == w {
			delete(o.awaited, name)
		}
	})
}

type observerFunc = func(*kv.Batch) (done func())

type observers struct {
	all atomic.Pointer[[]observerFunc]

	mu      sync.Mutex
	awaited map[string]*waiters // by row
}

type waiters struct {
	changed chan struct{}
	count   int
}

func (o *observers) begin(b *kv.Batch) (done func()) {
	var ends []func()
	if all := o.all.Load(); all != nil {
		for _, observer := range *all {
			if end := observer(b); end != nil {
				ends = append(ends, end)
			}
		}
	}
	return func() {
		for _, end := range ends {
			end()
		}
		o.wake(b)
	}
}

func (o *observers) wake(b *kv.Batch) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, op := range b.Ops() {
		if len(o.awaited) == 0 {
			return
		}
		if op.Kind != kv.OpDeleteRange {
			if w := o.awaited[string(op.Key)]; w != nil {
				close(w.changed)
				delete(o.awaited, string(op.Key))
			}
			continue
		}
		for name, w := range o.awaited {
			if string(op.Key) <= name && name < string(op.Value) {
				close(w.changed)
				delete(o.awaited, name)
			}
		}
	}
}

// observed is the store of a single node, with observers.
type observed struct {
	kv.Store
	observers *observers
}

// Apply implements kv.Store.
func (o observed) Apply(b *kv.Batch, durability kv.Durability) error {
	defer o.observers.begin(b)()
	return o.Store.Apply(b, durability)
}
