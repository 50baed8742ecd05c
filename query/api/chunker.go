package api

import (
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
)

// chunkFloatsMax is how many floats Prometheus puts into a chunk.
const chunkFloatsMax = 120

// chunker cuts a series into the chunks that storage.NewSeriesToChunkEncoder makes. By default it leaves out
// start timestamps, because not every client knows the encodings that have them.
type chunker struct {
	starts  bool // The chunks have start timestamps.
	samples chunkenc.Iterator
	kind    chunkenc.ValueType // of the sample at which samples stands; no chunk has it yet
	encoded []chunks.Meta      // that come before that sample
	times   []int64
	values  []float64
	// data has the bytes of the float chunks. The caller empties it when it has sent them.
	data []byte
}

// reset begins a series.
func (c *chunker) reset(s storage.Series) error {
	c.samples = s.Iterator(c.samples)
	c.kind = c.samples.Next()
	return c.samples.Err()
}

// more reports whether the series has another chunk.
func (c *chunker) more() bool { return c.kind != chunkenc.ValNone || len(c.encoded) > 0 }

// nextChunk returns that chunk.
func (c *chunker) nextChunk() (_ prompb.Chunk, err error) {
	if len(c.encoded) == 0 {
		if c.kind == chunkenc.ValFloat && !c.starts {
			return c.floatChunk(), c.samples.Err()
		}
		run := &storage.SeriesEntry{SampleIteratorFn: func(chunkenc.Iterator) chunkenc.Iterator {
			if c.starts {
				return &shortRun{Iterator: c.samples, kind: &c.kind}
			}
			return &histogramRun{Iterator: c.samples, kind: &c.kind}
		}}
		if c.encoded, err = storage.ExpandChunks(storage.NewSeriesToChunkEncoder(run).Iterator(nil)); err != nil {
			return prompb.Chunk{}, err
		}
	}
	m := c.encoded[0]
	c.encoded = c.encoded[1:]
	encoding := prompb.Chunk_Encoding(m.Chunk.Encoding())
	return prompb.Chunk{MinTimeMs: m.MinTime, MaxTimeMs: m.MaxTime, Type: encoding, Data: m.Chunk.Bytes()}, nil
}

func (c *chunker) floatChunk() prompb.Chunk {
	c.times = c.times[:0]
	c.values = c.values[:0]
	runs, _ := c.samples.(floatRuns)
	for c.kind == chunkenc.ValFloat && len(c.times) < chunkFloatsMax {
		t, v := c.samples.At()
		c.times = append(c.times, t)
		c.values = append(c.values, v)
		if runs != nil {
			times, values := runs.NextFloats(chunkFloatsMax - len(c.times))
			c.times = append(c.times, times...)
			c.values = append(c.values, values...)
		}
		c.kind = c.samples.Next()
	}
	from := len(c.data)
	c.data = appendXOR(c.data, c.times, c.values)
	return prompb.Chunk{MinTimeMs: c.times[0], MaxTimeMs: c.times[len(c.times)-1], Type: prompb.Chunk_XOR, Data: c.data[from:]}
}

// histogramRun gives the histograms from the one at which an iterator stands up to the next float.
type histogramRun struct {
	chunkenc.Iterator
	kind  *chunkenc.ValueType // of the iterator's sample
	begun bool
}

// Next implements chunkenc.Iterator.
func (r *histogramRun) Next() chunkenc.ValueType {
	if r.begun {
		*r.kind = r.Iterator.Next()
	}
	r.begun = true
	if *r.kind == chunkenc.ValFloat {
		return chunkenc.ValNone
	}
	return *r.kind
}

// AtST implements chunkenc.Iterator.
func (*histogramRun) AtST() int64 { return 0 }

// shortRun gives up to chunkFloatsMax samples of any kind, from the one at which an iterator stands.
type shortRun struct {
	chunkenc.Iterator
	kind  *chunkenc.ValueType // of the iterator's sample
	given int
}

// Next implements chunkenc.Iterator.
func (r *shortRun) Next() chunkenc.ValueType {
	if r.given > 0 {
		*r.kind = r.Iterator.Next()
	}
	if r.given == chunkFloatsMax {
		return chunkenc.ValNone
	}
	r.given++
	return *r.kind
}
