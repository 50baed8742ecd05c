package vector

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

const rounds = 5000

func sameBits(a, b []float64) bool {
	return slices.EqualFunc(a, b, func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) })
}

// floats returns random numbers of many sizes, a few of them special.
func floats(r *rand.Rand, n int) []float64 {
	special := []float64{0, math.Copysign(0, -1), math.NaN(), math.Inf(1), math.Inf(-1), 1, math.MaxFloat64}
	out := make([]float64, n)
	for i := range out {
		if out[i] = math.Ldexp(r.Float64()-0.5, r.IntN(80)-40); r.IntN(20) == 0 {
			out[i] = special[r.IntN(len(special))]
		}
	}
	return out
}

// residuals returns random numbers of up to so many bits.
func residuals(r *rand.Rand, n int) []uint64 {
	width := 1 + r.IntN(64)
	u := make([]uint64, n)
	for i := range u {
		u[i] = r.Uint64() >> (64 - width) >> r.IntN(3)
	}
	return u
}

func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

func TestFours(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range rounds {
		u := residuals(r, r.IntN(160))
		sum := r.Int64()
		for _, of := range []struct {
			fours func([]int64, []uint64, int64) (int, int64)
			value func(uint64) int64
		}{{FoursZigzag, unzigzag}, {FoursOffset, func(v uint64) int64 { return int64(v) }}} {
			x := make([]int64, r.IntN(len(u)/4+1))
			n, last := of.fours(x, u, sum)
			want := sum
			for k := range x[:n] {
				for _, v := range u[4*k:][:4] {
					want += of.value(v)
				}
				if x[k] != want {
					t.Fatalf("sum %d of %v is %d, want %d", k, u, x[k], want)
				}
			}
			if last != want {
				t.Fatalf("the last of %d sums of %v is %d, want %d", n, u, last, want)
			}
		}
	}
}

// scaled is what Scale promises.
func scaled(x int64, s Scale) float64 {
	f := float64(x)
	q := float64(f * s.Inverse)
	return math.FMA(math.FMA(-q, s.Power, f), s.Correction, q)
}

var scales = []Scale{{1, 1, 1}, {0.01, 100, 0.01}, {0.001, 1000, 0}}

func TestScaleFours(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	refused := 0
	for range rounds {
		x := make([]int64, r.IntN(40))
		large := false
		for k := range x {
			x[k] = r.Int64() >> (r.IntN(50) + 11)
			if r.IntN(3) > 0 {
				x[k] >>= 5
			}
			if r.IntN(2) == 0 {
				x[k] = -x[k]
			}
		}
		s := scales[r.IntN(len(scales))]
		dst := make([]float64, max(4*len(x)-r.IntN(4), 0))
		n := ScaleFours(dst, x, &s)
		for _, v := range x[:len(x)&^3] {
			large = large || v < -1<<51 || v >= 1<<51
		}
		if large {
			refused++
			if n != 0 {
				t.Fatalf("%d of %v are scaled", n, x)
			}
			continue
		}
		for k, v := range dst {
			want := 0.0
			if k%4 == 0 && k/4 < n {
				want = scaled(x[k/4], s)
			}
			if math.Float64bits(v) != math.Float64bits(want) {
				t.Fatalf("%v with %+v: number %d is %v, want %v", x, s, k, v, want)
			}
		}
	}
	if refused == 0 {
		t.Error("no integer was too large")
	}
}

func TestDeltas(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	for range rounds {
		u, dst := residuals(r, r.IntN(40)), make([]float64, 40)
		from := Deltas{Sum: r.Int64() >> (r.IntN(50) + 10), Base: r.Int64N(2000) - 1000, Scale: scales[r.IntN(len(scales))]}
		for _, of := range []struct {
			run   func(*Deltas, []float64, []uint64) int
			value func(uint64) int64
		}{
			{(*Deltas).Zigzag, unzigzag},
			{(*Deltas).Offset, func(v uint64) int64 { return from.Base + int64(v) }},
		} {
			d, sum := from, from.Sum
			n := of.run(&d, dst, u)
			for i, v := range u[:n] {
				if sum += of.value(v); math.Float64bits(dst[i]) != math.Float64bits(scaled(sum, d.Scale)) {
					t.Fatalf("number %d of %v is %v, want %v", i, u, dst[i], scaled(sum, d.Scale))
				}
			}
			if d.Sum != sum {
				t.Fatalf("the last of %d sums of %v is %d, want %d", n, u, d.Sum, sum)
			}
		}
	}
}

