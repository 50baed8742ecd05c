package query

import (
	"slices"
	"sync"
	"time"
)

// A gate decides which requests compute (ADR 0194).
//
//  1. A request takes a slot, in the order of arrival. Its work is not known yet.
//  2. Storage tells how many series a selector has, before it reads them. A query with much work is wide, and also needs
//     a turn. There are about as many turns as cores, so small queries find a free slot and an idle core.
//  3. A request gives back its slot while it waits for a turn, for memory or for another query. It is then outside.
//  4. A free turn goes to the waiter that is due first. A waiter with more work is due later.
//  5. A waiter does not count the holders that have far more work: it passes them, with an extra turn.
//  6. Once a waiter is due, it does not count those that have passed. It takes the next regular turn, so none starves.

// passFactor is how many times the work of a waiter a holder must have to be passed.
const passFactor = 4

// gateLimits are the bounds of a gate.
type gateLimits struct {
	slots int
	turns int // regular ones; with 0, wide queries need none
	// arrivalsMax requests wait for their first slot, each for at most wait.
	arrivalsMax int
	wait        time.Duration
	// outsideBytesMax is the memory that requests may hold outside. Each further one keeps an arrival from its slot.
	outsideBytesMax int64
}

// outsideMax is how many requests may be outside.
func (l gateLimits) outsideMax() int { return l.slots + l.arrivalsMax }

// holdersMax is beside how many holders no waiter passes. The other slots are left to small queries.
func (l gateLimits) holdersMax() int { return l.slots - max(l.slots/10, 1) }

// turnLong is after which time anybody may pass a holder. Its work was underestimated, or it waits for a disk or a shard.
func (l gateLimits) turnLong() time.Duration { return max(l.wait/2, time.Second) }

// gate has the slots and turns of an engine. Requests use it through their ticket.
type gate struct {
	gateLimits
	archive *archiveGate // takes over the requests that read archived days

	mu           sync.Mutex
	queue        []*ticket // by due
	holders      []*ticket // of turns
	regular      int       // holders that have passed nobody
	running      int       // tickets with a slot
	arrivals     int       // in the queue, for their first slot
	outside      int
	outsideBytes int64
	excess       int // tickets outside beyond the bounds
	turnEnded    time.Time
}

// turnKind is the turn that a ticket has.
type turnKind int

const (
	noTurn turnKind = iota
	regularTurn
	extraTurn
)

// gateLoad is how many requests have a slot, and how many wait.
type gateLoad struct{ running, waiting int }

func (g *gate) load() gateLoad {
	g.mu.Lock()
	defer g.mu.Unlock()
	return gateLoad{running: g.running, waiting: g.arrivals + g.outside}
}

// WideWithin reports whether a wide query runs, or has run within the last span.
func (e *Engine) WideWithin(span time.Duration) bool {
	return e.gate.turnWithin(span) || e.pushed.turnWithin(span)
}

func (g *gate) turnWithin(span time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.holders) > 0 || time.Since(g.turnEnded) < span
}

func (g *gate) admitsLocked() bool { return g.running+g.excess < g.slots }

func (g *gate) enqueueLocked(t *ticket) {
	t.ready = make(chan struct{})
	t.due = t.arrived.Add(delayFor(t.weight, g.wait))
	at, _ := slices.BinarySearchFunc(g.queue, t, func(other, t *ticket) int {
		if other.due.After(t.due) {
			return 1
		}
		return -1
	})
	g.queue = slices.Insert(g.queue, at, t)
	if !t.admitted {
		g.arrivals++
	}
}

// dequeueLocked wakes the goroutines of t, if it is in the queue.
func (g *gate) dequeueLocked(t *ticket) {
	if t.ready == nil {
		return
	}
	at := slices.Index(g.queue, t)
	g.queue = slices.Delete(g.queue, at, at+1)
	if !t.admitted {
		g.arrivals--
	}
	close(t.ready)
	t.ready = nil
}

