//go:build e2e

package storm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// doors make the load.
var doors = []func(*storm) *door{
	samplesDoor, historyDoor, alertsDoor, forwardDoor,
	keysDoor, conditionsDoor, largeValuesDoor, transactionsDoor, documentsDoor,
	mongoWritesDoor, mongoCountersDoor, topicsDoor, redisKeysDoor, redisTransactionsDoor, etcdKeysDoor, etcdConditionsDoor,
}

// operation asks one node. An error with errWrong fails the test; any other is a failed request.
type operation func(ctx context.Context, n *node) error

// door is one way to use the cluster, with its record of what it was told. All but name, every
// and write may be left out.
type door struct {
	name  string
	every time.Duration // between two operations of a client
	flags []string      // for all nodes

	// prepare is repeated until it succeeds, before the load begins.
	prepare operation
	// write and read each have a client at each node.
	write, read operation
	// follow reads a stream at each node. It is called again when it returns.
	follow operation
	// verify checks that a node has all that was acknowledged before a moment.
	verify func(ctx context.Context, n *node, asOf time.Time) error
	// judge is called after the last write, while the streams still run. It returns figures.
	judge func() string

	// leave makes the receiver of the door's samples go away, or return.
	leave func(away bool)

	// crosses says that the far region is prepared too, and has clients. passes says that its writes need the link.
	crosses, passes bool
	// roams says that the door's driver chooses the node itself.
	roams bool
	// queues says that its clients wait long for their turns, so the storm does not wait for each.
	queues bool
	// breaks reports whether the manual allows a failure when the leader hands over.
	breaks func(error) bool
}

// requestMax is how long a client waits for an answer.
const requestMax = 10 * time.Second

// load runs the clients of all doors.
type load struct {
	s       *storm
	doors   []*door
	clients []*client
	rushing atomic.Int64 // until this Unix nanosecond clients pause less
	apart   bool         // the regions cannot reach each other

	stopClients, stopStreams func()
}

func newLoad(s *storm, makers []func(*storm) *door) *load {
	l := &load{s: s}
	for _, newDoor := range makers {
		d := newDoor(s)
		if s.sharded {
			d.every *= 3 // there are twice as many clients, and half of them need a relay
		}
		if s.untimed {
			d.every *= 4 // six nodes must not starve on a small machine
		}
		l.doors = append(l.doors, d)
	}
	return l
}

func (l *load) flags() (flags []string) {
	for _, d := range l.doors {
		flags = append(flags, d.flags...)
	}
	return flags
}

func (l *load) start() {
	s := l.s
	var clients, streams []func(context.Context)
	l.prepareFar()
	for _, d := range l.doors {
		if d.prepare != nil {
			s.await(d.name+" is prepared", func() error { return attempt(d.prepare, s.nodes[0]) })
		}
		for _, n := range s.all() {
			if !d.opensAt(n) {
				continue
			}
			for i, do := range []operation{d.write, d.read} {
				if do != nil {
					c := &client{door: d, node: n, writes: i == 0, do: do, wake: make(chan struct{}, 1)}
					l.clients = append(l.clients, c)
					clients = append(clients, func(ctx context.Context) { c.run(ctx, l) })
				}
			}
			if d.follow != nil {
				streams = append(streams, func(ctx context.Context) { l.follow(ctx, d, n) })
			}
		}
	}
	for _, n := range s.nodes {
		clients = append(clients, func(ctx context.Context) { l.watchReadiness(ctx, n) })
	}
	l.stopStreams = s.runAll(streams)
	l.stopClients = s.runAll(clients)
}

func (l *load) prepareFar() {
	for _, n := range l.s.far {
		for _, d := range l.doors {
			if d.prepare != nil && d.crosses {
				l.s.await(d.name+" is prepared at "+n.Name, func() error { return attempt(d.prepare, n) })
			}
		}
	}
}

func (d *door) opensAt(n *node) bool { return d.crosses || n.region != farRegion }

