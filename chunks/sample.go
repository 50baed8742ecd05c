package chunks

import (
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// Sample is one sample of any kind, for the paths that are not hot.
type Sample struct {
	Time, Start int64  // milliseconds; Start is 0 when unknown
	Bits        uint64 // the float's bits, if Histogram is nil
	Histogram   []byte // a histogram record, or nil

	// Where a histogram was read: its counter reset hint holds only right
	// after the sample before it in the same chunk.
	chunk, index int
}

// FloatHistogram decodes a sample that is a histogram. The result owns its memory.
func (s Sample) FloatHistogram() (*histogram.FloatHistogram, error) {
	h, fh, err := DecodeHistogram(s.Histogram)
	if err != nil {
		return nil, err
	}
	if h != nil {
		fh = h.ToFloat(nil)
	}
	return fh, nil
}

// chunkSamplesMax bounds chunks in Prometheus's encodings.
const chunkSamplesMax = 120

// Encode appends to list the chunks that hold samples, which must be ascending
// in time. Floats without a start timestamp take the float encoding, the rest
// Prometheus's.
func Encode(list []Chunk, samples []Sample) ([]Chunk, error) {
	for len(samples) > 0 {
		kind := samples[0].encoding()
		n := 1
		for n < len(samples) && samples[n].encoding() == kind {
			n++
		}
		var err error
		if kind == EncFloat {
			list = append(list, encodeFloats(samples[:n]))
		} else if grown, ok := encodeCounters(list, kind, samples[:n]); ok {
			list = grown
		} else {
			list, err = encodePrometheus(list, chunkenc.Encoding(kind), samples[:n])
		}
		if err != nil {
			return list, err
		}
		samples = samples[n:]
	}
	return list, nil
}

// encoding returns the encoding that the sample needs.
func (s Sample) encoding() Encoding {
	switch {
	case s.Histogram == nil && s.Start == 0:
		return EncFloat
	case s.Histogram == nil:
		return Encoding(chunkenc.EncXOR2)
	case IsFloatHistogram(s.Histogram):
		return Encoding(chunkenc.ValFloatHistogram.ChunkEncoding(true, s.Start != 0))
	default:
		return Encoding(chunkenc.ValHistogram.ChunkEncoding(true, s.Start != 0))
	}
}

func encodeFloats(samples []Sample) Chunk {
	var state FloatState
	var data []byte
	for i, s := range samples {
		data = AppendFloat(data, &state, i == 0, s.Time, s.Bits)
	}
	return Chunk{Encoding: EncFloat, Count: len(samples), MinTime: samples[0].Time, MaxTime: samples[len(samples)-1].Time, Data: data}
}

// encodePrometheus cuts samples into chunks of one of Prometheus's encodings.
func encodePrometheus(list []Chunk, enc chunkenc.Encoding, samples []Sample) ([]Chunk, error) {
	var (
		chunk    chunkenc.Chunk
		app      chunkenc.Appender
		min, max int64
	)
	finish := func() {
		if chunk != nil {
			list = append(list, Chunk{Encoding: Encoding(enc), Count: chunk.NumSamples(), MinTime: min, MaxTime: max, Data: chunk.Bytes()})
		}
	}
	for _, s := range samples {
		var previous chunkenc.Appender
		if chunk == nil || chunk.NumSamples() >= chunkSamplesMax {
			finish()
			fresh, err := chunkenc.NewEmptyChunk(enc)
			if err != nil {
				return list, err
			}
			previous, chunk, min = app, fresh, s.Time
			if app, err = chunk.Appender(); err != nil {
				return list, err
			}
		}
		replaced, recoded, next, err := s.appendTo(app, previous)
		if err != nil {
			return list, err
		}
		if replaced != nil {
			if !recoded { // a counter reset or another layout: a chunk of its own
				finish()
				min = s.Time
			}
			chunk = replaced
		}
		app, max = next, s.Time
	}
	finish()
	return list, nil
}

// appendTo appends s to the chunk of app; see chunkenc.Appender.
func (s Sample) appendTo(app, previous chunkenc.Appender) (chunkenc.Chunk, bool, chunkenc.Appender, error) {
	if s.Histogram == nil {
		app.Append(s.Start, s.Time, floatOf(s.Bits))
		return nil, false, app, nil
	}
	h, fh, err := DecodeHistogram(s.Histogram)
	if err != nil {
		return nil, false, nil, err
	}
	if h != nil {
		return app.AppendHistogram(previous, s.Start, s.Time, h, false)
	}
	return app.AppendFloatHistogram(previous, s.Start, s.Time, fh, false)
}

// unknownReset returns a copy of h's hint rule: counters read out of context
// have an unknown reset.
func unknownReset(hint histogram.CounterResetHint) histogram.CounterResetHint {
	if hint == histogram.GaugeType {
		return hint
	}
	return histogram.UnknownCounterReset
}

// FloatSample returns the sample for a float without a start timestamp.
func FloatSample(time int64, value float64) Sample { return Sample{Time: time, Bits: bitsOf(value)} }
