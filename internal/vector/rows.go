package vector

// AddCompensated adds row to sums, and what rounding takes from those to comp.
func AddCompensated(sum, comp, row []float64) int {
	n := len(row) &^ 3
	if !available || n == 0 {
		return 0
	}
	addCompensated(&sum[:n][0], &comp[:n][0], &row[0], n)
	return n
}

// Below returns how many values, at least, are nearer to 0 than limit before one is not.
func Below(values []float64, limit float64) int {
	n := len(values) &^ 7
	if !available || n == 0 {
		return 0
	}
	return below(&values[0], n, limit)
}

// Every sets dst to values that lie stride apart, from the first on.
func Every(dst, values []float64, stride int) int {
	n := len(dst) &^ 3
	if !available || n == 0 {
		return 0
	}
	_ = values[(n-1)*stride]
	every(&dst[0], &values[0], n, stride)
	return n
}

// Progression sets dst to numbers that lie step apart, from first on.
func Progression(dst []int64, first, step int64) int {
	n := len(dst) &^ 7
	if !available || n == 0 {
		return 0
	}
	four := [4]int64{first, first + step, first + 2*step, first + 3*step}
	progression(&dst[0], n, &four, 4*step)
	return n
}

// Equal counts the values with these bits.
func Equal(values []float64, bits uint64) (n, found int) {
	if n = len(values) &^ 3; !available || n == 0 {
		return 0, 0
	}
	return n, equal(&values[0], n, bits)
}

// Survey reports whether no value is below the one before, and whether all are integers.
// It looks at all values or at none: ok is false for fewer than five, and if one has a sign,
// is above 2^53 or is NaN.
func Survey(values []float64) (rising, whole, ok bool) {
	if !available || len(values) < 5 {
		return false, false, false
	}
	outside, falls, fractions := survey(&values[0], len(values))
	return falls == 0, fractions == 0, outside == 0
}
