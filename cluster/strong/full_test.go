package strong_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// filling is a store whose disk reserve is reached when the test says so.
type filling struct {
	*memkv.Store
	full atomic.Bool
}

func (s *filling) Disk() kv.Disk { return s }

func (s *filling) Room() kv.Room {
	if s.full.Load() {
		return kv.Reserved
	}
	return kv.Plenty
}

func (s *filling) Apply(b *kv.Batch, d kv.Durability) error {
	if s.full.Load() && !b.UsesReserve() && !b.Relieves() {
		return kv.ErrFull
	}
	return s.Store.Apply(b, d)
}

// TestFullDisk takes deletions, and refuses what takes space, while the disk is full.
func TestFullDisk(t *testing.T) { bubble.Test(t, testFullDisk) }

func testFullDisk(t *testing.T) {
	base := &filling{Store: memkv.New(memkv.Options{})}
	found(t, base)
	s := open(t, base, base)
	put := func(key string) error {
		var b kv.Batch
		b.Set([]byte(key), []byte("v"))
		return s.Apply(&b, kv.Sync)
	}
	if err := put("a"); err != nil {
		t.Fatal(err)
	}
	base.full.Store(true)
	time.Sleep(300 * time.Millisecond) // it is looked at ten times a second
	if err := put("b"); !errors.Is(err, kv.ErrFull) || errors.Is(err, kv.ErrUnconfirmed) {
		t.Errorf("set on a full disk: %v", err)
	}
	var b kv.Batch
	b.Delete([]byte("a"))
	if err := s.Apply(&b, kv.Sync); err != nil {
		t.Errorf("delete on a full disk: %v", err)
	}
	if _, err := s.Get([]byte("a")); !errors.Is(err, kv.ErrNotFound) {
		t.Errorf("after the deletion: %v", err)
	}
	base.full.Store(false)
	time.Sleep(300 * time.Millisecond)
	if err := put("b"); err != nil {
		t.Errorf("set when there is space again: %v", err)
	}
}
