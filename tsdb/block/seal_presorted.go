package block

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
)

// presortedRowsMax bounds the rows of postings that Presorted reads, as in a flood of metric names.
const presortedRowsMax = 1 << 18

// Presorted returns series that each flush has numbered in the order of CompareSealed. A flush
// sorts by labels, which is the same for series that begin with their name and have no le. The
// result is empty if the postings cannot tell: a seal does not need them to be readable.
func (r *Reader) Presorted() *roaring.Bitmap {
	rows := 0
	apply := func(lower, upper []byte, change func(first, end uint64)) bool {
		err := kv.Each(r.store, lower, upper, func(_, row []byte) error {
			rows++
			if rows > presortedRowsMax {
				return errEnough
			}
			return eachRun(row, r.ordinals, func(first, end uint64) bool {
				change(first, end)
				return true
			})
		})
		return err == nil
	}
	names := keyspace.AppendString(r.key(familyPostings), series.MetricName)
	bounds := keyspace.AppendString(r.key(familyPostings), "le")
	named, others := roaring.New(), roaring.New()
	addOthers := func(first, end uint64) {
		for ordinal := first; ordinal < end; ordinal++ { // Most runs have one series, for which AddRange is slow.
			others.Add(uint32(ordinal))
		}
	}
	if !apply(names, keyspace.PrefixEnd(names), named.AddRange) ||
		!apply(r.key(familyPostings), names, addOthers) ||
		!apply(bounds, keyspace.PrefixEnd(bounds), addOthers) {
		return roaring.New()
	}
	named.AndNot(others)
	return named
}
