package memory

// slowShare is the part of the limit that each slow request may hold without the turn.
const slowShare = 16

// slowRequest is the state of an account whose request waits for something outside the node.
type slowRequest struct {
	asking  chan struct{} // is full while one of its goroutines asks for the turn
	hasTurn bool          // guarded by the budget's lock
}

// Slow says that the request of a will wait long for something outside the node. It takes no turn among the large
// requests, so these do not wait for its end. Slow requests have one turn of their own, and hold little without it.
// The caller keeps them few.
func (a *Account) Slow() {
	if a != nil {
		a.Settle()
		a.slow.Store(&slowRequest{asking: make(chan struct{}, 1)})
	}
}

// awaitSlowTurn returns once a slow account may hold what it has charged. Only the end of the request ends the wait,
// because the request that has the turn is slow too.
func (b *Budget) awaitSlowTurn(a *Account) error {
	s := a.slow.Load()
	if s == nil {
		return nil
	}
	s.asking <- struct{}{}
	defer func() { <-s.asking }()
	b.mu.Lock()
	passes := s.hasTurn || a.held.Load() <= b.limitLocked()/slowShare
	b.mu.Unlock()
	if passes {
		return nil
	}
	select {
	case b.slowTurn <- struct{}{}:
	case <-a.done:
		return ErrEnded
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.hasTurn = a.slow.Load() == s; !s.hasTurn { // The account has settled or closed meanwhile.
		<-b.slowTurn
	}
	return nil
}

// endSlowLocked passes the turn on, if a has it.
func (b *Budget) endSlowLocked(a *Account) {
	if s := a.slow.Swap(nil); s != nil && s.hasTurn {
		<-b.slowTurn
	}
}
