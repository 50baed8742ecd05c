package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/pubsub/pubsubtest"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/kv/pebblekv"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// hasty is a planted bug: it lets callers answer before their position is safe.
type hasty struct{ *redis.Server }

func (h hasty) Do(f func()) (persist.Ticket, error) {
	_, err := h.Server.Do(f)
	return persist.Ticket{}, err
}

// powerCuts runs clients against a database with durability everysec, whose disk loses what is
// not synced.
type powerCuts struct {
	t       *testing.T
	random  *rand.Rand
	files   *fault.CrashableFS
	planted bool
	ledger  pubsubtest.Ledger
	numbers [4]int

	// power is read-locked while a client records an answer, which a cut would have prevented.
	power sync.RWMutex
	cut   bool
}

func (p *powerCuts) boot() (broker *Broker, shutDown func()) {
	store, err := pebblekv.Open("store", pebblekv.Options{FS: p.files, Reserve: -1})
	must(p.t, err)
	set, err := persist.Open(store, persist.Options{Policies: []persist.Policy{{Durability: persist.EverySec}}, SegmentBytes: 16 << 10})
	must(p.t, err)
	server := redis.New(set, redis.Options{})
	engine := Engine{Server: server, Set: set}
	if p.cut = false; p.planted {
		engine.Server = hasty{server}
	}
	broker = New(func(context.Context) (Engine, error) { return engine, nil }, Options{})
	must(p.t, broker.Do(p.t.Context(), "jobs", func(t redisdb.Topic) error {
		_, groupErr := t.CreateGroup("workers", redisdb.MessageID{})
		_, err := t.Configure(redisdb.TopicSettings{AckTimeout: time.Hour.Milliseconds()})
		return cmp.Or(groupErr, err)
	}))
	return broker, func() {
		server.Close()
		must(p.t, set.Close())
		must(p.t, store.Close())
	}
}

// told records an answer, and reports whether it came before the cut.
func (p *powerCuts) told(err error, record func()) bool {
	p.power.RLock()
	defer p.power.RUnlock()
	if err != nil && !p.cut {
		p.t.Error(err)
	}
	if err != nil || p.cut {
		return false
	}
	record()
	return true
}

func seen(m redisdb.Message) pubsubtest.Message {
	return pubsubtest.Message{ID: m.ID.String(), Data: string(m.Fields[1])}
}

func (p *powerCuts) produce(b *Broker, producer int) {
	for goesOn := true; goesOn; {
		p.numbers[producer]++
		m := []redisdb.Message{{Fields: [][]byte{[]byte("data"), fmt.Append(nil, producer, p.numbers[producer])}}}
		goesOn = p.told(b.Publish(p.t.Context(), "jobs", m), func() { p.ledger.Published(seen(m[0])) })
	}
}

// consume handles messages until the cut, or until none is left after ctx has ended.
func (p *powerCuts) consume(ctx context.Context, b *Broker, acks *atomic.Int64) {
	s := &Subscription{Topic: "jobs", Consumer: redisdb.Consumer{Group: "workers", Name: "only"}, Limit: 7}
	for goesOn := p.told(b.Open(ctx, s), func() {}); goesOn; {
		asked := p.ledger.Now()
		batch, err := b.Next(ctx, s)
		var ids []redisdb.MessageID
		var handled []pubsubtest.Message
		if !p.told(err, func() {
			for _, m := range batch.Messages {
				p.ledger.Handled("workers", seen(m), asked)
				ids, handled = append(ids, m.ID), append(handled, seen(m))
			}
		}) || len(ids) == 0 {
			return
		}
		err = b.Do(ctx, "jobs", func(t redisdb.Topic) error { _, err := t.Ack("workers", ids); return err })
		goesOn = p.told(err, func() { p.ledger.Acked("workers", handled...) })
		acks.Add(1)
	}
}

func (p *powerCuts) round() {
	broker, shutDown := p.boot()
	defer shutDown()
	ctx, cancel := context.WithCancel(p.t.Context())
	var clients sync.WaitGroup
	var acks atomic.Int64
	clients.Go(func() { p.consume(ctx, broker, &acks) })
	for producer := range p.numbers {
		clients.Go(func() { p.produce(broker, producer) })
	}
	for until, began := 1+p.random.Int64N(30), time.Now(); acks.Load() < until && time.Since(began) < time.Minute; {
		time.Sleep(100 * time.Microsecond)
	}
	p.power.Lock()
	left := p.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * p.random.IntN(2), RNG: p.random})
	p.files, p.cut = &fault.CrashableFS{MemFS: left}, true
	p.power.Unlock()
	cancel()
	clients.Wait()
}

func runPowerCuts(t *testing.T, cuts int, planted bool) error {
	p := &powerCuts{t: t, random: rand.New(rand.NewPCG(seeds.Of(t), 0)), files: fault.NewCrashableFS(), planted: planted}
	for range cuts {
		p.round()
	}
	broker, shutDown := p.boot()
	defer shutDown()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	p.consume(ended, broker, new(atomic.Int64))
	var topic []pubsubtest.Message
	for s, more := (&Subscription{Topic: "jobs", Limit: 1000}), true; more; {
		batch, err := broker.Next(ended, s)
		must(t, err)
		for _, m := range batch.Messages {
			topic = append(topic, seen(m))
		}
		more = len(batch.Messages) > 0
	}
	published, acked, again := p.ledger.Counts("workers")
	t.Logf("%d cuts: %d messages and %d acks confirmed, %d redeliveries", cuts, published, acked, again)
	return p.ledger.Judge(topic, "workers")
}

// VARVE_POWER_CUTS sets the number of cuts.
func TestMessagesSurvivePowerCuts(t *testing.T) {
	must(t, runPowerCuts(t, seeds.Count(t, "VARVE_POWER_CUTS", 8, 100), false))
}

func TestAnAnswerBeforeItsPositionIsSafeIsNoticed(t *testing.T) {
	if runPowerCuts(t, 4, true) == nil {
		t.Error("the planted bug passes")
	}
}