// runAll runs functions until stop is called or the test ends.
func (s *storm) runAll(all []func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	for _, f := range all {
		running.Go(func() { f(ctx) })
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

func attempt(do operation, n *node) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestMax)
	defer cancel()
	return do(ctx, n)
}

func (l *load) follow(ctx context.Context, d *door, n *node) {
	for ; ctx.Err() == nil; sleep.For(ctx, 200*time.Millisecond) {
		if err := d.follow(ctx, n); isWrong(err) {
			l.s.failf("the stream of %s at %s: %v", d.name, n, err)
			return
		}
	}
}

// rush makes the clients ask more often for a while, so that a fault meets requests under way.
func (l *load) rush(d time.Duration) {
	l.rushing.Store(time.Now().Add(d).UnixNano())
	for _, c := range l.clients {
		c.hurry()
	}
}

func (l *load) finish() {
	l.stopClients()
	for _, d := range l.doors {
		if d.judge != nil {
			l.s.t.Logf("%s: %s", d.name, d.judge())
		}
	}
	l.stopStreams()
}

// client repeats one operation at one node.
type client struct {
	door   *door
	node   *node
	writes bool
	do     operation
	wake   chan struct{}

	mu       sync.Mutex
	served   time.Time // when the last operation that succeeded began
	waiting  time.Time // when the first operation since then began; zero: none has
	lastErr  error
	pauses   []span // from waiting to the next success, since the last fault was judged
	failures []span
}

// span is the time of a pause or of a failed request.
type span struct {
	from, to time.Time
	err      error
}

func (c *client) String() string {
	if c.writes {
		return fmt.Sprintf("writes of %s at %s", c.door.name, c.node)
	}
	return fmt.Sprintf("reads of %s at %s", c.door.name, c.node)
}

func (c *client) needsLink() bool { return c.writes && c.door.passes && c.node.region == farRegion }

func (c *client) run(ctx context.Context, l *load) {
	const retryPause, rushFactor = 100 * time.Millisecond, 8
	for ctx.Err() == nil {
		if c.node.spare.Load() {
			c.rest(ctx)
			continue
		}
		began := c.begin()
		err := attempt(c.do, c.node)
		c.end(began, err)
		if isWrong(err) {
			l.s.failf("%s: %v", c, err)
		}
		pause := c.door.every/2 + rand.N(c.door.every)
		switch _, waiting, _ := c.state(); {
		case err != nil: // a quick retry measures a pause well; a long outage needs none
			pause = min(max(retryPause, time.Since(waiting)/20), time.Second)
		case time.Now().UnixNano() < l.rushing.Load():
			pause /= rushFactor
		}
		select {
		case <-ctx.Done():
		case <-c.wake:
		case <-time.After(pause):
		}
	}
}

// rest waits a moment, which is no part of a pause.
func (c *client) rest(ctx context.Context) {
	c.mu.Lock()
	c.waiting = time.Time{}
	c.mu.Unlock()
	sleep.For(ctx, 100*time.Millisecond)
}

func (c *client) hurry() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *client) begin() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.waiting.IsZero() {
		c.waiting = now
	}
	return now
}

func (c *client) end(began time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.lastErr = err
		c.failures = append(c.failures, span{began, time.Now(), err})
		return
	}
	c.pauses = append(c.pauses, span{c.waiting, time.Now(), c.lastErr})
	c.served = began
	c.waiting = time.Time{}
	c.lastErr = nil
}

func (c *client) state() (served, waiting time.Time, lastErr error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.served, c.waiting, c.lastErr
}

// takeRecord returns the pauses and failures since the last call.
func (c *client) takeRecord() (pauses, failures []span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pauses = c.pauses
	failures = c.failures
	c.pauses = nil
	c.failures = nil
	return pauses, failures
}

