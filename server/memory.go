package server

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/server/config"
)

// requestShare is the part of the memory that requests may hold together. The rest is
// for what is there without any: series and samples that wait for their flush, blocks
// and results that are kept.
const requestShare = 0.3125

// newMemory returns what all requests of the node share.
func newMemory(n *Node, c config.Config) *memory.Budget {
	b := memory.New(int64(float64(n.resources.Memory)*requestShare), memory.Options{WaitMax: c.Query.QueueWait})
	n.registry.MustRegister(newHeldMemory(b))
	return b
}

// What a decoded body of JSON or YAML takes for each of its bytes, and for each value.
const (
	bodyCopies     = 4
	bodyValueBytes = 320
)

// chargeBodies has the routes that read a large body whole wait for the memory to decode it.
func chargeBodies(shared *memory.Budget, routes []door.Route) {
	use := shared.Use("bodies").Prefer()
	for i, r := range routes {
		if r.BodyBytesMax <= door.Bodyless {
			continue
		}
		routes[i].Handle = func(ctx *fasthttp.RequestCtx) {
			account := use.Open(nil)
			defer account.Close()
			switch err := account.Take(decodedBytes(ctx.Request.Body(), shared.Limit())); {
			case errors.Is(err, memory.ErrBusy):
				comeAgain(ctx, err.Error())
			case err != nil:
				failText(ctx, fasthttp.StatusRequestEntityTooLarge, err.Error())
			default:
				account.Settle()
				r.Handle(ctx)
			}
		}
	}
}

// decodedBytes estimates a body by its separators. One that is compressed shows none, so it gets
// half of the limit.
func decodedBytes(body []byte, limit int64) int64 {
	if !utf8.Valid(body) {
		return limit / 2
	}
	values := 0
	for _, separator := range []byte(",{[\n") {
		values += bytes.Count(body, []byte{separator})
	}
	return int64(bodyCopies*len(body) + bodyValueBytes*values)
}

// heldMemory tells who holds what, as metrics.
type heldMemory struct {
	budget                 *memory.Budget
	limit, waiting         *prometheus.Desc
	held, peak, n, refused *prometheus.Desc
}

func newHeldMemory(b *memory.Budget) *heldMemory {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("varve_memory_"+name, help, labels, nil)
	}
	return &heldMemory{
		budget:  b,
		limit:   describe("limit_bytes", "Memory that all requests may hold together."),
		waiting: describe("waiting_requests", "Requests that wait for memory."),
		held:    describe("held_bytes", "Memory that requests hold, by what they do.", "use"),
		peak:    describe("held_max_bytes", "Most that they held at a time since the start.", "use"),
		n:       describe("requests", "Requests that hold or wait for memory.", "use"),
		refused: describe("refused_total", "Requests refused for lack of memory.", "use"),
	}
}

// Describe implements prometheus.Collector.
func (h *heldMemory) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{h.limit, h.waiting, h.held, h.peak, h.n, h.refused} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (h *heldMemory) Collect(to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	gauge(h.limit, float64(h.budget.Limit()))
	gauge(h.waiting, float64(h.budget.Waiting()))
	for _, use := range h.budget.Held() {
		gauge(h.held, float64(use.Bytes), use.Name)
		gauge(h.peak, float64(use.Peak), use.Name)
		gauge(h.n, float64(use.Requests), use.Name)
		to <- prometheus.MustNewConstMetric(h.refused, prometheus.CounterValue, float64(use.Refused), use.Name)
	}
}
