package hot

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
)

// bug is a planted way in which a store fails its cache.
type bug string

const (
	noBug         bug = ""
	endsEarly     bug = "a write ends before the store changes"
	beginsLate    bug = "a write begins after the store has changed"
	hidesRanges   bug = "a range deletion is not observed"
	hidesFailures bug = "a refused write counts as applied"
)

// slowStore takes a random virtual time for each step, and remembers all values of its rows.
type slowStore struct {
	kv.Store
	cache *Cache
	bug   bug

	mu      sync.Mutex
	random  *rand.Rand
	history map[string][]string // An empty value is an absent row.
	stale   int
}

func (s *slowStore) pick(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

// pause is mostly short, but at times as long as several requests of others.
func (s *slowStore) pause() { time.Sleep(time.Duration(1 + s.pick(1e7<<s.pick(7)))) }

func (s *slowStore) anyRow() []byte { return fmt.Append(nil, "K", s.pick(4)) }

func (s *slowStore) values(row []byte) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history[string(row)]
}

func (s *slowStore) Get(row []byte) ([]byte, error) {
	s.pause()
	defer s.pause()
	values := s.values(row)
	if last := values[len(values)-1]; last != "" {
		return []byte(last), nil
	}
	return nil, kv.ErrNotFound
}

func (s *slowStore) Apply(b *kv.Batch, _ kv.Durability) error {
	s.pause()
	defer s.pause()
	switch {
	case s.bug == endsEarly:
		s.cache.Observe(b)()
	case s.bug == beginsLate:
		defer func() { s.cache.Observe(b)() }()
	case s.bug == hidesRanges && b.Ops()[0].Kind == kv.OpDeleteRange:
	default:
		defer s.cache.Observe(b)()
	}
	s.pause()
	defer s.pause()
	outcome := []error{kv.ErrFull, kv.ErrUnconfirmed, nil, nil, nil}[s.pick(5)]
	if outcome != kv.ErrFull {
		s.change(b)
	}
	if s.bug == hidesFailures {
		return nil
	}
	return outcome
}

func (s *slowStore) change(b *kv.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for row, values := range s.history {
		value := values[len(values)-1]
		for _, op := range b.Ops() {
			if op.Kind != kv.OpDeleteRange && row == string(op.Key) {
				value = string(op.Value)
			} else if op.Kind == kv.OpDeleteRange && string(op.Key) <= row && row < string(op.Value) {
				value = ""
			}
		}
		s.history[row] = append(values, value)
	}
}

func (s *slowStore) anyBatch() *kv.Batch {
	var b kv.Batch
	for range 1 + s.pick(2) {
		switch s.pick(10) {
		case 0:
			b.DeleteRange([]byte("J"), s.anyRow())
		case 1:
			b.Delete(s.anyRow())
		default:
			b.Set(s.anyRow(), fmt.Append(nil, s.pick(1e9)))
		}
	}
	return &b
}

// read counts a value as stale unless the row had it at some moment of the call.
func (s *slowStore) read(row []byte, peek bool) {
	first := len(s.values(row)) - 1
	value, kept := s.cache.Peek(row)
	if !peek || !kept {
		value, _ = s.cache.Get(row)
	}
	if !slices.Contains(s.values(row)[first:], string(value)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stale++
	}
}

func (s *slowStore) step() {
	switch kind := s.pick(20); kind {
	case 0: // as on a follower, or in a move or a repair
		_ = s.Apply(s.anyBatch(), kv.Sync)
	case 1, 2:
		_ = s.cache.Apply(s, s.anyBatch(), kv.Sync)
	case 3:
		s.cache.Resize(int64(s.pick(10)) * stripes * readBytes)
	default:
		s.read(s.anyRow(), kind%2 == 0)
	}
	s.pause()
}

func staleReads(t *testing.T, seed int, planted bug) int {
	s := &slowStore{
		bug: planted, random: rand.New(rand.NewPCG(uint64(seed), 0)),
		history: map[string][]string{"K0": {""}, "K1": {""}, "K2": {""}, "K3": {""}},
	}
	bubble.Test(t, func(t *testing.T) {
		s.cache = NewCache(s, CacheOptions{Family: 'K', BytesMax: 1 << 20})
		var clients sync.WaitGroup
		for range 5 {
			clients.Go(func() {
				for range 1000 {
					s.step()
				}
			})
			time.Sleep(time.Millisecond) // Clients never run at the same instant, so the seed decides their order.
		}
		clients.Wait()
		s.cache.Resize(0)
		if stats := s.cache.Stats(); stats.Cached == 0 || stats.Shared == 0 || stats.Bytes != 0 {
			t.Errorf("seed %d: %+v", seed, stats)
		}
	})
	return s.stale
}

func TestTheCacheIsNeverStale(t *testing.T) {
	for seed := range seeds.Count(t, "VARVE_CACHE_SEEDS", 10, 1000) {
		if stale := staleReads(t, seed, noBug); stale > 0 {
			t.Errorf("seed %d: %d stale reads", seed, stale)
		}
	}
}

func TestPlantedBugsGiveStaleReads(t *testing.T) {
	for _, planted := range []bug{endsEarly, beginsLate, hidesRanges, hidesFailures} {
		if staleReads(t, 1, planted) == 0 {
			t.Errorf("not noticed: %s", planted)
		}
	}
}
