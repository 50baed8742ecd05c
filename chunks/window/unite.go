package window

import "slices"

// Unite adds made, the windows of the samples that a series has, to w, the stored windows
// of that series, which may know of samples that are gone. A sample that both know counts
// once. Apart says that w was made before any of these samples came.
func (w *Windows) Unite(made *Windows, apart bool) {
	w.Histograms = interleaved(w.Histograms, made.Histograms, func(a, b *HistogramWindow) HistogramWindow {
		if distinct(a.extent(), b.extent(), apart) {
			return joined(a, b)
		}
		return richer(a, b)
	})
	w.interleave(made, func(old *Windows, i, j int) {
		switch {
		case distinct(old.extent(i), made.extent(j), apart):
			w.appendRows(old, i, i+1)
			w.joinRow(w.Len()-1, made, j)
		case made.Count[j] >= old.Count[i]:
			w.appendRows(made, j, j+1)
		default:
			w.appendRows(old, i, i+1)
		}
	})
}

// Beyond returns the ends, ascending, of the windows of w that know of a sample which made
// lacks. The arguments are those of Unite.
func (w *Windows) Beyond(made *Windows, apart bool) []int64 {
	ends := w.beyond(nil, made, apart)
	if len(w.Histograms) == 0 {
		return ends
	}
	ends = w.Histograms.Times().beyond(ends, made.Histograms.Times(), apart)
	slices.Sort(ends)
	return slices.Compact(ends)
}

// beyond is Beyond for the rows alone.
func (w *Windows) beyond(ends []int64, made *Windows, apart bool) []int64 {
	for i, end := range w.End {
		j, found := slices.BinarySearch(made.End, end)
		if !found || w.Count[i] > made.Count[j] || distinct(w.extent(i), made.extent(j), apart) {
			ends = append(ends, end)
		}
	}
	return ends
}

// Touches reports whether row i may know of a sample or a stale marker in [mint, maxt].
func (w *Windows) Touches(i int, mint, maxt int64) bool {
	samples := w.Count[i] > 0 && w.FirstTime[i] <= maxt && w.LastTime[i] >= mint
	return samples || w.Stale[i] != 0 && w.Stale[i] >= mint && w.Stale[i] <= maxt
}

// Samples returns how many samples the windows know of.
func (w *Windows) Samples() (n float64) {
	for _, count := range w.Count {
		n += count
	}
	for i := range w.Histograms {
		n += w.Histograms[i].Count
	}
	return n
}

// extent is where the samples of a window lie, and how many they are.
type extent struct {
	first, last int64
	count       float64
}

func (w *Windows) extent(i int) extent { return extent{w.FirstTime[i], w.LastTime[i], w.Count[i]} }

func (r *HistogramWindow) extent() extent { return extent{r.FirstTime, r.LastTime, r.Count} }

// distinct reports whether two windows of the same end are of different samples. If they
// are not, the one of more samples includes the other.
func distinct(a, b extent, apart bool) bool {
	switch {
	case a.count == 0 || b.count == 0:
		return apart
	case a.last < b.first || b.last < a.first:
		return true
	}
	return apart && a.first != b.first && a.last != b.last // else a sample came twice
}
