package record

import (
	"fmt"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// slowBatches is a store in which large batches take until the test lets them go, as if
// their fsync did.
type slowBatches struct {
	kv.Store
	begun, end chan struct{}
}

func (s slowBatches) Apply(b *kv.Batch, durability kv.Durability) error {
	if len(b.Ops()) > 100 {
		s.begun <- struct{}{}
		<-s.end
	}
	return s.Store.Apply(b, durability)
}

// TestBatchHoldsUpItsOwnKeys writes 300 single keys while a batch of 1,000 others waits
// for its fsync: none of them waits for it. A key of the batch does.
func TestBatchHoldsUpItsOwnKeys(t *testing.T) {
	store := slowBatches{memkv.New(memkv.Options{}), make(chan struct{}), make(chan struct{})}
	c := open(t, store)
	batch := NewBatch(1000)
	for i := range 1000 {
		if err := batch.Add(operation(Put, fmt.Sprintf("ks/batch%d", i), "1", 0, Condition{})); err != nil {
			t.Fatal(err)
		}
	}
	written := make(chan error)
	go func() {
		_, err := c.WriteBatch(c.ctx, batch)
		written <- err
	}()
	<-store.begun
	singles := make(chan error)
	go func() {
		for i := range 300 {
			o := operation(Put, fmt.Sprintf("ks/single%d", i), "2", 0, Condition{})
			_, err := c.Write(c.ctx, &o)
			singles <- err
		}
	}()
	for i := range 300 {
		select {
		case err := <-singles:
			if err != nil {
				t.Fatalf("single write %d: %v", i, err)
			}
		case <-time.After(2 * time.Minute):
			close(store.end)
			t.Fatalf("single write %d waits for the batch", i)
		}
	}
	own := make(chan Result)
	go func() {
		o := operation(Put, "ks/batch7", "2", 0, Condition{})
		did, _ := c.Write(c.ctx, &o)
		own <- did
	}()
	select {
	case <-own:
		t.Error("a key of the batch was written before the batch")
	case <-time.After(20 * time.Millisecond):
	}
	close(store.end)
	if err := <-written; err != nil {
		t.Errorf("batch: %v", err)
	}
	if did := <-own; !did.Existed {
		t.Errorf("the key of the batch: %+v", did)
	}
	c.locks.mu.Lock()
	defer c.locks.mu.Unlock()
	if n := len(c.locks.held); n != 0 {
		t.Errorf("%d locks are left", n)
	}
}
