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
