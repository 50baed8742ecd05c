package pebblekv

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// presence follows whether the keys that clients ask for exist.
//
// An iterator saves an absent key the block of the last level. But it costs a key that exists one more filter,
// and a block for each of its older versions. So Pebble's Get is cheaper while nearly all keys exist.
type presence struct {
	score atomic.Int32 // from 0 to presenceMax
}

const (
	// absentWeight is how many found keys make up for an absent one.
	absentWeight = 32
	// presenceMax lets at most four absent keys in a row go without the last level's filter.
	presenceMax = 8 * absentWeight
	// diskSampling is a prime, so that a periodic load is rarely sampled in step.
	diskSampling = 31
)

// likely reports whether the next key is likely to exist.
func (p *presence) likely() bool { return p.score.Load() > presenceMax/2 }

// note counts a read. Concurrent reads may overwrite each other's count, which only delays a change.
func (p *presence) note(found bool) {
	switch score := p.score.Load(); {
	case !found && score > 0:
		p.score.Store(max(score-absentWeight, 0))
	case found && score < presenceMax:
		p.score.Store(score + 1)
	}
}

// getLikely reads a row that is likely to exist. Get does not tell whether it has read the disk,
// so a sample of the reads takes an iterator, and stands for the others in that count.
func (s *Store) getLikely(r pebble.Reader, key []byte) ([]byte, error) {
	if s.gets.likely.Add(1)%diskSampling != 0 {
		return getUnfiltered(r, key)
	}
	value, diskBytes, err := seekRow(r, key, &pebble.IterOptions{UpperBound: []byte{key[0] + 1}})
	if diskBytes > 0 {
		s.gets.fromDisk.Add(diskSampling)
	}
	return value, err
}
