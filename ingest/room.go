package ingest

import (
	"fmt"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/memory"
)

// largePercent is the part of the node's limit that the series and one large request may hold together.
const largePercent = 85

// checkRoom fails if the series have not left n bytes for a large request. A flush may free them.
func (h *Handler) checkRoom(n int64) error {
	pool := h.options.Node.Pool
	free := pool.Part(largePercent) - pool.SeriesBytes()
	if n > max(free, h.ordinaryBytesMax()) && n <= h.requestBytesMax { // A larger one is refused for good.
		return fmt.Errorf("%w: the request needs %d MiB of memory, and the series leave %d MiB (storage.memory-limit); send smaller requests",
			ErrOverloaded, n>>20, max(free, 0)>>20)
	}
	return nil
}

// roomWaiter lets requests wait in the storage for room for their new series, while they hold at most half
// of the gate decoded. The other half stays for requests of known series.
type roomWaiter struct {
	handler *Handler
	// held is what the request holds of that gate. The parts of a request may wait on other goroutines.
	held atomic.Int64
	// begun says that a part of the request is stored. It always waits, or it would come again from its start.
	begun atomic.Bool
}

var _ memory.RoomWaiter = (*roomWaiter)(nil)

// BeginWait implements memory.RoomWaiter.
func (w *roomWaiter) BeginWait() (end func(), ok bool) {
	h, n := w.handler, w.held.Load()
	end = func() { h.awaitingRoom.Add(-n) }
	all := h.awaitingRoom.Add(n)
	besideOthers := n > 0 && all > n
	if besideOthers && all > h.decoded.limit/2 && !w.begun.Load() {
		end()
		return nil, false
	}
	return end, true
}

// offerWait tells the storage, through the request, what its wait for room would hold up.
func (c *claim) offerWait(ctx *fasthttp.RequestCtx) {
	var held int64
	if c.gate == c.handler.decoded {
		held = c.held
	}
	c.waiter.held.Store(held)
	c.waiter.begun.Store(Begun(ctx))
	ctx.SetUserValue(memory.RoomWaiterKey{}, c.waiter)
}
