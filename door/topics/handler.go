package topics

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/intake"
	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/model/pubsub"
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
	// OldNodes reports whether the cluster may have a node that takes every after for a name.
	// Lists then have a next that it can read. It may be nil.
	OldNodes func() bool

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
	messages := promauto.With(options.Registerer).NewCounterVec(prometheus.CounterOpts{
		Name: "varve_topics_messages_total", Help: "Messages of topics that passed the HTTP door, by event.",
	}, []string{"event"})
	h.published, h.delivered = messages.WithLabelValues("published"), messages.WithLabelValues("delivered")
	h.redelivered, h.acked = messages.WithLabelValues("redelivered"), messages.WithLabelValues("acked")
	return h
}

// Stop ends long polls and streams of events. Other requests are served on.
func (h *Handler) Stop() { h.stop() }

// Route is a method and a path. The server puts the segments {topic} and {group}, unescaped,
// into the request's user values.
type Route struct {
	Method, Path string
	Handle       fasthttp.RequestHandler
	// Parameters names those of the URL, separated by spaces. The server refuses others.
	Parameters string
	// Reads and Writes are the scopes that the caller needs.
	Reads, Writes bool
	// Relays says that the handler finds the leader itself. Others have to run there.
	Relays bool
	// Settles says that the request ends deliveries. No rate may refuse it: its messages would
	// come again, or become dead letters.
	Settles bool
}

// Routes returns all routes.
func (h *Handler) Routes() []Route {
	const topic, group = "/kv/topics/{topic}", "/kv/topics/{topic}/groups/{group}"
	return []Route{
		{Method: fasthttp.MethodGet, Path: "/kv/topics", Handle: h.serve(h.list), Parameters: "limit after", Reads: true},
		{Method: fasthttp.MethodGet, Path: topic, Handle: h.serve(h.describe), Reads: true},
		{Method: fasthttp.MethodPut, Path: topic, Handle: h.serve(h.configure), Writes: true},
		{Method: fasthttp.MethodDelete, Path: topic, Handle: h.serve(h.delete), Writes: true},
		{Method: fasthttp.MethodPost, Path: topic + "/messages", Handle: h.serve(h.publishOne), Writes: true},
		{Method: fasthttp.MethodPost, Path: topic + "/batch", Handle: h.serve(h.publishMany), Writes: true},
		{Method: fasthttp.MethodGet, Path: topic + "/messages", Handle: h.serve(h.read), Parameters: "limit wait after", Reads: true, Relays: true},
		{Method: fasthttp.MethodGet, Path: group, Handle: h.serve(h.describeGroup), Parameters: "limit", Reads: true},
		{Method: fasthttp.MethodPut, Path: group, Handle: h.serve(h.createGroup), Parameters: "after", Writes: true},
		{Method: fasthttp.MethodDelete, Path: group, Handle: h.serve(h.deleteGroup), Writes: true},
		{Method: fasthttp.MethodGet, Path: group + "/messages", Handle: h.serve(h.read), Parameters: "limit wait consumer", Reads: true, Writes: true, Relays: true},
		{Method: fasthttp.MethodPost, Path: group + "/ack", Handle: h.serve(h.ack), Writes: true, Settles: true},
		{Method: fasthttp.MethodPost, Path: group + "/nack", Handle: h.serve(h.nack), Writes: true, Settles: true},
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
	return door.BadRequest("%.64q is no name for a %s: use 1 to %d bytes of UTF-8", name, kind, pubsub.NameBytesMax)
}
