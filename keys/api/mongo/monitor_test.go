package mongo

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

const exhaustAllowed, moreToCome = 1 << 16, 2

// piped is a server without sockets, for virtual time.
type piped struct {
	*Server
	dial func() rawClient
	stop func()
}

func startPiped(t *testing.T, o Options) piped {
	rows := txn.New(memkv.New(memkv.Options{}), nil, txn.Options{})
	t.Cleanup(func() { rows.Close() })
	s := New(document.New(rows, document.Options{Now: time.Now}), rows, o)
	ctx, stop := context.WithCancel(t.Context())
	return piped{Server: s, stop: stop, dial: func() rawClient {
		near, far := net.Pipe()
		go s.ServeConn(ctx, far, false) // the bubble waits for it
		return rawClient{near, t}
	}}
}

// waitingHello returns a hello that waits for the next change.
func (c rawClient) waitingHello(millis int64, fields ...any) bson.Raw {
	known := c.want("{'hello': 1}", "'ok':1").Lookup("topologyVersion")
	return object(append([]any{"isMaster", 1, "topologyVersion", known, "maxAwaitTimeMS", millis}, fields...)...)
}

type timedReply struct {
	bson.Raw
	id, respondsTo, flags uint32
	took                  time.Duration
}

func (c rawClient) receiveTimed() timedReply {
	began, head, number := time.Now(), make([]byte, 21), binary.LittleEndian.Uint32
	must(io.ReadFull(c, head))
	body := make([]byte, number(head)-21)
	must(io.ReadFull(c, body))
	return timedReply{body, number(head[4:]), number(head[8:]), number(head[16:]), time.Since(began)}
}

func counterOf(reply bson.Raw) int64 { return reply.Lookup("topologyVersion", "counter").Int64() }

func TestHelloWaitsWithinBounds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startPiped(t, Options{})
		c := s.dial()
		for millis, want := range map[int64]time.Duration{0: 0, 10_000: 10 * time.Second, math.MaxInt64: helloWaitMax} {
			c.send(frame(0, c.waitingHello(millis)))
			reply := c.receiveTimed()
			expect(t, "wait", reply.took, want)
			expect(t, "flags", reply.flags, 0)
			expect(t, "counter", counterOf(reply.Raw), 0)
		}
		expect(t, "time of the commands", s.commands["hello"].counts.nanoseconds.Load(), 0)
		c.send(frame(exhaustAllowed, startPiped(t, Options{}).dial().waitingHello(0)))
		expect(t, "wait with the version of another process", c.receiveTimed().took, 0)
		expect(t, "pause of a stream", c.receiveTimed().took, streamPauseMin)
	})
}

func TestWaitingHelloChecksItsFields(t *testing.T) {
	c := start(t, Options{}).dial()
	c.want("{'hello': 1, 'maxAwaitTimeMS': 1}", "'code':31368")
	c.want("{'hello': 1, 'topologyVersion': {}}", "'code':31368")
	c.want("{'hello': 1, 'maxAwaitTimeMS': 1, 'topologyVersion': {}}", "'code':40414")
	c.want("{'hello': 1, 'maxAwaitTimeMS': 1, 'topologyVersion': {'processId': 1, 'counter': 0}}", "TypeMismatch")
	c.want(c.waitingHello(-1), "BadValue")
	c.want(c.waitingHello(1, "comment", strings.Repeat("x", smallBytes)), "BSONObjectTooLarge")
	c.send(frame(exhaustAllowed, c.waitingHello(1, "speculativeAuthenticate", plain("read", "secret"))))
	expect(t, "login in a stream", c.receive().Lookup("codeName").StringValue(), "InvalidOptions")
}

func TestStreamOfHellosFollowsTheLeader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		view := new(leadtest.Group).Lead()
		c := startPiped(t, Options{Cluster: view, ReplicaSet: "rs", Users: &scopedUsers{}}).dial()
		c.send(frame(exhaustAllowed, c.waitingHello(10_000)))
		last := c.receiveTimed()
		for end := time.Now().Add(2 * guestIdleMax); time.Now().Before(end); {
			reply := c.receiveTimed()
			expect(t, "responds to", reply.respondsTo, last.id)
			expect(t, "flags", reply.flags, moreToCome)
			expect(t, "counter", counterOf(reply.Raw), counterOf(last.Raw))
			last = reply
		}
		time.AfterFunc(time.Second, func() { view.Follow("leader", nil) })
		reply := c.receiveTimed()
		expect(t, "wait for a change", reply.took, time.Second)
		expect(t, "secondary", reply.Lookup("secondary").Boolean(), true)
		expect(t, "counter", counterOf(reply.Raw), counterOf(last.Raw)+1)
		expect(t, "wait after a change", c.receiveTimed().took, 10*time.Second)

		view.Resign()
		reply = c.receiveTimed()
		expect(t, "code without a leader", reply.Lookup("code").Int32(), notPrimary)
		expect(t, "flags of an error", reply.flags, 0)
		expect(t, "counter of an error", counterOf(reply.Raw), counterOf(last.Raw)+2)
	})
}

func TestWaitingHelloEndsWithItsClientOrTheServer(t *testing.T) {
	for _, flags := range []uint32{0, exhaustAllowed} {
		bubble.Test(t, func(t *testing.T) {
			s := startPiped(t, Options{})
			leaves, stays := s.dial(), s.dial()
			leaves.send(frame(flags, leaves.waitingHello(60_000)))
			stays.send(frame(flags, stays.waitingHello(60_000)))
			check(t, leaves.Close())
			time.Sleep(time.Second)
			expect(t, "clients after one has left", s.clients.Load(), 1)
			s.stop()
			expect(t, "bytes of a last reply", len(stays.receive()), 0)
			time.Sleep(time.Millisecond)
			expect(t, "clients after the stop", s.clients.Load(), 0)
			expect(t, "monitors", s.monitors.Load(), 0)
		})
	}
}

func TestStreamsOfHellosHaveALimitOfTheirOwn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := startPiped(t, Options{ClientsMax: 2})
		for _, available := range []string{"1", "1", "1", "0"} {
			c := s.dial()
			c.want("{'serverStatus': 1}", "'available':"+available)
			c.want("{'currentOp': 1, '$db': 'admin'}", "'inprog':[]")
			c.send(frame(exhaustAllowed, c.waitingHello(500)))
			c.receiveTimed()
		}
		s.dial().want("{'hello': 1}", "mongo.max-clients")
	})
}

func TestForwardedErrorHasTheFollowersVersion(t *testing.T) {
	former := startFollower(start(t, asRouter()), Options{})
	c := startFollower(former, Options{LeaderWait: time.Millisecond}).dial()
	own := c.want("{'hello': 1}").Lookup("topologyVersion").Document()
	c.want("{'find': 'c'}", "'code':10107", "'topologyVersion':"+format(own))
}
