package tsdb

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
)

var _ measuredDisk = (*pebblekv.Store)(nil)

// nearlyFull has a reserve of 1000 bytes.
type nearlyFull struct {
	kv.NoDisk
	free int64
}

func (d nearlyFull) Needs(kv.Room) (free, needed int64) { return d.free, 1000 }

func TestAStageLeavesRoomForSamples(t *testing.T) {
	for free, full := range map[int64]bool{0: false, 1001: true, 1249: true, 1250: false} {
		if err := roomForStage(nearlyFull{free: free}); errors.Is(err, kv.ErrFull) != full {
			t.Errorf("with %d free bytes: %v", free, err)
		}
	}
}
