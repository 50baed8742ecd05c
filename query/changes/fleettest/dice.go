package fleettest

import (
	"math"
	"math/rand/v2"
)

// dice draws from the distributions that metrics have.
type dice struct{ *rand.Rand }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

func (d dice) between(low, high float64) float64 { return low + (high-low)*d.Float64() }

// minutes returns seconds.
func (d dice) minutes(low, high float64) int64 { return int64(60 * d.between(low, high)) }

// noise is a factor around 1.
func (d dice) noise(sigma float64) float64 { return max(0.05, 1+sigma*d.NormFloat64()) }

// drift returns noise that remembers about ten of its values.
func (d dice) drift(sigma float64) func() float64 {
	level := sigma * d.NormFloat64()
	return func() float64 {
		level = 0.9*level + 0.44*sigma*d.NormFloat64()
		return max(0.05, 1+level)
	}
}

func (d dice) poisson(mean float64) float64 {
	if mean > 10 {
		return max(0, math.Round(mean+math.Sqrt(mean)*d.NormFloat64()))
	}
	n := 0.0
	for sum := d.ExpFloat64(); sum < mean; sum += d.ExpFloat64() {
		n++
	}
	return n
}

// suffix is a part of a pod's name.
func (d dice) suffix(length int) string {
	text := make([]byte, length)
	for i := range text {
		text[i] = pick(d, []byte("bcdfghjklmnpqrstvwxz2456789")...)
	}
	return string(text)
}
