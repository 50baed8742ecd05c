package pubsub

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/varve-db/varve/keys/api/redis"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// leaderTerm commits to one store until it is told how to fail.
type leaderTerm struct {
	store   kv.Store
	failure atomic.Pointer[func(context.Context) error]
}

func (l *leaderTerm) Room() error { return nil }

func (l *leaderTerm) Commit(ctx context.Context, batch *kv.Batch) error {
	if fail := l.failure.Load(); fail != nil {
		return (*fail)(ctx)
	}
	return l.store.Apply(batch, kv.NoSync)
}

// A request that the leader has accepted just before its handover goes to the next leader, but
// only if its message is surely not stored. Otherwise the topic could get the message twice.
func TestOnlyAMessageThatIsSurelyNotStoredIsRepeated(t *testing.T) {
	unknown := fmt.Errorf("%w: %w", kv.ErrUnconfirmed, kv.ErrNotLeader)
	for _, c := range []struct {
		name     string
		before   func(*persist.Set) // between the step and its wait
		commit   func(*persist.Set) error
		repeated bool
	}{
		{name: "the log refuses it", commit: func(*persist.Set) error { return kv.ErrNotLeader }, repeated: true},
		{name: "the term has ended", before: (*persist.Set).Stop, repeated: true},
		{name: "the keys are closed", before: func(s *persist.Set) { must(t, s.Close()) }, repeated: true},
		{name: "its fate is open", commit: func(*persist.Set) error { return unknown }},
		{name: "the term ends during the commit", commit: func(s *persist.Set) error {
			s.Stop()
			return kv.ErrClosed
		}},
	} {
		term := &leaderTerm{store: memkv.New(memkv.Options{})}
		set, err := persist.Open(term.store, persist.Options{Replicas: term})
		must(t, err)
		server := redis.New(set, redis.Options{})
		b := New(func(context.Context) (Engine, error) { return Engine{Server: server, Set: set}, nil }, Options{})
		publishBytes(t, b, 1)

		term.failure.Store(new(func(context.Context) error {
			if c.commit == nil {
				return unknown
			}
			return c.commit(set)
		}))
		result := b.run(t.Context(), func(_ Engine, db *redisdb.DB, stamp redisdb.Stamp) error {
			return db.Topic("t", stamp).Publish([]redisdb.Message{{Fields: [][]byte{[]byte("data"), []byte("x")}}})
		})
		must(t, result.err)
		server.Close()
		if c.before != nil {
			c.before(set)
		}
		err = result.wait()
		if errors.Is(err, kv.ErrNotLeader) != c.repeated || errors.Is(err, kv.ErrUnconfirmed) == c.repeated {
			t.Errorf("%s: got %v, and want it repeated: %v", c.name, err, c.repeated)
		}
		must(t, set.Close())
	}
}