func TestRows(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 4))
	for range rounds {
		row := floats(r, r.IntN(40))

		sum, comp := floats(r, len(row)), floats(r, len(row))
		sums, comps := slices.Clone(sum), slices.Clone(comp)
		n := AddCompensated(sum, comp, row)
		for i, v := range row[:n] {
			old := sums[i]
			t := old + v
			part := t - old
			comps[i] += (old - (t - part)) + (v - part)
			sums[i] = t
		}
		// Which of two NaNs a sum is, is left open.
		same := func(a, b float64) bool { return a == b || a != a && b != b }
		if !slices.EqualFunc(sum, sums, same) || !slices.EqualFunc(comp, comps, same) {
			t.Fatalf("sums with %v: %v and %v, want %v and %v", row, sum, comp, sums, comps)
		}

		limit := math.Ldexp(1, r.IntN(60))
		first := slices.IndexFunc(row, func(v float64) bool { return !(math.Abs(v) < limit) })
		if first < 0 {
			first = len(row)
		}
		if n := Below(row, limit); n > first || available && n < first&^7 {
			t.Fatalf("%d of %v are below %v, want %d", n, row, limit, first)
		}

		bits := math.Float64bits(1)
		n, found := Equal(row, bits)
		for _, v := range row[:n] {
			if math.Float64bits(v) == bits {
				found--
			}
		}
		if found != 0 {
			t.Fatalf("%d too many of %v are 1", found, row)
		}

		stride := 1 + r.IntN(5)
		dst := make([]float64, len(row)/stride)
		if n := Every(dst, row, stride); n > 0 {
			want := make([]float64, len(dst))
			for i := range want[:n] {
				want[i] = row[i*stride]
			}
			if !sameBits(dst, want) {
				t.Fatalf("every %d of %v: %v, want %v", stride, row, dst, want)
			}
		}
	}
}

func TestProgression(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 9))
	for range rounds {
		dst, first, step := make([]int64, r.IntN(40)), int64(r.Uint64()), int64(r.Uint64())>>r.IntN(64)
		n := Progression(dst, first, step)
		want := make([]int64, len(dst))
		for i := range want[:n] {
			want[i] = first + int64(i)*step
		}
		if !slices.Equal(dst, want) || available && n < len(dst)&^7 {
			t.Fatalf("%d numbers from %d by %d: %v, want %v", n, first, step, dst, want)
		}
	}
}

func TestWindows(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 5))
	for range rounds {
		steps, apart, stride := r.IntN(40), 1+r.IntN(20), 1+r.IntN(5)
		times := make([]int64, steps*stride+apart+1)
		for i := range times {
			times[i] = 1_700_000_000_000 + int64(i)*15_000 + r.Int64N(900)
		}
		e := Edges{
			Opens: times[0] - r.Int64N(5000), Step: int64(stride) * 15_000, Range: int64(apart)*15_000 + 20_000,
			Apart: apart, Stride: stride, Seconds: 1 + float64(r.IntN(300)),
		}
		factors := make([]float64, steps)
		n := Growth(factors, times, &e)
		seconds := func(ms int64) float64 { return float64(ms) / 1000 }
		for i, got := range factors[:n] {
			first, last, opens := times[i*stride], times[i*stride+apart], e.Opens+int64(i)*e.Step
			interval := seconds(last - first)
			want := (interval + seconds(first-opens) + seconds(opens+e.Range-last)) / interval / e.Seconds
			if math.Float64bits(got) != math.Float64bits(want) {
				t.Fatalf("window %d of %+v grows by %v, want %v", i, e, got, want)
			}
		}

		values := floats(r, len(times))
		for i := range values {
			if r.IntN(3) > 0 {
				values[i] = 1000 + float64(i)
			}
		}
		w := Windows{Apart: apart, Stride: stride, High: float64(apart), Low: 1.2, Factor: 3}
		own := factors
		if r.IntN(2) == 0 {
			own = nil
		}
		dst := make([]float64, steps)
		n = Increases(dst, values, own, &w)
		plain := func(i int) bool { return values[i*stride]*w.High > (values[i*stride+apart]-values[i*stride])*w.Low }
		for i, got := range dst[:n] {
			factor := w.Factor
			if own != nil {
				factor = own[i]
			}
			if want := (values[i*stride+apart] - values[i*stride]) * factor; !plain(i) || got != want {
				t.Fatalf("increase %d of %v is %v, want %v", i, values, got, want)
			}
		}
		if available && n+4 <= steps && plain(n) && plain(n+1) && plain(n+2) && plain(n+3) {
			t.Fatalf("only %d of %d increases of %v", n, steps, values)
		}
	}
}

