package decimal

import (
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"testing"
)

// checkValue compares v and its neighbours, and their negatives, with strconv.
func checkValue(t testing.TB, v float64) {
	t.Helper()
	for _, near := range []float64{v, math.Nextafter(v, math.Inf(1)), math.Nextafter(v, math.Inf(-1))} {
		for _, v := range []float64{near, -near} {
			format := byte('f')
			if abs := math.Abs(v); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
				format = 'e'
			}
			if got, want := string(Append([]byte("x"), v)), "x"+strconv.FormatFloat(v, format, -1, 64); got != want {
				t.Fatalf("bits %x are %s, want %s", math.Float64bits(v), got, want)
			}
			var b [Room]byte
			n := PutGeneral(&b, v)
			if want := strconv.FormatFloat(v, 'g', -1, 64); string(b[:n]) != want {
				t.Fatalf("bits %x are %s in the general format, want %s", math.Float64bits(v), b[:n], want)
			}
		}
	}
}

//test:unraced
func TestValuesAreThoseOfStrconv(t *testing.T) {
	for exponent := -30; exponent < 40; exponent++ {
		power := math.Pow(10, float64(exponent))
		for i := range 200 {
			checkValue(t, float64(i)*power)
			checkValue(t, float64(i)/power)
			checkValue(t, (float64(i)+0.5)*power)
		}
	}
	const seed = 7
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	for exponent := -80; exponent < 80; exponent++ {
		checkValue(t, math.Ldexp(1, exponent))
		for range 200 {
			checkValue(t, math.Ldexp(1+random.Float64(), exponent))
			checkValue(t, math.Ldexp(float64(random.Uint64N(1<<20)), exponent))
		}
	}
	for range 5_000 {
		for _, v := range []float64{
			math.Float64frombits(random.Uint64()),
			float64(random.Int64N(1e15)) / 1e3, float64(random.Int64N(1e15)) / 1e6, float64(random.Int64N(1e9)) / 1e4,
			float64(random.Int64()) / 7, math.Round(random.NormFloat64()*1e4) / 100, float64(random.Int64N(1e17)), random.Float64() * 1e-5,
			float64(random.IntN(1e6)) / 300, float64(random.Int64N(1e15)) / math.Pow(10, float64(random.IntN(22))),
			random.ExpFloat64() * 100,
		} {
			checkValue(t, v)
		}
	}
}

func FuzzValue(f *testing.F) {
	for _, v := range []float64{0, 1, 0.1, 1e-6, 123.456, 1e21, 2.0 / 3, 1 << 60, math.Inf(1), math.NaN()} {
		f.Add(math.Float64bits(v), int64(v*1000), uint8(3))
	}
	f.Fuzz(func(t *testing.T, bits uint64, n int64, places uint8) {
		checkValue(t, math.Float64frombits(bits))
		checkValue(t, float64(n)/math.Pow(10, float64(places%20)))
	})
}

func TestPowersOfTen(t *testing.T) {
	for i, power := range widePowers {
		exponent := i
		num, den := big.NewInt(1), big.NewInt(1)
		if ten := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(exponent, -exponent))), nil); exponent < 0 {
			den = ten
		} else {
			num = ten
		}
		num.Lsh(num, 256)
		// Rounded up to 128 bits.
		shift := new(big.Int).Div(num, den).BitLen() - 128
		den.Lsh(den, uint(shift))
		num.Add(num, new(big.Int).Sub(den, big.NewInt(1)))
		want := new(big.Int).Div(num, den)
		got := new(big.Int).SetUint64(power[0])
		got.Lsh(got, 64).Add(got, new(big.Int).SetUint64(power[1]))
		if got.Cmp(want) != 0 {
			t.Errorf("10^%d is %x, want %x", exponent, got, want)
		}
	}
}

func TestDigits(t *testing.T) {
	for n := uint64(1); n < math.MaxUint64/3; n = n*3 + n/7 {
		for _, n := range []uint64{n, n - 1, n / 1000 * 1000} {
			b := make([]byte, Room)
			if got, want := string(b[:PutDigits(b, n)]), strconv.FormatUint(n, 10); got != want {
				t.Fatalf("%d is %s", n, got)
			}
		}
	}
	for n := range uint32(20_000) {
		b := make([]byte, 8)
		PutEight(b, n*4999)
		if got, _ := strconv.Atoi(string(b)); got != int(n*4999) {
			t.Fatalf("%d is %s", n*4999, b)
		}
	}
}
