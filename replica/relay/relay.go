package relay

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/replica/repair"
)

// ErrUnanswered means that the leader may have carried out a request or not.
var ErrUnanswered = errors.New("the leader did not respond, so it is not known whether the request was carried out")

const (
	// leaderWait is how long a request waits for a leader.
	leaderWait = 4 * time.Second
	// answerMax is how long a node of this shard may take from the end of a request on.
	answerMax = 10 * time.Minute
	// deletionMax is the same for a deletion, which may rewrite a whole store.
	deletionMax = 7 * 24 * time.Hour
	// idleMax lies below what the other side allows an idle connection.
	idleMax = 15 * time.Second
	// connectionsMax bounds the connections that are kept to one node.
	connectionsMax = 4096
	// replicaDialMax is how long a damaged node waits for a connection before it asks the next replica.
	replicaDialMax = 2 * time.Second
)

// Dial connects to a protocol of any node.
type Dial func(ctx context.Context, address, protocol string) (net.Conn, error)

// Options connect a Relay to its node.
type Options struct {
	Leaders *Leaders
	Dial    Dial
	// Caller returns who has sent a request.
	Caller func(*fasthttp.RequestCtx) Caller
	// Unavailable responds with 503. RetryAfter is what it tells the client to wait.
	Unavailable func(ctx *fasthttp.RequestCtx, reason string)
	RetryAfter  time.Duration
	// Watch calls gone when a client has left, until stop.
	Watch func(client net.Conn, gone func()) (stop func())
	// Bodies is charged for the bodies that are kept for another try.
	Bodies *memory.Use
	// Streams serves the events of other shards. The Relay closes it.
	Streams *sse.Streams
	// A client gets ReadTimeout for each MiB of a large value, and WriteTimeout for each piece of a response.
	ReadTimeout, WriteTimeout time.Duration
}

// Relay is a member's way to the HTTP routes of other nodes.
type Relay struct {
	o     Options
	pools sync.Map // the *pool of each lead.Group
	// replicas reaches those of other shards, and once those of this one.
	replicas, once *http.Transport

	// Long polls end with polls when the node drains, and all other streamed requests with requests.
	polls, requests       context.Context
	endPolls, endRequests context.CancelFunc
}

// New returns a relay without connections.
func New(o Options) *Relay {
	r := &Relay{o: o, once: o.Dial.once()}
	r.replicas = newTransport(func(ctx context.Context, _, address string) (net.Conn, error) {
		return o.Dial(ctx, address, wire.ProtocolHTTP)
	})
	r.requests, r.endRequests = context.WithCancel(context.Background())
	r.polls, r.endPolls = context.WithCancel(r.requests)
	return r
}

// once returns a transport that opens a connection for each of its rare requests.
func (dial Dial) once() *http.Transport {
	t := newTransport(func(ctx context.Context, _, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, replicaDialMax)
		defer cancel()
		conn, err := dial(ctx, address, wire.ProtocolHTTP)
		if err != nil {
			return nil, err
		}
		return repair.Patient(conn, answerMax), nil
	})
	t.DisableKeepAlives = true
	return t
}

func newTransport(dial func(ctx context.Context, network, address string) (net.Conn, error)) *http.Transport {
	return &http.Transport{MaxIdleConnsPerHost: connectionsMax, IdleConnTimeout: idleMax, DisableCompression: true, DialContext: dial}
}

// Drain ends the long polls.
func (r *Relay) Drain() { r.endPolls() }

// Close ends all streamed requests. It may be called twice.
func (r *Relay) Close() {
	r.endRequests()
	r.o.Streams.Close()
	r.replicas.CloseIdleConnections()
}
