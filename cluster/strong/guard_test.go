package strong

import (
	"errors"
	"strings"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/kvtest"
	"github.com/varve-db/varve/kv/memkv"
)

// spoiled is a store in which nothing can be read.
type spoiled struct{ kv.Store }

var errBlock = &kv.DamageError{Next: []byte("z"), Err: kv.ErrCorrupt}

func (spoiled) Get([]byte) ([]byte, error) { return nil, errBlock }

func (s spoiled) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := s.Store.Scan(lower, upper)
	return spoiledIterator{it}, err
}

func (spoiled) AppendImmutable(_, _, _ []byte) ([]byte, error) { return nil, errBlock }

func (s spoiled) Snapshot() kv.Snapshot { return s }

type spoiledIterator struct{ kv.Iterator }

func (spoiledIterator) Err() error { return errBlock }

func TestOnlyTheLastCopySkipsDamage(t *testing.T) {
	for _, alone := range []bool{false, true} {
		g := newGuard(spoiled{memkv.New(memkv.Options{})}, func() bool { return alone })
		for _, r := range []kv.Reader{g, g.Snapshot(), g.Lease(), g.Lease().Snapshot()} {
			skipped := false
			walked := kv.Walk(r, []byte("a"), []byte("b"), func([]byte, error) { skipped = true }, nil)
			_, got := r.Get([]byte("a"))
			if skipped != alone || errors.Is(walked, kv.ErrNotLeader) == alone || errors.Is(got, kv.ErrCorrupt) != alone {
				t.Errorf("alone: %t; %T skips: %t, %v, %v", alone, r, skipped, walked, got)
			}
			if snapshot, ok := r.(kv.Snapshot); ok {
				if _, err := snapshot.AppendImmutable(nil, []byte("a"), []byte("b")); errors.Is(err, kv.ErrCorrupt) != alone {
					t.Errorf("alone: %t; an uncached read returns %v", alone, err)
				}
			}
			if !strings.Contains(got.Error(), kv.ErrCorrupt.Error()) {
				t.Errorf("the error does not say why: %v", got)
			}
		}
	}
}

func TestGuardKeepsTheContract(t *testing.T) {
	kvtest.RunWrapper(t, func(_ *testing.T, base kv.Store) kv.Store { return newGuard(base, func() bool { return false }) })
}

func TestLeaseKeepsTheContract(t *testing.T) {
	kvtest.RunWrapper(t, func(_ *testing.T, base kv.Store) kv.Store {
		return newGuard(base, func() bool { return false }).Lease()
	})
}