// served returns an attempt that succeeds once each client at the nodes has been served anew.
func (l *load) served(nodes ...*node) func() error {
	since := time.Now()
	return func() (err error) {
		for _, c := range l.clients {
			if c.door.queues || l.apart && c.needsLink() {
				continue
			}
			served, waiting, lastErr := c.state()
			if served.After(since) || c.node.spare.Load() || !slices.Contains(nodes, c.node) || c.door.roams && len(nodes) < len(l.s.serving()) {
				continue
			}
			if waiting.IsZero() {
				c.hurry()
			}
			if err == nil || lastErr != nil {
				err = fmt.Errorf("%s wait; last error: %v", c, lastErr)
			}
		}
		return err
	}
}

// resting returns an attempt that succeeds once no client of a spare has a request under way.
func (l *load) resting(n *node) func() error {
	return func() error {
		for _, c := range l.clients {
			if _, waiting, _ := c.state(); c.node == n && !waiting.IsZero() {
				return fmt.Errorf("%s go on", c)
			}
		}
		return nil
	}
}

func (s *storm) awaitService(nodes ...*node) {
	s.await(fmt.Sprint("all doors work at ", nodes), s.load.served(nodes...))
}

// readyInVainMax is how long a node may say that it is ready while a door does not work there.
const readyInVainMax = 8 * time.Second

func (l *load) watchReadiness(ctx context.Context, n *node) {
	for since := time.Now(); ctx.Err() == nil; sleep.For(ctx, 250*time.Millisecond) {
		timed := !l.s.untimed && !l.s.short
		if n.ready() != nil || n.older.Load() || l.s.refusing.Load() || !timed {
			since = time.Now()
			continue
		}
		for _, c := range l.clients {
			_, from, lastErr := c.state()
			if c.node != n || c.door.roams || from.IsZero() {
				continue
			}
			if from.Before(since) {
				from = since
			}
			if vain := time.Since(from); vain > readyInVainMax && vain-l.s.stalls.total(from, time.Now()) > readyInVainMax {
				l.s.failf("%s has said for %v that it is ready, but %s get no answer: %v", n, rounded(vain), c, lastErr)
				since = time.Now()
			}
		}
	}
}

// verify compares all that the nodes have with the ledgers.
func (s *storm) verify(nodes ...*node) {
	for _, n := range nodes {
		s.verifyAsOf(n, time.Now())
	}
}

func (s *storm) verifyAsOf(n *node, asOf time.Time) {
	for _, d := range s.load.doors {
		limit := patience / 3
		if d.crosses {
			limit = patience
		}
		if d.verify != nil && d.opensAt(n) {
			s.expect(fmt.Sprintf("%s has all of %s", n, d.name), limit, func() error {
				ctx, cancel := context.WithTimeout(s.t.Context(), patience)
				defer cancel()
				return d.verify(ctx, n, asOf)
			})
		}
	}
}

// readAll sends one more read of each door to a node. wait returns the doors that got an answer.
func (s *storm) readAll(n *node) (wait func() []string) {
	var reads sync.WaitGroup
	answered := make([]string, len(s.load.doors))
	for i, d := range s.load.doors {
		if d.read == nil || d.roams {
			continue
		}
		reads.Go(func() {
			if err := attempt(d.read, n); err == nil {
				answered[i] = d.name
			} else if isWrong(err) {
				s.failf("a read of %s at %s: %v", d.name, n, err)
			}
		})
	}
	s.t.Cleanup(reads.Wait)
	return func() []string {
		reads.Wait()
		return slices.DeleteFunc(answered, func(name string) bool { return name == "" })
	}
}

func (s *storm) door(name string) *door {
	return s.load.doors[slices.IndexFunc(s.load.doors, func(d *door) bool { return d.name == name })]
}

// burst adds many writes of one door, at a node that runs.
func (s *storm) burst(name string, writes int) {
	d := s.door(name)
	n := s.leaders()[0]
	for range writes {
		s.await("a write of "+name+" is taken", func() error { return attempt(d.write, n) })
	}
	s.notef("  %d more writes of %s", writes, name)
}