// dispatchLocked lets through all waiters that can run. It follows each change that frees a slot or a turn.
func (g *gate) dispatchLocked() {
	for i := 0; i < len(g.queue) && g.running < g.slots; {
		t := g.queue[i]
		turn, fits := g.turnForLocked(t)
		if !fits {
			i++
			continue
		}
		g.dequeueLocked(t)
		if turn != noTurn {
			g.giveTurnLocked(t, turn)
		}
		if t.excess {
			i = 0 // Its return makes room for an arrival.
		}
		g.giveSlotLocked(t)
	}
}

// turnForLocked reports whether t may take a free slot, and which turn it takes with it.
func (g *gate) turnForLocked(t *ticket) (_ turnKind, fits bool) {
	switch {
	case !t.admitted:
		return noTurn, g.admitsLocked()
	case t.weight == 0 || t.turn != noTurn:
		return noTurn, true
	}
	hasRoom := g.peersLocked(t) < g.turns
	if g.regular < g.turns && (hasRoom || time.Since(t.arrived) >= delayFor(t.weight, g.wait)) {
		return regularTurn, true
	}
	// The holders may wait for the memory that this one has, so it must not wait for them.
	return extraTurn, t.memory.HasTurn() || hasRoom && len(g.holders) < g.holdersMax()
}

// peersLocked returns how many holders t may not pass.
func (g *gate) peersLocked(t *ticket) (peers int) {
	// On an overloaded node all holders take long. Half of the places then stay for those with less work.
	passesLong := 2*len(g.holders) < g.holdersMax()
	for _, holder := range g.holders {
		passed := holder.weight/passFactor >= t.weight || holder.long && passesLong
		if !passed {
			peers++
		}
	}
	return peers
}

func (g *gate) giveSlotLocked(t *ticket) {
	g.comeInLocked(t)
	t.admitted = true
	t.hasSlot = true
	g.running++
}

func (g *gate) takeSlotLocked(t *ticket) {
	if t.hasSlot {
		t.hasSlot = false
		g.running--
	}
}

func (g *gate) giveTurnLocked(t *ticket, turn turnKind) {
	t.turn = turn
	g.holders = append(g.holders, t)
	if turn == regularTurn {
		g.regular++
	}
	if t.lasting == nil {
		t.lasting = time.AfterFunc(g.turnLong(), func() { g.markLong(t) })
	} else {
		t.lasting.Reset(g.turnLong())
	}
}

func (g *gate) markLong(t *ticket) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case t.turn == noTurn: // It has ended meanwhile.
	case t.outside: // It waits for memory, and so would those that pass it.
		t.lasting.Reset(g.turnLong())
	default:
		t.long = true
	}
	g.dispatchLocked()
}

func (g *gate) takeTurnLocked(t *ticket) {
	if t.turn == noTurn {
		return
	}
	if t.turn == regularTurn {
		g.regular--
	}
	at := slices.Index(g.holders, t)
	g.holders = slices.Delete(g.holders, at, at+1)
	g.turnEnded = time.Now()
	t.lasting.Stop()
	t.turn = noTurn
	t.long = false
}

// stepOutLocked takes the slot of a request that is going to wait while it holds so many bytes.
func (g *gate) stepOutLocked(t *ticket, bytes int64) {
	if !t.hasSlot {
		return
	}
	g.takeSlotLocked(t)
	t.outside = true
	t.outsideSince = time.Now()
	// A request that holds nothing stays harmless when others have used up the bytes.
	t.excess = g.outside >= g.outsideMax() || bytes > g.outsideBytesMax-g.outsideBytes
	g.outside++
	if t.excess {
		g.excess++
		return
	}
	t.outsideBytes = bytes
	g.outsideBytes += bytes
}

func (g *gate) comeInLocked(t *ticket) {
	if !t.outside {
		return
	}
	t.waited += time.Since(t.outsideSince)
	g.outside--
	g.outsideBytes -= t.outsideBytes
	if t.excess {
		g.excess--
	}
	t.outside = false
	t.outsideBytes = 0
	t.excess = false
}
