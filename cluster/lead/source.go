package lead

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A former leader is lost after graceMin if it is silent, and after graceMax in any case.
	graceMin, graceMax = 300 * time.Millisecond, 10 * time.Second
	// graceHere is how long this node's own requests may go on after it has ceased to lead.
	graceHere = time.Second
)

// Source holds the present view of a group. It begins without a leader.
type Source struct {
	silent func(address string) bool
	view   atomic.Pointer[View]

	mu   sync.Mutex
	last *tenure // of the last view that had a leader
}

// tenure is one leader's term. It outlasts a moment in which this node does not hear that leader.
type tenure struct {
	address string // empty: this node
	term    uint64
	lost    *signal
	ceased  time.Time // when its last view changed; Source.mu guards it
}

// NewSource returns a source. Silent reports whether a former leader has stopped answering.
func NewSource(silent func(address string) bool) *Source {
	s := &Source{silent: silent}
	changed := newSignal()
	s.view.Store(&View{Err: ErrNoLeader, Changed: changed.done(), changed: changed})
	return s
}

// View returns the present view.
func (s *Source) View() View { return *s.view.Load() }

// Set takes Here, Address, Term and Err of next. If they differ, the former view changes.
// Without a leader Err defaults to ErrNoLeader. Terms must not fall.
func (s *Source) Set(next View) {
	led := next.Here || next.Address != ""
	if !led && next.Err == nil {
		next.Err = ErrNoLeader
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.view.Load()
	if next.Term < old.Term {
		panic(fmt.Sprintf("lead: the term falls from %d to %d", old.Term, next.Term))
	}
	if next.Here == old.Here && next.Address == old.Address && next.Term == old.Term && errors.Is(next.Err, old.Err) {
		return
	}
	next.changed = newSignal()
	next.Changed = next.changed.done()
	next.tenure = nil
	if led {
		if t := s.last; t == nil || t.address != next.Address || t.term != next.Term || t.lost.fired() {
			s.last = &tenure{address: next.Address, term: next.Term, lost: newSignal()}
		}
		next.tenure = s.last
	}
	s.view.Store(&next)
	old.changed.fire()
	if t := old.tenure; t != nil {
		t.ceased = time.Now()
		time.AfterFunc(graceMin, func() { s.release(t) })
	}
}

// release declares a former leader lost, or looks again later.
func (s *Source) release(t *tenure) {
	silent := t.address != "" && s.silent(t.address)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch waited := time.Since(t.ceased); {
	case s.view.Load().tenure == t: // It leads again.
	case silent, waited >= graceMax, t.address == "" && waited >= graceHere:
		t.lost.fire()
	default:
		time.AfterFunc(graceMin/3, func() { s.release(t) })
	}
}

// Close ends the present view, and declares its leader lost at once.
func (s *Source) Close() {
	s.Set(View{Term: s.View().Term})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil {
		s.last.lost.fire()
	}
}

// signal is an event that happens once. A nil signal never happens.
type signal struct {
	done  func() <-chan struct{}
	fire  func()
	watch func(f func()) (stop func() bool)
}

// newSignal builds on a context, because that calls its watchers without a goroutine for each.
func newSignal() *signal {
	ctx, cancel := context.WithCancel(context.Background())
	return &signal{done: ctx.Done, fire: cancel, watch: func(f func()) func() bool { return context.AfterFunc(ctx, f) }}
}

func (s *signal) after(f func()) (stop func() bool) {
	if s == nil {
		return never
	}
	return s.watch(f)
}

func (s *signal) fired() bool {
	select {
	case <-s.done():
		return true
	default:
		return false
	}
}

// never is the stop function of a watcher that will not be called.
func never() bool { return true }
