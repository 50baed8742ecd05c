package block

import (
	"cmp"

	"github.com/varve-db/varve/kv"
)

// Overhead spreads the rows that the series of a generation share over those series.
type Overhead struct {
	IndexPerSeries   float64 // bytes of labels and postings
	WindowsPerSeries float64 // bytes of downsampled windows
	TimesPerSample   float64 // bytes of the timestamp columns of a sealed generation
	Saved            float64 // share of the encoded samples that the store's compression saves; below 0 if keys add more
}

// Overhead measures the shared rows. It is zero if the Reader reads a snapshot.
//
// The store counts a whole block for each kind of rows, however few they are. So the kinds only give
// the proportions in which they divide bytes, the disk space of the generation. 0 means that it is unknown.
func (r *Reader) Overhead(bytes uint64) (Overhead, error) {
	store, ok := r.store.(kv.Store)
	if !ok || r.ordinals == 0 {
		return Overhead{}, nil
	}
	size := map[byte]float64{}
	var sum float64
	for _, family := range []byte{familyChunks, familyHistograms, familyPostings, familyLabels, familyTimes, familyValues, familyWindows} {
		n, err := store.Disk().Usage(r.key(family), r.key(family+1))
		if err != nil {
			return Overhead{}, err
		}
		size[family] = float64(n)
		sum += float64(n)
	}
	if sum == 0 {
		return Overhead{}, nil
	}
	total := cmp.Or(float64(bytes), sum)
	index := total * (size[familyPostings] + size[familyLabels]) / sum
	o := Overhead{IndexPerSeries: index / float64(r.ordinals)}
	first := r.generation.Flushes[0]
	if first.Derived != nil {
		o.WindowsPerSeries = (total - index) / float64(r.ordinals)
		return o, nil
	}
	var encoded float64
	for _, f := range r.generation.Flushes {
		encoded += float64(f.ChunkBytes)
	}
	if encoded > 0 {
		o.Saved = 1 - (total-index)/encoded
	}
	if !r.Sealed() || size[familyTimes] == 0 || first.Samples == 0 {
		return o, nil
	}
	times := encoded * size[familyTimes] / (size[familyTimes] + size[familyValues] + size[familyHistograms])
	var err error
	if size[familyTimes] <= timesReadMax {
		times = 0
		err = kv.Walk(store, r.key(familyTimes), r.key(familyTimes+1), func([]byte, error) {}, func(_, value []byte) bool {
			times += float64(len(value))
			return true
		})
	}
	o.TimesPerSample = times / float64(first.Samples)
	return o, err
}

// timesReadMax is the size up to which timestamp columns are measured by reading them. Reads of samples report their damage.
const timesReadMax = 128 << 10

// EntryBytes returns the encoded size of an entry's values.
func (c *SealedCursor) EntryBytes(e *SealedEntry) float64 {
	return c.scratch.enter(c.cells[e.cell]).EntryBytes(int(e.entry))
}
