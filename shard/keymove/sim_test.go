package keymove

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/changes"
)

var long = seeds.Long()

// client writes to one keyspace or database, and knows what it has to hold.
type client interface {
	name() placement.Name
	// write returns once a random change, and then the counter, are acknowledged.
	write(random *rand.Rand, counter int64)
	// counter reads at any node.
	counter(n *node) (int64, error)
	// check compares all shards with what was written.
	check()
}

// A leader fails before and after each entry of a move in turn: that of the first shard, the source or the target.
// The long form tries all three at each step, and the short one leaves out steps.
func TestAFailureAtEachStep(t *testing.T) {
	seed, runs := seeds.Of(t), uint64(1)
	if long {
		runs = 100
	}
	for run := range runs {
		for _, kind := range []string{"whole", "split", "database"} {
			t.Run(fmt.Sprint(kind, run), func(t *testing.T) {
				withWorld(t, func(w *world) { w.failAtEachStep(kind, rand.New(rand.NewPCG(seed, run))) })
			})
		}
	}
}

func (w *world) failAtEachStep(kind string, random *rand.Rand) {
	var c client = newKeys(w, kind)
	places := []placement.Number{2, 3}
	switch kind {
	case "split":
		places = []placement.Number{placement.All, 2}
	case "database":
		c = newCollections(w)
	}
	var acknowledged atomic.Int64
	for range 30 {
		c.write(random, acknowledged.Add(1))
	}
	w.want(c.name(), places[1])
	w.awaitRest()
	moves, aborted := 0, 0
	for fatal, reached := 1, true; reached && !w.t.Failed(); fatal++ {
		victims := []placement.Number{1, 2, 3}
		if !long {
			victims = victims[random.IntN(3):][:1]
		}
		if testing.Short() {
			fatal += random.IntN(4)
		}
		for _, victim := range victims {
			steps, unaware, before := 0, random.IntN(2) == 0, w.current().Attempts
			stop := w.load(c, &acknowledged, random.Uint64())
			w.want(c.name(), places[moves%2])
			w.mu.Lock()
			w.atStep = func() (placement.Number, bool) {
				if steps++; steps != fatal {
					return 0, false
				}
				return victim, unaware
			}
			w.mu.Unlock()
			w.awaitRest()
			stop()
			w.mu.Lock()
			reached = steps >= fatal && (kind != "split" || fatal < 40) // Its second move has the steps of the first.
			w.atStep = nil
			w.mu.Unlock()
			c.check()
			if moves++; w.current().Attempts > before+1 {
				aborted++
			}
		}
	}
	if w.t.Logf("%d moves, %d with more than one attempt", moves, aborted); moves < 10 || aborted < 2 {
		w.t.Error("the failures miss the moves")
	}
}