func TestSteps(t *testing.T) {
	r := rand.New(rand.NewPCG(6, 6))
	for range rounds {
		tokens, table := make([]byte, r.IntN(2000)), [16]byte{}
		for i := range table {
			table[i] = byte(r.IntN(16))
		}
		for i := range tokens {
			tokens[i] = byte(r.IntN(16))
		}
		n, last, sum := Steps(tokens, &table)
		if available && n < len(tokens)-stepsBlock {
			t.Fatalf("%d of %d steps", n, len(tokens))
		}
		for _, token := range slices.Backward(tokens[:n]) {
			sum -= last
			last -= int64(table[token])
		}
		if last != 0 || sum != 0 {
			t.Fatalf("%d steps of %v lead %d too far, with places that sum up to %d too much", n, table, last, sum)
		}
	}
}

func TestSurvey(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 1))
	odd := []float64{0, 0.5, 1e9 + 0.5, -1, math.Copysign(0, -1), 1 << 53, 1<<53 + 2, math.Inf(1), math.NaN(), math.SmallestNonzeroFloat64}
	for range rounds {
		values := make([]float64, r.IntN(24))
		rises, integers, inside := true, true, true
		for i := range values {
			if values[i] = float64(i / 2); r.IntN(len(values)) == 0 {
				values[i] = odd[r.IntN(len(odd))]
			}
			v := values[i]
			rises, integers = rises && (i == 0 || v >= values[i-1]), integers && v == math.Trunc(v)
			inside = inside && !math.Signbit(v) && v <= 1<<53
		}
		rising, whole, ok := Survey(values)
		if ok != (available && inside && len(values) >= 5) || ok && (rising != rises || whole != integers) {
			t.Fatalf("%v: rising %v, whole %v, ok %v", values, rising, whole, ok)
		}
	}
}

func TestSeconds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 11))
	for range rounds {
		origin, reach := r.Int64(), int64(1)<<r.IntN(54)
		times := make([]int64, r.IntN(40))
		for k := range times {
			times[k] = origin/2 + r.Int64N(2*reach) - reach
		}
		slices.Sort(times)
		got, want := make([]float64, len(times)), make([]float64, len(times))
		n := Seconds(got, times, origin/2)
		for k, at := range times[:n] {
			want[k] = float64(at-origin/2) / 1e3
		}
		if !sameBits(got, want) || available && reach < 1<<50 && n != len(times)&^3 {
			t.Fatalf("%d of %v from %d are %v, want %v", n, times, origin/2, got, want)
		}
	}
}

func TestOrdered(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 20))
	for round := range rounds {
		u, zigzag := residuals(r, r.IntN(40)), round%2 == 0
		d := Deltas{Sum: int64(r.Uint64()), Base: r.Int64N(2000) - 1000}
		got, want, sum := make([]float64, len(u)), make([]float64, len(u)), d.Sum
		n := d.Ordered(got, u, zigzag)
		for i, v := range u[:n] {
			if zigzag {
				sum += unzigzag(v)
			} else {
				sum += d.Base + int64(v)
			}
			want[i] = math.Float64frombits(uint64(sum) ^ uint64(sum>>63)>>1)
		}
		if tooFew := available && n != len(u)&^3; tooFew || !sameBits(got, want) || d.Sum != sum {
			t.Fatalf("%d of %v: got %v and %d, want %v and %d", n, u, got, d.Sum, want, sum)
		}
	}
}

func TestSums(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 21))
	for range rounds {
		var windows [4][]float64
		least := r.IntN(30)
		for lane := range windows {
			windows[lane] = floats(r, least+r.IntN(4))
		}
		var got Totals
		n := Sums(&got, &windows)
		if available && n < least-1 {
			t.Fatalf("added %d of %d values", n, least)
		}
		for lane, values := range windows {
			var sum, c float64
			for _, v := range values[:n] {
				next := sum + v
				part := next - sum
				c += (sum - (next - part)) + (v - part)
				sum = next
			}
			bothNaN := math.IsNaN(c) && math.IsNaN(got.Compensation[lane])
			if !bothNaN && !sameBits([]float64{got.Sum[lane], got.Compensation[lane]}, []float64{sum, c}) {
				t.Fatalf("lane %d of %v: got %v, want %v and %v", lane, windows, got, sum, c)
			}
		}
	}
}
