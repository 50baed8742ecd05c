package auth

import "sync"

// followers are told when another configuration has come into force.
type followers struct {
	mu  sync.RWMutex
	all map[*func()]struct{}
}

// Follow has each reload call changed before it returns, until stop is called. Stop waits for a call that is under way.
// The function must not call Reload or Revision.
func (g *Gate) Follow(changed func()) (stop func()) {
	f := &g.followers
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.all == nil {
		f.all = map[*func()]struct{}{}
	}
	f.all[&changed] = struct{}{}
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.all, &changed)
	}
}

func (g *Gate) tellFollowers(before *state) {
	if g.current.Load() == before {
		return
	}
	g.followers.mu.RLock()
	defer g.followers.mu.RUnlock()
	for changed := range g.followers.all {
		(*changed)()
	}
}
