package merge

import (
	"math"
	"slices"

	"github.com/varve-db/varve/chunks/window"
)

// dropCopies leaves one of the rows that several versions have. Both shards of a move show a partition from its
// adoption until a map lowers the hold.
func (r *windowReader) dropCopies() {
	for v := range r.versions {
		kept := *r.versions[v] // Cut builds new columns.
		for o, other := range r.versions {
			if o == v {
				continue
			}
			histograms := other.Histograms.Times()
			kept.Cut(func(rows *window.Windows, i int) bool {
				if rows != &kept {
					return hasCopy(histograms, rows, i, window.Times)
				}
				return hasCopy(other, rows, i, r.set.read.Part)
			})
		}
		r.versions[v] = &kept
	}
}

// hasCopy reports whether other has the samples of row i. The last millisecond of a partition's last window belongs to
// the next partition, so a shard with only one of the two has just that sample, or all but that.
func hasCopy(other, rows *window.Windows, i int, part window.Part) bool {
	end := rows.End[i]
	j, found := slices.BinarySearch(other.End, end)
	switch {
	case !found:
		return false
	case other.LastTime[j] == end && other.Count[j] > rows.Count[i]:
		return rows.FirstTime[i] == end ||
			rows.FirstTime[i] == other.FirstTime[j] && rows.LastTime[i] < end && rows.Count[i]+1 == other.Count[j]
	}
	return rowAt(rows, i, part) == rowAt(other, j, part)
}

// row has the columns of a window that were read. Floats are bits, so that NaN equals itself.
type row struct {
	first, last, stale int64
	count              float64
	values             [6]uint64
}

func rowAt(w *window.Windows, i int, part window.Part) row {
	r := row{first: w.FirstTime[i], last: w.LastTime[i], stale: w.Stale[i], count: w.Count[i]}
	columns := [][]float64{w.Sum, w.Min, w.Max, w.First, w.Last, w.Correction}
	switch part {
	case window.Sums:
		columns = columns[:1]
	case window.Extremes:
		columns = columns[1:3]
	case window.Ends:
		columns = columns[3:5]
	case window.Increases:
		columns = columns[3:]
	case window.Times:
		columns = nil
	}
	for n, column := range columns {
		r.values[n] = math.Float64bits(column[i])
	}
	return r
}
