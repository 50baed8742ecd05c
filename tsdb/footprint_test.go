package tsdb

import (
	"testing"
	"time"

	"github.com/varve-db/varve/kv/memkv"
)

func TestTheBacklogHasTheMissingWindows(t *testing.T) {
	f := emptyLateFixture(t, memkv.New(memkv.Options{}), 3)
	f.fill("m", time.Minute)
	f.must(f.db.Seal(t.Context()))
	before, err := f.db.Compactions().Footprint(0)
	f.must(nil, err)
	backlog, err := f.db.Compactions().Backlog()
	f.must(nil, err)

	f.must(f.db.Downsample(t.Context()))
	after, err := f.db.Compactions().Footprint(0)
	f.must(nil, err)
	if grown := after.Stored - before.Stored; backlog.Downsamplings != 3 || grown <= 0 || backlog.WindowBytes < grown {
		t.Errorf("the backlog was %+v, and the windows take %d bytes", backlog, grown)
	}
	if backlog, err = f.db.Compactions().Backlog(); err != nil || backlog != (Backlog{}) {
		t.Errorf("the backlog is %+v, %v", backlog, err)
	}
}

func TestAReaderHoldsTheBytesOfDroppedDays(t *testing.T) {
	f := newLateFixture(t, 4, 10*time.Minute)
	held := func() int64 {
		bytes, err := f.db.HeldBytes()
		f.must(nil, err)
		return bytes
	}
	reader, err := f.db.current.Acquire()
	f.must(nil, err)
	stored := diskBytes(f.store.Disk(), reader.All()...)
	before := held()
	f.must(nil, f.db.DropBefore(t.Context(), f.from+2*dayMillis))
	during := held()
	f.db.current.Release(reader)
	if after := held(); before != 0 || during < stored/3 || after != 0 {
		t.Errorf("of %d bytes, %d are held before the drop, %d after it, and %d without the reader", stored, before, during, after)
	}
}
