package tsdb

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/series"
)

// distinctSeries counts different series that come partition by partition, and within one each
// once. It keeps a hash of each, first in memory and then in a sorter. Two series are taken for one
// when their hashes of 64 bits are equal, which among ten million has a chance of 1 in 300,000.
//
// The zero value keeps no hashes, which is enough for one partition.
type distinctSeries struct {
	present uint64 // series of this partition
	least   uint64 // so many are known to differ

	hashes    []uint64
	hashesMax int
	sorter    *spill.Sorter
	spilled   bool
	failed    error // of the sorter
}

var distinctSeed = maphash.MakeSeed()

// newDistinctSeries returns a count for several partitions. The caller closes it.
func newDistinctSeries(budget spill.Budget, interrupted func() error) distinctSeries {
	half := budget.Part(2)
	return distinctSeries{hashesMax: half.AtMost(1<<30) / 8, sorter: half.NewSorter(interrupted)}
}

func (d *distinctSeries) add(ls series.Labels) {
	d.present++
	if d.sorter == nil {
		return
	}
	d.hashes = append(d.hashes, maphash.Bytes(distinctSeed, ls))
	if len(d.hashes) >= d.hashesMax {
		d.spill()
	}
}

// spill moves the hashes into the sorter. If that fails, it gives the disk space back at once.
func (d *distinctSeries) spill() {
	d.spilled = true
	var key [8]byte
	for _, hash := range d.hashes {
		binary.BigEndian.PutUint64(key[:], hash)
		if err := d.sorter.Add(key[:], nil); err != nil {
			d.failed = err
			d.close()
			break
		}
	}
	d.hashes = d.hashes[:0]
}

// endPartition returns how many series there were up to now. Once hashes were spilled, there may be more.
func (d *distinctSeries) endPartition() uint64 {
	slices.Sort(d.hashes)
	d.hashes = slices.Compact(d.hashes)
	d.least = max(d.least, d.present, uint64(len(d.hashes)))
	d.present = 0
	return d.least
}

// total follows the end of the last partition. With an error, there may be more series than it returns.
func (d *distinctSeries) total() (uint64, error) {
	if d.spilled {
		d.spill()
	}
	if !d.spilled || d.failed != nil {
		return d.least, d.failed
	}
	var last []byte
	for n := uint64(0); ; {
		key, _, err := d.sorter.Next()
		if key == nil {
			return max(n, d.least), err
		}
		if !bytes.Equal(key, last) {
			n++
			last = append(last[:0], key...)
		}
	}
}

func (d *distinctSeries) close() {
	if d.sorter != nil {
		d.sorter.Close()
		d.sorter = nil
	}
}
