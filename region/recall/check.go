package recall

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/region"
)

// reachWait is how long after its start a node holds requests for a peer that answers no ping.
const reachWait = time.Second

// checkAll compares the store with each peer's deposit once, until ctx ends. Nothing else tells a restart from the
// start of an older snapshot of the disk.
func (s *Service) checkAll(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	begun := map[string]bool{}
	for {
		changed := s.o.Link.Changed()
		for _, peer := range s.o.Link.Peers() {
			if !begun[peer] {
				begun[peer] = true
				all.Go(func() {
					for !s.check(ctx, peer) && sleep.For(ctx, s.checkPause()) {
					}
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (s *Service) checkPause() time.Duration {
	if s.within(startWait) {
		return askEvery / 10
	}
	return askEvery
}

// check reports whether the store knows all keyspaces of a peer's deposit. If it does not, the leader asks that peer again.
func (s *Service) check(ctx context.Context, peer string) bool {
	if p, err := s.current(); err != nil || !s.o.InFirstShard() || p.unsure() && len(p.unheard([]string{peer})) > 0 {
		return false // The leader's first question ends a refusal, so it gets the open connection.
	}
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	a, err := region.Ask[answer](ctx, s.o.Link, peer, region.Request{Route: topic}, struct{}{})
	if err != nil || s.o.Group.Barrier(ctx) != nil {
		return false
	}
	p, _, err := s.read()
	declared, failed := s.declared()
	if errors.Join(err, failed) != nil {
		return false
	}
	for name := range a.Policies {
		if _, has := declared[name]; !has && p.misses(name, a.deposit) {
			s.complete.Store(peer, false)
			sleep.Wake(s.wake)
			return false
		}
	}
	if len(p.Owed) > 0 { // Redis clients have to meet the refusal when their wait ends.
		s.o.Released()
	}
	s.complete.Store(peer, true)
	return true
}

// checked returns the outcome of the last check of a peer, and whether there is one.
func (s *Service) checked(peer string) (complete, known bool) {
	outcome, known := s.complete.Load(peer)
	return known && outcome.(bool), known
}

// checking reports whether this node has just started, and a peer may be about to tell of further keyspaces.
func (s *Service) checking() bool {
	if !s.within(startWait) || s.started.Load() == nil && !s.o.Group.View().Here { // Stale reads come before Run.
		return false
	}
	return slices.ContainsFunc(s.o.Link.Peers(), func(peer string) bool {
		complete, _ := s.checked(peer)
		return !complete && (s.within(reachWait) || s.o.Link.Reaches(peer))
	})
}

// due returns the peers that the leader has to ask.
func (s *Service) due(p *progress) []string {
	return slices.DeleteFunc(s.o.Link.Peers(), func(peer string) bool {
		_, heard := p.Heard[peer]
		complete, known := s.checked(peer)
		return heard && (complete || !known)
	})
}
