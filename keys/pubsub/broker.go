package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	budget "github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/kv"
)

// engineWait is how long a call waits for an engine that is starting.
const engineWait = 5 * time.Second

// What callers branch on, beside the refusals of redisdb.Topic.
var (
	// ErrUnavailable means that nothing was done, and that a later call may work.
	ErrUnavailable = errors.New("topics are not available")
	// ErrUnsafe means that the policy of the topics' database would lose messages.
	ErrUnsafe = errors.New("the database of topics would lose messages")
	// ErrReplaced ends a subscription whose consumer has opened another one.
	ErrReplaced = errors.New("another stream has taken this consumer's name")
)

// Server runs functions under the lock of the memory engine. A redis.Server is one.
type Server interface {
	Do(f func()) (persist.Ticket, error)
	Ready(database int, key string) <-chan struct{}
	Closed() <-chan struct{}
}

// Engine is the memory engine during one period in which this node serves it.
type Engine struct {
	Server
	Set *persist.Set
	// Database is the number of the database that has the topics.
	Database int
	// Began is when this node began to serve the topics. The counts of missed messages start then.
	Began time.Time
}

// Options tune a Broker. The zero value works.
type Options struct {
	// Memory bounds the messages on their way to consumers; nil bounds nothing.
	Memory *budget.Use
	// BatchesBytesMax is the part of that memory for whole batches; the default is 32 MiB. Beyond
	// it readers get few messages at a time, so slow ones leave memory to all other requests.
	BatchesBytesMax int64
	// Restored is when the store was last restored. Readers that were further on then are told so.
	Restored time.Time
}

// Broker serves the topics of a node.
type Broker struct {
	engine  func(context.Context) (Engine, error)
	options Options
	// open has the one open *Subscription of each consumerName.
	open sync.Map
	// turns has an element for each reader that waits for memory.
	turns chan struct{}
	lines lines
	// reserved is the bytes of all reservations, also of those that wait for the budget.
	reserved atomic.Int64
}

// New returns a Broker. engine returns the present Engine, or why this node has none.
func New(engine func(context.Context) (Engine, error), options Options) *Broker {
	options.BatchesBytesMax = cmp.Or(options.BatchesBytesMax, 32<<20)
	return &Broker{engine: engine, options: options, turns: make(chan struct{}, turnsMax), lines: lines{byGroup: map[groupName]*line{}}}
}

// Do runs f on a topic, and returns its error once its result is durable. An error that wraps
// kv.ErrUnconfirmed leaves open whether f's changes last.
func (b *Broker) Do(ctx context.Context, topic string, f func(redisdb.Topic) error) error {
	return b.do(ctx, func(e Engine, db *redisdb.DB, stamp redisdb.Stamp) error {
		return f(b.writable(e, db.Topic(topic, stamp)))
	})
}

// CountsSince returns the time before which missed messages are not counted.
func (b *Broker) CountsSince(ctx context.Context) (time.Time, error) {
	e, err := b.current(ctx)
	return e.Began.UTC().Truncate(time.Millisecond), err
}

// Publish appends all messages or none, and sets their IDs.
func (b *Broker) Publish(ctx context.Context, topic string, messages []redisdb.Message) error {
	return b.Add(ctx, topic, func(t redisdb.Topic) error { return t.Publish(messages) })
}

// Add is Do for a function that adds messages. In a database that overflows it first waits for
// the checkpoints that make room.
func (b *Broker) Add(ctx context.Context, topic string, f func(redisdb.Topic) error) error {
	var delay persist.Delay
	defer delay.Release()
	for mayWait := true; ; {
		result := b.run(ctx, func(e Engine, db *redisdb.DB, stamp redisdb.Stamp) error {
			if mayWait {
				e.Set.NeedRoom(&delay, e.Database)
			}
			if delay.Pending() {
				return nil
			}
			return f(b.writable(e, db.Topic(topic, stamp)))
		})
		if !delay.Pending() {
			return result.wait()
		}
		mayWait = result.engine.Set.Await(&delay)
	}
}

// writable returns t, which refuses to grow while the disk is full.
func (b *Broker) writable(e Engine, t redisdb.Topic) redisdb.Topic {
	if err := e.Set.Writable(e.Database); err != nil {
		t.Full = fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return t
}

// step works on the topics' database under the lock.
type step func(Engine, *redisdb.DB, redisdb.Stamp) error

func (b *Broker) do(ctx context.Context, f step) error {
	result := b.run(ctx, f)
	return result.wait()
}

// outcome is the result of a step, which may not be durable yet.
type outcome struct {
	engine Engine
	ticket persist.Ticket
	err    error
}

func (b *Broker) run(ctx context.Context, f step) (o outcome) {
	e, err := b.current(ctx)
	if err != nil {
		return outcome{err: err}
	}
	o.engine = e
	o.ticket, err = e.Do(func() {
		if o.err = b.checkPolicy(e); o.err == nil {
			e.Set.RequireSync()
			o.err = f(e, e.Set.DB(e.Database), e.Set.Stamp())
		}
	})
	if err != nil {
		return outcome{err: fmt.Errorf("%w: %w", ErrUnavailable, err)}
	}
	return o
}

// current waits for the engine even if ctx has ended, which only ends the wait for messages.
func (b *Broker) current(ctx context.Context) (Engine, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineWait)
	defer cancel()
	e, err := b.engine(ctx)
	if err != nil {
		return e, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return e, nil
}

// wait returns the step's error once it is durable. A refusal waits too: "no such topic" may
// rest on a deletion that is not safe yet.
func (o *outcome) wait() error {
	if o.engine.Set == nil {
		return o.err
	}
	switch err := o.engine.Set.Wait(o.ticket); {
	case err == nil:
		return o.err
	case o.engine.Set.Undone(o.ticket):
		return fmt.Errorf("%w: %w", ErrUnavailable, kv.ErrNotLeader)
	default:
		return fmt.Errorf("%w: %v", kv.ErrUnconfirmed, err) //nolint:errorlint // the cause must not read as "nothing was done"
	}
}

func (b *Broker) checkPolicy(e Engine) error {
	const advice = "change it in redis.policies, or choose another database with topics.database"
	switch n, p := e.Database, e.Set.Policy(e.Database); {
	case p.Durability == persist.None:
		return fmt.Errorf("%w: database %d has durability none: %s", ErrUnsafe, n, advice)
	case strings.HasPrefix(p.Eviction, "allkeys"):
		return fmt.Errorf("%w: database %d has eviction %s: %s", ErrUnsafe, n, p.Eviction, advice)
	}
	return nil
}
