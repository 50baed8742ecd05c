package catchup

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

// A peer answers a flush once all its shards have delivered what they had acknowledged. So this region has all
// writes from before it asked, whatever the clocks say. All waiters of a region share one flush at a time.
const (
	routeFlush = "flush"
	// awaitMax is how long a round or a read waits for a peer.
	awaitMax = 5 * time.Second
	// flushesApart keeps many waiters from cutting a peer's queue into tiny batches.
	flushesApart = 100 * time.Millisecond
	// drainMax is how long a node that stops waits for its queues.
	drainMax = 2 * time.Second
)

// flushed is the reply to a flush.
type flushed struct {
	// Since is the log time from which on the queues have lost nothing.
	Since int64 `json:"since"`
}

// flusher is what a term has asked of one peer. The times are those of this node.
type flusher struct {
	flushed
	// asked is when the last flush began that has a reply, and wanted is the latest moment that somebody waits for.
	asked, wanted time.Time
	// waits is since when a moment after asked is wanted.
	waits time.Time
}

// flushers are those of all peers.
type flushers struct {
	mu      sync.Mutex // a leaf
	byPeer  map[string]flusher
	changed chan struct{}
	// standings are those of the last published gaps; nil: there are none yet.
	standings []standing
}

func (f *flushers) get(peer string) (flusher, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.byPeer[peer], f.changed
}

// edit wakes all waiters if change returns true.
func (f *flushers) edit(peer string, change func(*flusher) bool) flusher {
	f.mu.Lock()
	defer f.mu.Unlock()
	one := f.byPeer[peer]
	if change(&one) {
		close(f.changed)
		f.changed = make(chan struct{})
	}
	f.byPeer[peer] = one
	return one
}

func (f *flushers) setStandings(all []standing) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.standings = all
}

// standing returns nil until the gaps of a peer are published.
func (f *flushers) standing(peer string) *standing {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.standings, func(s standing) bool { return s.peer == peer }); i >= 0 {
		return &f.standings[i]
	}
	return nil
}

