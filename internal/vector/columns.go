package vector

// Scale says what float an integer x stands for: q = x*Inverse, corrected by what
// q*Power leaves of x, times Correction. Operations are fused where math.FMA would be
// written.
type Scale struct{ Inverse, Power, Correction float64 }

// Deltas are the residuals of numbers that are sums: Sum is the one before, and Base is
// added to each residual, but to no zigzag number.
type Deltas struct {
	Sum, Base int64
	Scale     Scale
}

// Offset sets dst to the scaled sums of the residuals u, the last of which becomes Sum. It
// does nothing if one is beyond 2^51, but may have written to dst.
func (d *Deltas) Offset(dst []float64, u []uint64) int {
	n, sum := len(u)&^3, d.Sum
	if !available || n == 0 {
		return 0
	}
	if deltaOffset(&dst[:n][0], &u[0], n, d) != 0 {
		d.Sum, n = sum, 0
	}
	return n
}

// Zigzag is Offset for residuals that are zigzag numbers.
func (d *Deltas) Zigzag(dst []float64, u []uint64) int {
	n, sum := len(u)&^3, d.Sum
	if !available || n == 0 {
		return 0
	}
	if deltaZigzag(&dst[:n][0], &u[0], n, d) != 0 {
		d.Sum, n = sum, 0
	}
	return n
}

// Ordered is Offset or Zigzag for sums of any size that are the bits of floats, with all but the sign inverted in
// negative ones. It does not use Scale.
func (d *Deltas) Ordered(dst []float64, u []uint64, zigzag bool) int {
	n := len(u) &^ 3
	if !available || n == 0 {
		return 0
	}
	deltaOrdered(&dst[:n][0], &u[0], n, d, zigzag)
	return n
}

// FoursOffset sets x to the sums, from sum on, of four residuals each; last is the one
// behind the part that is done.
func FoursOffset(x []int64, u []uint64, sum int64) (n int, last int64) {
	if n = min(len(x), len(u)/4) &^ 3; !available || n == 0 {
		return 0, sum
	}
	return n, foursOffset(&x[0], &u[0], n, sum)
}

// FoursZigzag is FoursOffset for residuals that are zigzag numbers.
func FoursZigzag(x []int64, u []uint64, sum int64) (n int, last int64) {
	if n = min(len(x), len(u)/4) &^ 3; !available || n == 0 {
		return 0, sum
	}
	return n, foursZigzag(&x[0], &u[0], n, sum)
}

// ScaleFours sets every fourth of dst, from the first on, to what the integers x stand
// for. It does nothing if one is beyond 2^51, but may have written to dst.
func ScaleFours(dst []float64, x []int64, s *Scale) int {
	n := min(len(x), (len(dst)+3)/4) &^ 3
	if !available || n == 0 || scaleFours(&dst[0], &x[0], n, s) != 0 {
		return 0
	}
	return n
}
