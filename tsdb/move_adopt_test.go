package tsdb

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
)

var (
	_ lendingDisk = (*pebblekv.Store)(nil)
	_ onceReader  = (*pebblekv.Store)(nil)
)

// nearlyFull has a reserve of 1000 bytes.
type nearlyFull struct {
	kv.NoDisk
	lendingDisk
	free int64 // negative if it is not known
}

func (d nearlyFull) Spare() (int64, bool) { return d.free - d.Reserve(), d.free >= 0 }

func (nearlyFull) Reserve() int64 { return 1000 }

func TestAStageLeavesRoomForSamples(t *testing.T) {
	for free, full := range map[int64]bool{-1: false, 0: true, 1001: true, 1249: true, 1250: false} {
		if err := roomForStage(nearlyFull{free: free}); errors.Is(err, kv.ErrFull) != full {
			t.Errorf("with %d free bytes: %v", free, err)
		}
	}
}