// wantFlush has a flush begin after a moment. It returns since when the peer keeps that flush waiting.
func (t *term) wantFlush(peer string, due time.Time) (since time.Time) {
	f := t.lookout.flushers.edit(peer, func(f *flusher) bool {
		idle := !f.wanted.After(f.asked)
		if idle {
			f.waits = t.o.Now()
		}
		f.wanted = latest(f.wanted, due)
		return idle
	})
	if due.After(f.asked) {
		return f.waits
	}
	return due
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (t *term) keepFlushing(peer string) {
	for t.ctx.Err() == nil {
		if f, changed := t.lookout.flushers.get(peer); !f.wanted.After(f.asked) {
			sleep.On(t.ctx, changed)
			continue
		}
		asked, next := t.o.Now(), time.After(flushesApart)
		reply, err := callPeer[flushed](t.ctx, t.o.Link, peer, routeFlush, 0)
		if err == nil {
			t.lookout.flushers.edit(peer, func(f *flusher) bool {
				*f = flusher{flushed: reply, asked: asked, wanted: f.wanted, waits: asked}
				return true
			})
		}
		sleep.On(t.ctx, next)
	}
}

func (t *term) serveFlush(ctx context.Context, peer string, _ int64) (all flushed, err error) {
	replies, err := t.askAll(ctx, Question{Op: opFlush, Peer: peer})
	for _, r := range replies {
		all.Since = max(all.Since, r.Breaks.Dropped)
	}
	return all, err
}

func (s *Service) answerFlush(ctx context.Context, peer string, stopping bool) (r Reply, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	view := s.o.Group.View()
	defer view.OnChange(cancel)()
	if !view.Here {
		return r, errNotLeading
	}
	err = s.o.Queues().Flush(ctx, peer, stopping)
	p, _ := s.o.Queues().Progress(peer)
	r.Drained = true
	r.Breaks.Dropped = p.Since
	return r, err
}

// Drain tries to deliver the queues of a leader that stops.
func (s *Service) Drain() {
	ctx, cancel := context.WithTimeout(context.Background(), drainMax)
	defer cancel()
	var all sync.WaitGroup
	for _, peer := range s.o.Link.Peers() {
		if s.o.Link.Reaches(peer) {
			all.Go(func() { _, _ = s.answerFlush(ctx, peer, true) }) // The next leader sends the rest.
		}
	}
	all.Wait()
}

// sends reports whether a peer's queue may bring samples of a tenant. A queue decides when it reaches a sample,
// so the regions may agree on the tenant after the peer has acknowledged that sample.
func (t *term) sends(f flow) bool {
	return t.agreed(f) || slices.Contains(t.o.Link.Peers(), f.peer) && t.o.Flows.Allows(f.peer, f.tenant)
}

// agreed reports whether a peer owes this region the samples of a tenant.
func (t *term) agreed(f flow) bool {
	if t.parted(f.peer, f.tenant) {
		return false
	}
	if cut := t.listedCut(f); cut != nil && !cut.Presumed {
		return true
	}
	s := t.lookout.flushers.standing(f.peer)
	return s == nil || t.o.Sharing.Shares(f.peer, f.tenant) == nil || slices.Contains(s.reader.Expected, f.tenant)
}

// arrived reports whether all that a peer has acknowledged before a moment is here, or lies in a listed refill.
func (t *term) arrived(f flow, due time.Time) bool {
	last, _ := t.lookout.flushers.get(f.peer)
	s := t.lookout.flushers.standing(f.peer)
	if s == nil || due.After(last.asked) {
		return false
	}
	if t.parted(f.peer, f.tenant) {
		return true
	}
	p, ok := t.o.Delivered(f.peer, f.tenant)
	need := max(p.Through, last.Since) // A have stays below these at a break of the queue.
	return ok && t.have(s, f.tenant) >= need
}

// waiter is a round or a read that needs the writes from before a moment.
type waiter struct {
	Tenants []string `json:"tenants"`
	// Ago is the time since that moment, so that the clocks of nodes do not count.
	Ago time.Duration `json:"ago"`
	// Patient has it wait also for a peer that has been silent for awaitMax. A peer that restarts accepts
	// samples shortly before it delivers them.
	Patient bool `json:"patient,omitempty"`
	// Round says that the results are stored. So a backlog counts even if the peer shares the tenant only later.
	Round bool `json:"round,omitempty"`
	// Doubts, if there are any, are stored in place of the wait.
	Doubts []doubt `json:"doubts,omitempty"`
}

// needs reports whether a waiter waits for a flow.
func (t *term) needs(w *waiter, f flow) bool {
	return t.sends(f) && (w.Round || !t.o.Flows.Declines(f.peer, f.tenant))
}

// await returns a gap for each flow that has not arrived in time. It does not wait in a cut that has a warning.
func (t *term) await(ctx context.Context, w *waiter, due time.Time) (lags []gap.Gap) {
	until := map[flow]time.Time{}
	for _, peer := range t.o.Link.Peers() {
		for _, tenant := range w.Tenants {
			if f := (flow{peer, tenant}); t.needs(w, f) {
				since := t.wantFlush(peer, due)
				if w.Patient && !t.parted(peer, tenant) {
					since = latest(since, due)
				}
				until[f] = since.Add(awaitMax)
			}
		}
	}
	for {
		_, changed := t.lookout.flushers.get("")
		for f, end := range until {
			if t.arrived(f, due) || !t.needs(w, f) {
				delete(until, f)
			} else if ctx.Err() != nil || !t.o.Now().Before(end) || t.loudCut(f) != nil {
				lags = append(lags, lagOf(f))
				delete(until, f)
			}
		}
		if len(until) == 0 {
			return lags
		}
		sleep.OnFor(ctx, changed, flushesApart) // A hello may also end the wait.
	}
}
