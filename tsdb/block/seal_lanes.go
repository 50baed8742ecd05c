package block

import (
	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/series"
)

// SealWriter.Add has three parts that share no state: AddSamples, AddLabelSet and AddPostings. Each
// may have its own goroutine if the ingester allows that, and each must get all series in order.
// Any number of goroutines may run Encode ahead of AddSamples. The rows are the same as with Add.

// Encoded is the float columns of one series.
type Encoded struct {
	bytes  []byte
	bounds []int // in bytes, of each column and the end
	taken  int
}

// next returns the next column, or nil if there is none.
func (e *Encoded) next() []byte {
	if e == nil || e.taken+1 >= len(e.bounds) {
		return nil
	}
	e.taken++
	return e.bytes[e.bounds[e.taken-1]:e.bounds[e.taken]]
}

// NewEncoder returns an encoder for one goroutine that calls Encode.
func (w *SealWriter) NewEncoder() *column.Encoder { return w.encoder.Fork() }

// Encode sets dst to the columns into which AddSamples cuts c. It leaves out the buckets of classic
// histograms, whose bytes depend on their neighbours.
func (w *SealWriter) Encode(dst *Encoded, encoder *column.Encoder, ls series.Labels, c *chunks.Columns) {
	*dst = Encoded{bytes: dst.bytes[:0], bounds: append(dst.bounds[:0], 0)}
	if _, bucket := targetOf(ls); bucket {
		return
	}
	encoder.SetSlow(isSlow(c.Times))
	for from := 0; from < len(c.Times); {
		_, end := w.sliceAt(c.Times, from)
		to := min(end, from+column.SamplesMax)
		dst.bytes = encoder.AppendValues(dst.bytes, c.Values[from:to])
		dst.bounds = append(dst.bounds, len(dst.bytes))
		from = to
	}
}
