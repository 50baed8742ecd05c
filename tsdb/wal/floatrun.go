package wal

import (
	"encoding/binary"
	"math"
	"slices"
)

const (
	// runSamplesMin is from how many samples of a row on appendRun pays.
	runSamplesMin = 4
	// runStepMax bounds the milliseconds between two samples of a run, so that all before the value fits eight bytes.
	runStepMax = 1 << 40
	// runSampleBytes is what appendRun may write for a sample.
	runSampleBytes = 16
	// runPiece is for how many samples appendRun reserves space at a time.
	runPiece = 512
	// usualSampleBytes is about what a sample takes in a record.
	usualSampleBytes = 8
)

// Grow gives dst the capacity that records of so many floats usually need.
func Grow(dst []byte, floats int) []byte { return slices.Grow(dst, usualSampleBytes*floats) }

// appendRun appends samples without a start that follow one of their series at the time last. It
// stops where the time does not rise or leaps, and returns how many samples it has taken.
func appendRun(dst []byte, last int64, times []int64, values []float64) (_ []byte, n int) {
	times = times[:min(len(times), runPiece)]
	values = values[:len(times)]
	at := len(dst)
	dst = slices.Grow(dst, runSampleBytes*len(times))
	dst = dst[:cap(dst)]
	for n < len(times) {
		step := times[n] - last
		if step <= 0 || step >= runStepMax {
			break
		}
		var head [8]byte // the header, 0 for the same reference, and the step
		headBytes := 2 + binary.PutVarint(head[2:], step)
		word := binary.LittleEndian.Uint64(head[:])
		for n < len(times) && times[n]-last == step {
			bits := math.Float64bits(values[n])
			class, raw, width := classify(bits)
			for ; n < len(times) && times[n]-last == step && math.Float64bits(values[n]) == bits; n++ {
				sample := (*[runSampleBytes]byte)(dst[at : at+runSampleBytes])
				binary.LittleEndian.PutUint64(sample[:], word|uint64(class)<<classShift)
				binary.LittleEndian.PutUint64(sample[headBytes:], raw)
				at += headBytes + width
				last += step
			}
		}
	}
	return dst[:at], n
}
