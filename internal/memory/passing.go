package memory

import "slices"

// A large request passes those that have passFactor times its work, with an extra turn.
const (
	passFactor = 4
	// passersPerTurn bounds the extra turns.
	passersPerTurn = 2
)

// errTurnsTaken is ErrBusy for a request that has waited for a turn, while memory was free.
var errTurnsTaken error = turnsTakenError{}

type turnsTakenError struct{}

func (turnsTakenError) Error() string {
	return "other wide queries or large requests were ahead of this one, try again later " +
		"(how many run together follows " + LimitSetting + ")"
}

func (turnsTakenError) Unwrap() error { return ErrBusy }

// Weigh says how much work the request of a has, in a unit that all callers share. A request without
// a weight neither passes nor is passed.
func (a *Account) Weigh(work int64) {
	if a != nil {
		a.work.Store(work)
	}
}

// HasTurn reports whether other large requests may be waiting for a.
func (a *Account) HasTurn() bool { return a != nil && a.hasTurn.Load() }

// turnsTakenLocked reports whether all regular turns are taken. The extra ones do not count, so the oldest waiter gets on.
func (b *Budget) turnsTakenLocked() bool { return len(b.holders)-b.passers >= b.turns() }

// mayPassLocked reports whether a turn would be free without the holders that a may pass.
func (b *Budget) mayPassLocked(a *Account) bool {
	work := a.work.Load()
	if work == 0 || b.passers >= passersPerTurn*b.turns() {
		return false
	}
	peers := 0
	for _, holder := range b.holders {
		if holder.work.Load()/passFactor < work {
			peers++
		}
	}
	return peers < b.turns()
}

func (b *Budget) beginTurnLocked(a *Account) {
	// A request may also grow large without asking, by Add or as a preferred one. That takes a regular turn.
	if a.passer {
		b.passers++
	}
	b.holders = append(b.holders, a)
	a.hasTurn.Store(true)
}

func (b *Budget) endTurnLocked(a *Account) {
	if a.passer {
		b.passers--
		a.passer = false
	}
	at := slices.Index(b.holders, a)
	b.holders = slices.Delete(b.holders, at, at+1)
	a.hasTurn.Store(false)
}
