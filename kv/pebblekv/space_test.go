package pebblekv

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

func TestOnlyAMeasuredLackOfSpaceRefusesAWrite(t *testing.T) {
	const reserve, write = 16 << 20, 1000
	free := uint64(reserve + write)
	s := newSpace("data", Options{
		FS: vfs.NewMem(), Reserve: reserve, FreeBytes: func() (uint64, error) { return free, nil },
		Now: func() time.Time { return time.Unix(1, 0) },
	}.withDefaults())
	for range 3 {
		if err := s.check(write, reserve); err != nil {
			t.Fatalf("the earlier writes have taken no space: %v", err)
		}
	}
	free -= write
	if err := s.check(write, reserve); !errors.Is(err, kv.ErrFull) {
		t.Errorf("at the reserve: %v", err)
	}
}
