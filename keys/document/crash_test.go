package document

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
)

// churn writes, builds indexes and migrates at once, and knows which inserts were acknowledged.
type churn struct {
	t      *testing.T
	lastID atomic.Int64
	writes atomic.Int64

	mu   sync.Mutex
	kept []int
}

// newChurn fills a collection so that a build takes several transactions.
func newChurn(f *fixture, t *testing.T) *churn {
	c := &churn{t: t}
	c.lastID.Store(1 << 20)
	f.index("{'tags':1,'n':-1}")
	must(t, f.createIndex("{'key':{'key':1},'unique':true,'sparse':true}", true))
	f.fill(2100, func(i int) string { return fmt.Sprintf("'n':%d,'tags':[%d,%d]", i%200, i%7, i%11) })
	return c
}

// start declares background work, and runs it beside two writers until stop is called.
func (c *churn) start(f *fixture, round int, seed uint64) (stop func()) {
	spec := fmt.Sprintf("{'key':{'n':1,'tags':%d},'name':'built','unique':false}", round+1)
	if err := f.DropIndex(c.t.Context(), users, parseValue("'built'")); !isRefusal(err) {
		must(c.t, err)
	}
	must(c.t, f.createIndex(spec, false))
	if m := f.describe().Migration; round%3 == 0 && (m == nil || !m.Running) {
		f.setSchema(Schema{Migration: parseAll("{'$set':{'n':{'$mod':[{'$add':['$n',1]},200]}}}")})
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	var all sync.WaitGroup
	all.Go(func() { f.Run(ctx) })
	for writer := range 2 {
		all.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(2*round+writer)))
			for ; ctx.Err() == nil; c.writes.Add(1) {
				if err := c.write(ctx, f, random); err != nil && ctx.Err() == nil && !isRefusal(err) && !errors.Is(err, kv.ErrNotLeader) {
					c.t.Error(err)
				}
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
		f.rows.Close()
	}
}

func (c *churn) write(ctx context.Context, f *fixture, random *rand.Rand) error {
	n := random.IntN(200)
	var w Write
	switch random.IntN(5) {
	case 0:
		w = Write{Filter: parse("{'tags':%d,'n':%d}", n%7, n), Update: parseValue("{'$addToSet':{'tags':%d}}", n%13), Many: true}
	case 1:
		w = Write{Filter: parse("{'_id':%d}", 10*n), Update: parseValue("{'$set':{'key':%d,'n':%d}}", n%30, n), Upsert: true}
	case 2:
		w = Write{Filter: parse("{'_id':%d}", 5*n), Delete: true}
	default:
		id := int(c.lastID.Add(1))
		result, err := f.Insert(ctx, users, []bson.Raw{parse("{'_id':%d,'n':%d,'tags':[1,%d]}", id, n, n)}, WriteOptions{})
		if result.Inserted == 1 {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.kept = append(c.kept, id)
		}
		return err
	}
	_, err := f.Write(ctx, users, w)
	return err
}

// await returns after some more writes, with the inserts that were acknowledged by then.
func (c *churn) await(writes int) []int {
	for goal := c.writes.Load() + int64(writes); c.writes.Load() < goal; {
		time.Sleep(100 * time.Microsecond)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.kept)
}

// check compares the indexes with a rebuild, and reports whether background work was under way.
func (c *churn) check(f *fixture, kept []int) (interrupted bool) {
	f.verify()
	found := ids(f.find(Query{Filter: parse("{'_id':{'$gt':%d}}", 1<<20)}))
	for _, id := range kept {
		if _, ok := slices.BinarySearch(found, id); !ok {
			c.t.Fatalf("the acknowledged document %d is lost", id)
		}
	}
	described := f.describe()
	return described.Migration.Running || described.Indexes[3].State == "building"
}

func (c *churn) finish(f *fixture) {
	f.settle()
	if c.check(f, nil) {
		c.t.Error("the background work has not ended")
	}
}

// VARVE_KILLS is the number of power cuts.
func TestIndexesEqualARebuildAfterPowerCuts(t *testing.T) {
	seed := seeds.Of(t)
	random, files := rand.New(rand.NewPCG(seed, 0)), fault.NewCrashableFS()
	open := func() (*fixture, *pebblekv.Store) {
		store, err := pebblekv.Open("/data", pebblekv.Options{FS: files, Reserve: -1, Fatal: func(err error) { t.Error(err) }})
		must(t, err)
		return fixtureOn(t, store, Options{}), store
	}
	f, store := open()
	c, interrupted, rounds := newChurn(f, t), 0, seeds.Count(t, "VARVE_KILLS", 4, 50)
	for round := range rounds {
		stop := c.start(f, round, seed)
		c.await(random.IntN(8) << random.IntN(5))
		kept := c.await(0)
		files = &fault.CrashableFS{MemFS: files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(3) * 45, RNG: random})}
		stop()
		must(t, store.Close())
		f, store = open()
		if c.kept = kept; c.check(f, kept) {
			interrupted++
		}
	}
	c.finish(f)
	must(t, store.Close())
	t.Logf("%d of %d cuts met a build or a migration; %d acknowledged inserts", interrupted, rounds, len(c.kept))
}

// shared is rows that several nodes write to, of which one leads.
type shared struct {
	kv.Store
	mu        sync.Mutex
	term      int // the node with this number leads
	observers []func(*kv.Batch) func()
}

type node struct {
	*shared
	number int
}

func (n node) Leads() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.term == n.number
}

func (node) Pace() func() { return func() {} }

func (n node) Fence() kv.Store { return n }

func (n node) Observe(observer func(*kv.Batch) func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.observers = append(n.observers, observer)
}

func (n node) Apply(b *kv.Batch, d kv.Durability) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.term != n.number {
		return kv.ErrNotLeader
	}
	done := make([]func(), len(n.observers))
	for i, observer := range n.observers {
		done[i] = observer(b)
	}
	err := n.Store.Apply(b, d)
	for _, one := range done {
		one()
	}
	return err
}

func TestIndexesEqualARebuildAfterChangesOfLeader(t *testing.T) {
	seed, rows := seeds.Of(t), &shared{Store: memkv.New(memkv.Options{})}
	random, f := rand.New(rand.NewPCG(seed, 0)), fixtureOn(t, node{rows, 0}, Options{})
	c := newChurn(f, t)
	for round := range seeds.Count(t, "VARVE_KILLS", 3, 50) {
		stop := c.start(f, round, seed)
		c.await(random.IntN(8) << random.IntN(5))
		rows.mu.Lock()
		rows.term++
		rows.mu.Unlock()
		f = fixtureOn(t, node{rows, round + 1}, Options{})
		f.step(t.Context(), users) // while the old leader still tries
		stop()
		c.check(f, c.await(0))
	}
	c.finish(f)
}
