package log

import (
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// stallingStore calls stall before each write.
type stallingStore struct {
	kv.Store
	stall func()
}

func (s stallingStore) Apply(b *kv.Batch, d kv.Durability) error {
	s.stall()
	return s.Store.Apply(b, d)
}

func TestLagReportsAStalledWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var g *Group
		var during time.Duration
		var b kv.Batch
		store := memkv.New(memkv.Options{})
		host, err := Open(Options{ID: 1, Send: func(uint64, []byte) {}, Store: stallingStore{store, func() {
			time.Sleep(time.Minute)
			during = g.Lag().Writing
		}}})
		if err := errors.Join(err, Found(&b, 1, 0, Member{ID: 1}), store.Apply(&b, kv.Sync)); err != nil {
			t.Fatal(err)
		}
		if g, err = host.Group(1, idleMachine{}); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(host.Step(time.Now()), host.Close()); err != nil || during != time.Minute || g.Lag().Writing != 0 {
			t.Errorf("%v during the write, %v after it: %v", during, g.Lag().Writing, err)
		}
	})
}
