package block

import "github.com/varve-db/varve/kv"

// Overhead spreads the rows that the series of a generation share over those series.
type Overhead struct {
	IndexPerSeries   float64 // bytes of labels and postings
	WindowsPerSeries float64 // bytes of downsampled windows
	TimesPerSample   float64 // bytes of the timestamp columns of a sealed generation
	Saved            float64 // share of the encoded samples that the store's compression saves
}

// Overhead measures the shared rows. It is zero if the Reader reads a snapshot.
func (r *Reader) Overhead() (Overhead, error) {
	store, ok := r.store.(kv.Store)
	if !ok || r.ordinals == 0 {
		return Overhead{}, nil
	}
	size := map[byte]float64{}
	for _, family := range []byte{familyHistograms, familyPostings, familyLabels, familyTimes, familyValues, familyWindows} {
		n, err := store.Disk().Usage(r.key(family), r.key(family+1))
		if err != nil {
			return Overhead{}, err
		}
		size[family] = float64(n)
	}
	o := Overhead{IndexPerSeries: (size[familyPostings] + size[familyLabels]) / float64(r.ordinals)}
	switch summary := r.generation.Flushes[0]; {
	case summary.Derived != nil:
		o.WindowsPerSeries = (size[familyWindows] + size[familyTimes] + size[familyHistograms]) / float64(r.ordinals)
	case r.Sealed() && size[familyTimes] > 0 && summary.Samples > 0:
		stored := size[familyTimes] + size[familyValues] + size[familyHistograms]
		o.TimesPerSample = size[familyTimes] / stored * float64(summary.ChunkBytes) / float64(summary.Samples)
		o.Saved = max(0, 1-stored/float64(summary.ChunkBytes))
	}
	return o, nil
}

// EntryBytes returns the encoded size of an entry's values.
func (c *SealedCursor) EntryBytes(e *SealedEntry) float64 {
	return c.scratch.enter(c.cells[e.cell]).EntryBytes(int(e.entry))
}