// load writes, and reads at all shards like nodes with any map. No read may be older than a write before it.
func (w *world) load(c client, acknowledged *atomic.Int64, seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(w.ctx)
	var all sync.WaitGroup
	all.Go(func() {
		random := rand.New(rand.NewPCG(seed, 0))
		for sleep.For(ctx, time.Duration(random.IntN(3000))*time.Microsecond) {
			c.write(random, acknowledged.Load()+1)
			acknowledged.Add(1)
		}
	})
	for _, s := range w.shards[1:] {
		all.Go(func() {
			for sleep.For(ctx, 8*latency) {
				least := acknowledged.Load()
				if got, err := c.counter(s.nodes[least%2]); err == nil && got < least {
					w.t.Errorf("shard %d returns %d after %d was acknowledged", s.number, got, least)
				}
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// insist repeats a write at the key's shard until it is acknowledged. No lock may last ten seconds.
func (w *world) insist(name placement.Name, key string, write func(*node) error) {
	for until := time.Now().Add(10 * time.Second); ; time.Sleep(4 * latency) {
		err := write(w.shards[w.current().OwnerOf(name, []byte(key))].lead())
		if err == nil {
			return
		}
		if time.Now().After(until) {
			w.t.Errorf("a write of %s fails for ten seconds: %v", key, err)
			return
		}
	}
}

// keys is a keyspace with small, expiring, chunked and external values.
type keys struct {
	*world
	space   record.Keyspace
	values  map[string]stored
	watched bool
	seen    uint64 // the watcher's position
	last    string // the counter that it has seen
}

type stored struct {
	value, tag string
	expires    bool
	chunks     int // -1: an object
}

func newKeys(w *world, name string) *keys {
	k := &keys{world: w, space: record.NewKeyspace([]byte(name)), values: map[string]stored{}, watched: name == "whole"}
	p, err := policy.Policy{Watch: k.watched}.Complete(name)
	w.must(err)
	for _, s := range w.shards[1:] {
		w.must(s.lead().records.CopyPolicy(w.ctx, k.space, &p))
	}
	k.seen = 1
	return k
}

func (k *keys) name() placement.Name { return k.space.Unit() }

func (k *keys) write(random *rand.Rand, counter int64) {
	key, one := fmt.Sprint("k", random.IntN(16)), stored{value: fmt.Sprint(counter), expires: random.IntN(3) == 0}
	switch random.IntN(6) {
	case 0:
		k.insist(k.name(), key, func(n *node) error {
			_, err := n.records.Write(context.Background(), &record.Operation{Action: record.Delete, Space: k.space, Key: []byte(key)})
			return err
		})
		delete(k.values, key)
	case 1:
		one.value = strings.Repeat(fmt.Sprintf("%8d", counter), 256)
		one.chunks = []int{2, -1}[random.IntN(2)]
		fallthrough
	default:
		k.put(key, one)
	}
	k.put("counter", stored{value: fmt.Sprint(counter)})
}

func (k *keys) put(key string, one stored) {
	k.insist(k.name(), key, func(n *node) error {
		o := &record.Operation{Action: record.Put, Space: k.space, Key: []byte(key), Value: []byte(one.value)}
		if one.expires {
			o.Lifetime = 24 * time.Hour
		}
		write := func() error {
			result, err := n.records.Write(context.Background(), o)
			one.tag = result.Tag
			return err
		}
		if one.chunks == 0 {
			return write()
		}
		v := blob.Value{Row: k.space.Row(o.Key), Body: strings.NewReader(one.value), Size: int64(len(one.value)), SizeMax: 1 << 30}
		if one.chunks < 0 {
			v.External = "s3://bucket"
		}
		upload, err := n.blobs.Upload(k.ctx, v)
		if err != nil {
			return err
		}
		return upload.Commit(k.ctx, func(head []byte, claim func(kv.Reader, *kv.Batch) error) error {
			o.Value, o.Reference, o.With = head, true, claim
			return write()
		})
	})
	k.values[key] = one
}

func (k *keys) counter(n *node) (int64, error) {
	r, err := n.records.Get(k.space, []byte("counter"))
	if err != nil || r == nil {
		return 0, err
	}
	return strconv.ParseInt(string(r.Payload), 10, 64)
}

func (k *keys) read(n *node, key string) (one stored, err error) {
	r, err := n.records.Get(k.space, []byte(key))
	if err != nil || r == nil {
		return one, err
	}
	one = stored{value: string(r.Payload), tag: r.Tag(), expires: r.Expires != 0}
	if !r.Reference {
		return one, nil
	}
	head, err := blob.ParseHead(r.Payload)
	if err != nil {
		return one, err
	}
	content, err := n.blobs.Open(head, 0, head.Size)
	if err != nil {
		return one, err
	}
	all, err := io.ReadAll(content)
	if one.value, one.chunks = string(all), len(all)>>10; head.Object != "" {
		one.chunks = -1
	}
	return one, errors.Join(err, content.Close())
}

func (k *keys) check() {
	for range 2 { // Uploads that have failed are retired, and then removed.
		time.Sleep(2 * latency)
		for _, s := range k.shards[1:] {
			k.must(s.lead().blobs.Collect(k.ctx))
		}
	}
	m := k.current()
	want, objects := map[string]int{}, 0
	for key, one := range k.values {
		n := m.OwnerOf(k.name(), []byte(key))
		if got, err := k.read(k.shards[n].lead(), key); err != nil || got != one {
			k.t.Errorf("%s at shard %d is %.60v, want %.60v: %v", key, n, got, one, err)
		}
		want[fmt.Sprint(n, string(k.space.Row(nil)))]++
		want[fmt.Sprint(n, "Bv")] += max(one.chunks, 0)
		want[fmt.Sprint(n, "Bo")] += min(one.chunks*one.chunks, 1)
		objects -= min(one.chunks, 0)
		if one.expires {
			want[fmt.Sprint(n, "expiry")]++
		}
	}
	for _, s := range k.shards[1:] {
		for _, prefix := range []string{string(k.space.Row(nil)), "Bv", "Bo"} {
			if got := s.count(prefix); got != want[fmt.Sprint(s.number, prefix)] {
				k.t.Errorf("shard %d has %d rows of %q, want %d", s.number, got, prefix, want[fmt.Sprint(s.number, prefix)])
			}
		}
		if got := s.count("K\x00"); got < want[fmt.Sprint(s.number, "expiry")] { // A failed leader may leave further ones.
			k.t.Errorf("shard %d has %d expiry rows, want %d", s.number, got, want[fmt.Sprint(s.number, "expiry")])
		}
		if m.SlotsOf(k.name(), s.number).Empty() && s.count("U") > 0 {
			k.t.Errorf("shard %d keeps a change log", s.number)
		}
	}
	if len(k.bucket.objects) != objects {
		k.t.Errorf("the bucket has %d objects, want %d", len(k.bucket.objects), objects)
	}
	if k.watched {
		k.watch(k.shards[m.OwnerOf(k.name(), nil)].lead())
	}
}

// watch resumes at the last position, and expects all changes since.
func (k *keys) watch(n *node) {
	head, err := n.records.Positions(k.ctx, k.space)
	for err == nil && k.seen < head.Last {
		var events []record.Event
		events, k.seen, err = n.records.Next(k.ctx, k.space, []byte("counter"), k.seen)
		for _, e := range events {
			before, _ := strconv.Atoi(k.last)
			if k.last = string(e.Value); k.last != fmt.Sprint(before) && k.last != fmt.Sprint(before+1) {
				err = fmt.Errorf("%w: %s follows %d", changes.ErrTooOld, k.last, before)
			}
		}
	}
	if err != nil || k.last != k.values["counter"].value {
		k.t.Errorf("the watcher has seen %s, want %s: %v", k.last, k.values["counter"].value, err)
	}
}

// collections is a database in which collections come, go and change their names.
type collections struct {
	*world
	values map[string]map[string]int64 // by collection and id
	token  string
	last   int64 // the counter that the stream has seen
}

func newCollections(w *world) *collections {
	c := &collections{world: w, values: map[string]map[string]int64{}}
	store := w.shards[1].lead().documents
	keys, _ := bson.Marshal(bson.M{"n": 1})
	_, err := store.CreateIndexes(w.ctx, "d.main", []document.Index{{Keys: keys}}, false)
	w.must(err)
	stream, err := store.Watch(w.ctx, "d.main", document.WatchOptions{})
	w.must(err)
	c.token = stream.Token()
	return c
}

func (*collections) name() placement.Name { return document.Unit("d") }

func idOf(text string) bson.RawValue {
	kind, data, _ := bson.MarshalValue(text)
	return bson.RawValue{Type: kind, Value: data}
}

func (c *collections) write(random *rand.Rand, counter int64) {
	name, id := []string{"d.main", "d.a", "d.b"}[random.IntN(3)], fmt.Sprint(random.IntN(4))
	// These have happened once the collection or the document is gone.
	until := func(gone func(*document.Store) error, change func(*document.Store) error) {
		c.insist(c.name(), "", func(n *node) error {
			if errors.Is(gone(n.documents), document.ErrNotFound) {
				return nil
			}
			return errors.Join(change(n.documents), errors.New("not confirmed"))
		})
	}
	absent := func(id string) func(*document.Store) error {
		return func(s *document.Store) error { _, err := s.Get(c.ctx, name, idOf(id)); return err }
	}
	switch roll := random.IntN(8); {
	case roll == 0 && name != "d.main" && c.values[name] != nil:
		until(absent("anchor"), func(s *document.Store) error { return s.Drop(c.ctx, name) })
		delete(c.values, name)
	case roll == 1 && name == "d.a" && c.values[name] != nil:
		until(absent("anchor"), func(s *document.Store) error { return s.Rename(c.ctx, name, "d.b", true) })
		c.values["d.b"] = c.values[name]
		delete(c.values, name)
	case roll == 2:
		until(absent(id), func(s *document.Store) error { return s.Remove(c.ctx, name, idOf(id), document.Condition{}) })
		delete(c.values[name], id)
	default:
		if c.values[name] == nil {
			c.put(name, "anchor", 0)
		}
		c.put(name, id, counter)
	}
	c.put("d.main", "counter", counter)
}

func (c *collections) put(name, id string, value int64) {
	body, _ := bson.Marshal(bson.M{"n": value})
	c.insist(c.name(), "", func(n *node) error {
		_, err := n.documents.Put(c.ctx, name, idOf(id), body, document.Condition{})
		return err
	})
	if c.values[name] == nil {
		c.values[name] = map[string]int64{}
	}
	c.values[name][id] = value
}

func (c *collections) read(n *node, name, id string) (int64, error) {
	d, err := n.documents.Get(c.ctx, name, idOf(id))
	if errors.Is(err, document.ErrNotFound) {
		return -1, nil
	}
	if err != nil {
		return 0, err
	}
	return d.Body.Lookup("n").Int64(), nil
}

func (c *collections) counter(n *node) (int64, error) { return c.read(n, "d.main", "counter") }

func (c *collections) check() {
	n := c.shards[c.current().OwnerOf(c.name(), nil)].lead()
	for name, documents := range c.values {
		for id, want := range documents {
			if got, err := c.read(n, name, id); err != nil || got != want {
				c.t.Errorf("%s has %d for %s, want %d: %v", name, got, id, want, err)
			}
		}
		v, err := n.documents.Verify(c.ctx, name)
		if err != nil || len(v.Problems) > 0 || v.Documents != int64(len(documents)) || name == "d.main" && v.Entries == 0 {
			c.t.Errorf("%s should have %d documents: %+v, %v", name, len(documents), v, err)
		}
	}
	for _, s := range c.shards[1:] {
		if got := s.count("Jn"); got != len(c.values) && s == n.shard || got != 0 && s != n.shard {
			c.t.Errorf("shard %d has %d collections", s.number, got)
		}
	}
	stream, err := n.documents.Watch(c.ctx, "d.main", document.WatchOptions{After: c.token})
	for more := true; err == nil && more; c.token = stream.Token() {
		var events []document.Event
		events, err = stream.Next(c.ctx, 1000, 0)
		more = len(events) > 0
		for _, e := range events {
			if e.Document == nil || e.Document.Lookup("_id").StringValue() != "counter" {
				continue
			}
			if c.last++; e.Document.Lookup("n").Int64() != c.last {
				err = fmt.Errorf("the event %v comes in place of %d", e.Document, c.last)
			}
		}
	}
	if err != nil || c.last != c.values["d.main"]["counter"] {
		c.t.Errorf("the stream has seen %d, want %d: %v", c.last, c.values["d.main"]["counter"], err)
	}
}
