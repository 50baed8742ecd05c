package topics

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/intake"
	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/pubsub"
)

// Options tune a Handler. The zero value works.
type Options struct {
	// MessageBytesMax bounds a published message; the default is 1 MiB.
	MessageBytesMax int
	// PollsMax bounds the long polls that wait; the default is 10,000.
	PollsMax int
	// Memory bounds the bodies of requests; nil bounds nothing.
	Memory *budget.Use
	// Relay has the leader answer a read, until ctx ends. It returns nil if this node leads.
	// Without it this node always does.
	Relay func(ctx context.Context, request *fasthttp.RequestCtx) (*http.Response, error)
	// Watch calls gone when the client of a long poll or a stream has left, if it is set.
	Watch func(conn net.Conn, gone func()) (stop func())

	Log        *slog.Logger
	Registerer prometheus.Registerer
}

// Handler serves the topics of a Broker.
type Handler struct {
	broker  *pubsub.Broker
	streams *sse.Streams
	options Options
	texts   intake.Opener
	polls   atomic.Int64

	life context.Context // of polls and streams
	stop context.CancelFunc

	published, delivered, redelivered, acked prometheus.Counter
}

// New returns a Handler, which is to be stopped.
func New(broker *pubsub.Broker, streams *sse.Streams, options Options) *Handler {
	options.MessageBytesMax, options.PollsMax = cmp.Or(options.MessageBytesMax, 1<<20), cmp.Or(options.PollsMax, 10_000)
	options.Log = cmp.Or(options.Log, slog.New(slog.DiscardHandler))
	if options.Watch == nil {
		options.Watch = func(net.Conn, func()) func() { return func() {} }
	}
	h := &Handler{broker: broker, streams: streams, options: options}
	h.life, h.stop = context.WithCancel(context.Background())
	messages := metric.In(options.Registerer, "varve_topics_").CounterVec("messages_total",
		"Messages of topics that passed through the HTTP API, by event.", "event")
	h.published, h.delivered = messages.WithLabelValues("published"), messages.WithLabelValues("delivered")
	h.redelivered, h.acked = messages.WithLabelValues("redelivered"), messages.WithLabelValues("acked")
	return h
}

// Stop ends long polls and streams of events. Other requests are served on.
func (h *Handler) Stop() { h.stop() }

// Routes returns all routes. Admit applies the rates, and may be nil. No rate refuses a request that
// ends deliveries: its messages would come again, or become dead letters.
func (h *Handler) Routes(admit func(*fasthttp.RequestCtx) bool) []api.Route {
	const topic, group = "/kv/topics/{topic}", "/kv/topics/{topic}/groups/{group}"
	read := api.Route{Needs: api.Read, Runs: api.AtLeader, Shared: true, Admit: admit, BodyBytesMax: api.Bodyless}
	write := api.Route{Needs: api.Write, Runs: api.AtLeader, Shared: true, Admit: admit}
	remove := api.Route{Needs: api.Write, Runs: api.AtLeader, Shared: true, Admit: admit, BodyBytesMax: api.Bodyless}
	consume := api.Route{Needs: api.Write, Consumes: true, Runs: api.ByHandler, Shared: true, Admit: admit, BodyBytesMax: api.Bodyless}
	// A consumer that gets more messages than it has asked for may let them become dead letters.
	consume.Accepts = strict.Parameters("limit wait consumer").WithVital("limit")
	settle := api.Route{Needs: api.Write, Runs: api.AtLeader, Shared: true}
	return []api.Route{
		read.On("GET", "/kv/topics", h.serve(h.list)).Accepting("limit after prefix"),
		read.On("GET", topic, h.serve(h.describe)),
		write.On("PUT", topic, h.serve(h.configure)),
		remove.On("DELETE", topic, h.serve(h.delete)),
		write.On("POST", topic+"/messages", h.serve(h.publishOne)),
		write.On("POST", topic+"/batch", h.serve(h.publishMany)),
		read.On("GET", topic+"/messages", h.serve(h.read)).Accepting("limit wait after back").At(api.ByHandler),
		remove.On("DELETE", topic+"/messages/{id}", h.serve(h.deleteMessage)),
		remove.On("POST", topic+"/messages/{id}/revive", h.serve(h.revive)),
		read.On("GET", group, h.serve(h.describeGroup)).Accepting("limit"),
		write.On("PUT", group, h.serve(h.createGroup)).Accepting("after"),
		remove.On("DELETE", group, h.serve(h.deleteGroup)),
		consume.On("GET", group+"/messages", h.serve(h.read)),
		settle.On("POST", group+"/ack", h.serve(h.ack)),
		settle.On("POST", group+"/nack", h.serve(h.nack)),
	}
}

// request is a request with the names in its path.
type request struct {
	*fasthttp.RequestCtx
	topic, group string
	held         *budget.Account // for its body
}

func (h *Handler) serve(handle func(*request) error) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		r := &request{RequestCtx: ctx, held: h.options.Memory.Open(nil)}
		defer r.held.Close()
		r.topic, _ = ctx.UserValue("topic").(string)
		r.group, _ = ctx.UserValue("group").(string)
		err := cmp.Or(checkName("topic", r.topic), checkName("group", r.group))
		if err == nil {
			err = handle(r)
		}
		if err != nil {
			h.fail(r, err)
		}
	}
}

// checkName accepts an absent name.
func checkName(kind, name string) error {
	if name == "" || pubsub.ValidName(name) {
		return nil
	}
	return api.BadRequest("%.64q is no name for a %s: use 1 to %d bytes of UTF-8", name, kind, pubsub.NameBytesMax)
}
