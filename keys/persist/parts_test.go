package persist

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/persist/journal"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/effect"
	"github.com/varve-db/varve/keys/redisdb/memorytest"
	"github.com/varve-db/varve/keys/redisdb/reply"
	"github.com/varve-db/varve/keys/redisdb/rows"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// choosyStore applies only the batches that admit accepts.
type choosyStore struct {
	kv.Store
	admit func(bytes int) bool
}

var errRefused = errors.New("the store refuses the batch")

func (s choosyStore) Apply(b *kv.Batch, d kv.Durability) error {
	bytes := 0
	for _, op := range b.Ops() {
		bytes += len(op.Key) + len(op.Value)
	}
	if !s.admit(bytes) {
		return errRefused
	}
	return s.Store.Apply(b, d)
}

func TestShortLogMayRewriteMoreThanABatchHolds(t *testing.T) {
	store := memkv.New(memkv.Options{})
	for _, command := range []string{"SETRANGE key%d 10000 x", "EXPIRE key%d 100000"} {
		s := openSet(t, store, Options{})
		for i := range 100 {
			do(t, s, 0, fmt.Sprintf(command, i))
		}
		before := digests(t, s)
		must(t, s.Close())
		s = openSet(t, choosyStore{store, func(bytes int) bool { return bytes < 100_000 }}, Options{SegmentBytes: 20_000})
		if !slices.Equal(digests(t, s), before) {
			t.Errorf("the keys differ after %s", command)
		}
		must(t, s.Close())
	}
}

// A checkpoint stops between two parts, and the next one has a longer log and larger segments.
func TestInterruptedCheckpointIsRepeated(t *testing.T) {
	store, generator := memkv.New(memkv.Options{}), memorytest.NewGenerator(seeds.Of(t), true)
	frozen, interrupted := Options{Now: frozenClock}, 0
	s := openSet(t, store, frozen)
	for round := range seeds.Count(t, "VARVE_INTERRUPTIONS", 60, 500) {
		generator.Refocus()
		for range 3 {
			s.Lock()
			if round%16 == 15 {
				s.DB(0).Flush()
			}
			for range 60 {
				call := redisdb.Call{Args: generator.Next(), Stamp: s.Stamp(), Reply: &reply.Writer{}}
				s.DB(0).Exec(redisdb.Lookup(call.Args[0]), &call)
			}
			must(t, s.Wait(s.Unlock()))
		}
		before, batches := storedDigests(t, s), 1+round%13
		must(t, s.Close())
		stopping := choosyStore{store, func(int) bool { batches--; return batches >= 0 }}
		if errors.Is(Checkpoint(t.Context(), stopping, Options{SegmentBytes: int64(20 << (round % 5))}), errRefused) {
			interrupted++
		}
		unsound := unsoundRows(t, store)
		if s = openSet(t, store, frozen); !slices.Equal(storedDigests(t, s), before) || len(unsound) > 0 {
			t.Fatalf("round %d: the keys differ, or rows are unsound: %q", round, unsound)
		}
	}
	if interrupted == 0 {
		t.Error("no checkpoint was interrupted")
	}
}

func frozenClock() time.Time { return time.UnixMilli(1_700_000_000_000) }

// storedDigests is digests without the keys that have expired.
func storedDigests(t *testing.T, s *Set) []uint64 {
	<-s.Loaded()
	s.Lock()
	s.DB(0).Tick(s.Stamp())
	s.Unlock()
	return digests(t, s)
}

// The interrupted checkpoints build, change and remove the index of expiry times.
func TestInterruptedCheckpointKeepsTheIndexExact(t *testing.T) {
	store, random := memkv.New(memkv.Options{}), rand.New(rand.NewPCG(seeds.Of(t), 0))
	for round := range seeds.Count(t, "VARVE_INTERRUPTIONS", 60, 500) {
		var w effect.Writer
		indexed := round%5 != 4
		if w.Append(effect.RemoveMeta, nil, 0, []byte(rows.IndexMeta), nil); indexed {
			w.Append(effect.SetMeta, nil, 0, []byte(rows.IndexMeta), nil)
		}
		if round%7 == 6 {
			w.Append(effect.Flush, nil, 0, nil, nil)
		}
		for range 20 {
			op := []effect.Op{effect.SetString, effect.SetString, effect.RemoveString}[random.IntN(3)]
			w.Append(op, fmt.Append(nil, random.IntN(40)), random.Int64N(4), nil, make([]byte, 5000*random.IntN(2)))
		}
		last, err := checkpointAll(t.Context(), store, Options{}.withDefaults())
		log := journal.NewWriter(storeTarget{store}, max(last.End, 1))
		must(t, errors.Join(err, log.Write(log.Append(appendSection(nil, location{id: firstDatabaseID}, w.Take()), 0))))
		batches := random.IntN(20)
		_ = Checkpoint(t.Context(), choosyStore{store, func(int) bool { batches--; return batches >= 0 }}, Options{SegmentBytes: 10})
		must(t, Checkpoint(t.Context(), store, Options{}))
		var heads, index []string
		source, damaged := rows.NewSource(store, rowPrefix(firstDatabaseID)), func(err error) { t.Error(err) }
		must(t, source.Walk(nil, damaged, func(_, key []byte, head rows.Head) bool {
			if head.Expires != 0 && indexed {
				heads = append(heads, fmt.Sprintf("%d %s", head.Expires, key))
			}
			return true
		}))
		must(t, source.Expiries(rows.Expiry{}, damaged, func(e rows.Expiry) bool {
			index = append(index, fmt.Sprintf("%d %s", e.Time, e.Key))
			return true
		}))
		if slices.Sort(heads); !slices.Equal(heads, index) {
			t.Fatalf("round %d: the heads have %q, the index has %q", round, heads, index)
		}
	}
}
