package vector

// Seconds sets dst to float64(t-origin)/1000 for each of times, which ascend.
func Seconds(dst []float64, times []int64, origin int64) int {
	const far = 1 << 51
	n := len(times) &^ 3
	if !available || n == 0 || uint64(times[0]-origin+far) >= 2*far || uint64(times[n-1]-origin+far) >= 2*far ||
		uint64(times[n-1]-times[0]) >= 2*far {
		return 0
	}
	seconds(&dst[:n][0], &times[0], n, origin)
	return n
}

// Products sets sums[i] to the compensated sum of the first n products x[i][k]*y[i][k], added in
// the order of k. n is a multiple of four. A sum is not finite if anything on its way was not.
// It does all of that or nothing.
func Products(sums *[4]float64, x, y *[4][]float64, n int) bool {
	if !available || n <= 0 || n%4 != 0 {
		return false
	}
	for i := range x {
		_ = x[i][n-1]
		_ = y[i][n-1]
	}
	products(sums, x, y, n)
	return true
}

// Available reports whether the functions of this package do anything.
func Available() bool { return available }

// Totals are the sums of four windows, and what rounding has taken from each.
type Totals struct{ Sum, Compensation [4]float64 }

// Sums sets t to the totals of equally many values at the beginning of each window, added in their order.
// A total is not finite if anything on its way was not.
func Sums(t *Totals, windows *[4][]float64) int {
	n := min(len(windows[0]), len(windows[1]), len(windows[2]), len(windows[3])) &^ 1
	if !available || n == 0 {
		*t = Totals{}
		return 0
	}
	totals(t, windows, n)
	return n
}

// Lanes is how many windows Welford takes. Each operation of a window waits for the one before it,
// and so many fill the waits.
const Lanes = 16

// Spreads are the means of windows and the sums of squared distances from them, each with its compensation.
type Spreads struct{ Mean, MeanC, Squares, SquaresC [Lanes]float64 }

// Welford sets s to the spreads of the n values from each of starts on, by Welford's method with
// compensated sums. A spread is not finite if anything on its way was not.
func Welford(s *Spreads, values []float64, starts *[Lanes]int, n int) int {
	if !available || n <= 0 {
		return 0
	}
	for _, start := range starts {
		_ = values[start:][n-1]
	}
	welford(s, &values[0], starts, n)
	return n
}
