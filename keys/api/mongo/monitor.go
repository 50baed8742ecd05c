package mongo

import (
	"bytes"
	"context"
	"crypto/rand"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/keys/api/mongo/wire"
	"github.com/varve-db/varve/keys/document/value"
)

// Drivers monitor a node as MongoDB's specification "Server Monitoring" says. They send a hello
// with the last topologyVersion that they saw, and the node replies when it has a newer one.
//
// A driver avoids a node after an error with a newer version, until the next reply to its hello.
// So errors and replies take their version from one source, and each new version ends all waits.
//
// Replies have no electionId. A driver that has seen one refuses every primary without it,
// and every primary with a lower one, such as a restored cluster.

const (
	// helloWaitMax bounds maxAwaitTimeMS. Drivers accept an early reply.
	helloWaitMax = time.Minute
	// streamPauseMin keeps one request from causing a flood of replies. Drivers ask for 500 ms or more.
	streamPauseMin = 100 * time.Millisecond
)

// topology numbers the views that this process has had of its leader.
type topology struct {
	group   func() lead.Group
	process bson.ObjectID

	mu      sync.Mutex
	counter int64
	counted <-chan struct{} // Changed of the view that has this number
}

func newTopology(group func() lead.Group) *topology {
	t := &topology{group: group}
	_, _ = rand.Read(t.process[:]) // never fails
	return t
}

// current returns the present view and its number.
func (t *topology) current() (view lead.View, counter int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	view = t.group().View()
	if view.Changed != t.counted {
		t.counted = view.Changed
		t.counter++
	}
	return view, t.counter
}

// version returns the field topologyVersion.
func (t *topology) version(counter int64) bson.Raw {
	return object("processId", value.Value{Type: value.TypeObjectID, Data: t.process[:]}, "counter", counter)
}

// await returns when the counter is above known, or the wait is over.
func (t *topology) await(ctx context.Context, known int64, wait time.Duration) error {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		view, counter := t.current()
		if counter > known {
			return nil
		}
		select {
		case <-view.Changed:
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// isWaitingHello reports whether the client asks for a reply after the next change.
func (r *request) isWaitingHello() bool {
	if r.command.name != "hello" || r.NoReply {
		return false
	}
	return r.has("topologyVersion") || r.has("maxAwaitTimeMS")
}

// readWait sets r.knownCounter, and returns how long a hello may wait.
func (r *request) readWait() time.Duration {
	if !r.has("topologyVersion") || !r.has("maxAwaitTimeMS") {
		r.fail(errorf(incompleteWait, "a hello that waits needs both topologyVersion and maxAwaitTimeMS"))
	}
	if len(r.message) > guestBytesMax { // it would keep memory that other clients wait for
		r.fail(errorf(value.ObjectTooLarge, "a hello that waits has %d bytes, the limit is %d", len(r.message), guestBytesMax))
	}
	if r.ExhaustAllowed && r.has("speculativeAuthenticate") {
		r.fail(errorf(value.InvalidOptions, "a hello with a stream of replies cannot log in"))
	}
	known := r.nested("topologyVersion")
	known.require("processId", "counter")
	r.knownCounter = known.count("counter")
	if !bytes.Equal(known.typed("processId", value.TypeObjectID).Data, r.server.topology.process[:]) {
		r.knownCounter = -1 // every view of this process is news
	}
	r.fail(known.err)
	return time.Duration(min(r.count("maxAwaitTimeMS"), helloWaitMax.Milliseconds())) * time.Millisecond
}

// monitor answers a waiting hello, once or as a stream.
func (r *request) monitor(ctx context.Context) error {
	wait := r.readWait()
	if r.err != nil {
		r.command.record(0, r.err)
		return r.err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer r.connection.watch(func() { cancel(errKilled) })()
	if r.ExhaustAllowed {
		return r.streamHellos(ctx, max(wait, streamPauseMin))
	}
	return r.nextHello(ctx, wait)
}

// nextHello waits outside of execute, so that the wait does not count as the time of a command.
func (r *request) nextHello(ctx context.Context, wait time.Duration) error {
	if err := r.server.topology.await(ctx, r.knownCounter, wait); err != nil {
		return err
	}
	r.horizon = r.server.documents.Horizon()
	return r.execute(ctx)
}

// streamHellos sends replies until one fails. Node's driver takes any other end for a failure too.
func (r *request) streamHellos(ctx context.Context, wait time.Duration) error {
	c := r.connection
	c.hangUp = true // another client may take its place within ClientsMax
	r.server.monitors.Add(1)
	defer r.server.monitors.Add(-1)
	for {
		if err := r.nextHello(ctx, wait); err != nil {
			return err
		}
		c.replies++
		reply := r.endReply(c.replies)
		wire.SetMoreToCome(reply)
		r.server.bytesOut.Add(int64(len(reply)))
		if err := c.send(reply, 0); err != nil {
			return err
		}
		r.ID = c.replies // each reply responds to the one before it
		r.beginReply(reply[:0])
	}
}
