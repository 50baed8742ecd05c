package query

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/varve-db/varve/internal/yield"
)

// A request that reads archived days waits for a bucket. So it gives back its slot, its caller's slots and its turn among
// the requests that need much memory, and takes slots of an archiveGate. Storage starts that with EnterArchive, before
// the request's first selection. A request in that queue therefore holds almost no memory.

// ArchiveSlots is how many slots an engine has for queries of archived days. A few queries keep all connections busy.
const ArchiveSlots = 4

const phaseArchiveQueue = "the queue for archived days"

// archiveGate lets requests in by their order of arrival. They wait until their timeout, since a dashboard may take that long.
type archiveGate struct {
	slots            *semaphore.Weighted
	weightMax        int // slots of one request
	requestsMax      int64
	requests, inside atomic.Int64
	streams          bool // clients set the pace of its requests
}

// newArchiveGate returns the gate behind g. It takes as many requests as g does.
func newArchiveGate(g *gate, streams bool) *archiveGate {
	a := &archiveGate{requestsMax: int64(g.outsideMax()), weightMax: 1, streams: streams}
	slots := g.slots
	if !streams {
		slots = min(slots, ArchiveSlots)
		a.weightMax = max(slots-1, 1) // A query of a few days fits beside the largest one.
	}
	a.slots = semaphore.NewWeighted(int64(slots))
	return a
}

func (g *archiveGate) enter(ctx context.Context, slots int) (leave func(), _ error) {
	if g.requests.Add(1) > g.requestsMax {
		g.requests.Add(-1)
		return nil, ErrQueueFull
	}
	weight := int64(min(max(slots, 1), g.weightMax))
	if err := g.slots.Acquire(ctx, weight); err != nil {
		g.requests.Add(-1)
		return nil, atPhase(err, phaseArchiveQueue)
	}
	g.inside.Add(1)
	return func() {
		g.inside.Add(-1)
		g.requests.Add(-1)
		g.slots.Release(weight)
	}, nil
}

func (g *archiveGate) waiting() int64 { return max(g.requests.Load()-g.inside.Load(), 0) }

// admission is the context of a request that has passed a gate.
type admission struct {
	context.Context
	ticket  ticket
	budget  *Budget
	metrics *metrics

	onlyNewSteps atomic.Bool // the cache of results has the first steps
	oneWorker    atomic.Bool

	left    sync.Once     // the gate's slot
	moved   chan struct{} // nil without a move; closed once the move has set the fields below
	refused error         // by the archive's gate
	atEnd   []func()
}

type admissionKey struct{}

// Value implements context.Context.
func (a *admission) Value(key any) any {
	if key == (admissionKey{}) {
		return a
	}
	return a.Context.Value(key)
}

// admissionOf returns nil for work that has passed no gate.
func admissionOf(ctx context.Context) *admission {
	a, _ := ctx.Value(admissionKey{}).(*admission)
	return a
}

// WithAdmission returns ctx for the reads of an admitted request that may outlast its deadline.
func WithAdmission(ctx, admitted context.Context) context.Context {
	return context.WithValue(ctx, admissionKey{}, admissionOf(admitted))
}

// leave gives back the slots that the request has. Its context must have ended.
func (a *admission) leave() {
	a.left.Do(a.ticket.leave)
	if a.moved == nil {
		return
	}
	<-a.moved
	for _, release := range a.atEnd {
		release()
	}
}

// ArchiveRead describes a selection of a querier whose range has archived days.
type ArchiveRead struct {
	// Local says that this selection itself reads none of them.
	Local bool
	// Slots is how many of ArchiveSlots the request needs.
	Slots int
	// OneWorker asks to read the series in their order, because storage cannot fetch ahead for several workers.
	OneWorker bool
	// Begin is called when the request joins the queue, and its result when the request ends.
	Begin func() (end func())
}

// EnterArchive moves the request of ctx to the slots for archived days, and waits for them. Further calls return the
// result of the first move.
func EnterArchive(ctx context.Context, read ArchiveRead) error {
	a := admissionOf(ctx)
	if a == nil || read.Local && a.onlyNewSteps.Load() {
		return nil
	}
	if read.OneWorker {
		a.oneWorker.Store(true)
	}
	first := false
	a.left.Do(func() { first, a.moved = true, make(chan struct{}) })
	switch {
	case a.moved == nil: // The request has left its slot for good.
		return ctx.Err()
	case first:
		a.refused = a.move(ctx, read)
		close(a.moved)
	}
	<-a.moved
	return a.refused
}

func (a *admission) move(ctx context.Context, read ArchiveRead) error {
	a.ticket.leave()
	yield.Slots(a)
	a.budget.Settle()
	a.atEnd = append(a.atEnd, read.Begin())
	deadline, _ := a.Deadline() // The context of an export has none.
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	leave, err := a.ticket.gate.archive.enter(ctx, read.Slots)
	if err != nil {
		a.metrics.reject(err)
		return err
	}
	a.atEnd = append(a.atEnd, leave)
	if !a.ticket.gate.archive.streams { // A client that does not read must not keep the turn.
		a.budget.memory.Slow()
	}
	return nil
}
