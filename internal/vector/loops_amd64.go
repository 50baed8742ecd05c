package vector

import "golang.org/x/sys/cpu"

var available = cpu.X86.HasAVX2 && cpu.X86.HasFMA

// The loops take n numbers, of what they write; n is a multiple of four above 0, and of
// eight for below and progression, of stepsBlock for steps. Integers were beyond 2^51 if large is not 0.

//go:noescape
func deltaOffset(dst *float64, u *uint64, n int, d *Deltas) (large uint64)

//go:noescape
func deltaZigzag(dst *float64, u *uint64, n int, d *Deltas) (large uint64)

//go:noescape
func deltaOrdered(dst *float64, u *uint64, n int, d *Deltas, zigzag bool)

//go:noescape
func foursOffset(x *int64, u *uint64, n int, sum int64) int64

//go:noescape
func foursZigzag(x *int64, u *uint64, n int, sum int64) int64

//go:noescape
func scaleFours(dst *float64, x *int64, n int, s *Scale) (large uint64)

//go:noescape
func addCompensated(sum, comp, row *float64, n int)

//go:noescape
func below(values *float64, n int, limit float64) int

//go:noescape
func every(dst, values *float64, n, stride int)

//go:noescape
func progression(dst *int64, n int, four *[4]int64, step int64)

//go:noescape
func equal(values *float64, n int, bits uint64) int

//go:noescape
func growth(factors *float64, times *int64, n int, e *Edges)

//go:noescape
func increases(dst, values, factors *float64, n int, w *Windows) int

//go:noescape
func steps(tokens *byte, n int, table *[16]byte) (last, sum int64)

//go:noescape
func seconds(dst *float64, times *int64, n int, origin int64)

//go:noescape
func products(sums *[4]float64, x, y *[4][]float64, n int)

// totals takes any even n above 0.
//
//go:noescape
func totals(t *Totals, windows *[4][]float64, n int)

// welford takes any n above 0.
//
//go:noescape
func welford(s *Spreads, values *float64, starts *[Lanes]int, n int)

// survey takes any n from five on.
//
//go:noescape
func survey(values *float64, n int) (outside, falls, fractions uint64)
