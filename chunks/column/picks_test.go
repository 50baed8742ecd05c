package column

import (
	"math"
	"testing"
)

// TestAllDigits expects the facts of long columns with all digits from their summaries, so that sieves apply.
func TestAllDigits(t *testing.T) {
	r := newRand(1, 30)
	for _, c := range []struct {
		name        string
		first, rise float64
		planted     uint64
		want        Facts
	}{
		{"counter", 1.1e6, 100, 0, Facts{Plain: true, Rising: true}},
		{"counter that passes a power of two", 1.02e6, 100, 0, Facts{Plain: true, Rising: true}},
		{"gauge", 1e4, 0, 0, Facts{Plain: true}},
		{"negative", -1.1e6, -100, 0, Facts{Plain: true}},
		{"marker", 1.1e6, 100, staleBits, Facts{}},
		{"infinity", 1.1e6, 100, infBits, Facts{}},
		{"zero with a sign", 1.1e6, 100, negZeroBits, Facts{}},
	} {
		for range 10 {
			values, v := make([]float64, 400+r.IntN(600)), c.first
			for i := range values {
				v += c.rise + 5*r.NormFloat64()
				values[i] = v
			}
			if c.planted != 0 {
				values[r.IntN(len(values))] = math.Float64frombits(c.planted)
			}
			var reader CellReader
			entry := Entry{Times: Slice{Length: uint32(len(values))}, Values: values}
			if err := reader.Open(writeCell(t, NewCellWriter(NewEncoder(Balanced)), []Entry{entry}), Limits{}); err != nil {
				t.Fatal(err)
			}
			for range 10 {
				checkPart(t, &reader, 0, newPart(r, len(values)), values)
			}
			checkPart(t, &reader, 0, Part{Sieve: Sieve{Every: 300, First: 7, Second: 8, Plain: true}}, values)
			if reader.Facts() != c.want || reader.Sieved() != c.want.Plain {
				t.Fatalf("%s: %+v, sieved %v; want %+v", c.name, reader.Facts(), reader.Sieved(), c.want)
			}
		}
	}
}

// TestFewOfSteadyValues sieves columns that never or seldom change, as most of kube-state-metrics do.
func TestFewOfSteadyValues(t *testing.T) {
	r := newRand(3, 30)
	for name, valueAt := range map[string]func(i int) float64{
		"whole":    func(int) float64 { return 1 },
		"fraction": func(int) float64 { return 0.25 },
		"steps":    func(i int) float64 { return float64(i/250) / 10 },
	} {
		values := make([]float64, 1000)
		for i := range values {
			values[i] = valueAt(i)
		}
		var reader CellReader
		entry := Entry{Times: Slice{Length: uint32(len(values))}, Values: values}
		if err := reader.Open(writeCell(t, NewCellWriter(NewEncoder(Balanced)), []Entry{entry}), Limits{}); err != nil {
			t.Fatal(err)
		}
		for range 100 {
			checkPart(t, &reader, 0, newPart(r, len(values)), values)
		}
		checkPart(t, &reader, 0, Part{Sieve: Sieve{Every: 50, First: 0, Second: 49, Rising: true}}, values)
		if !reader.Sieved() || !reader.Facts().Rising {
			t.Errorf("%s: %+v, sieved %v", name, reader.Facts(), reader.Sieved())
		}
	}
}
