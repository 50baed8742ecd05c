package digitzip

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"
)

// roundTrip compresses text in parts of a size, has the standard library read it, and returns the compressed size.
func roundTrip(t testing.TB, text []byte, part int) int {
	t.Helper()
	packed, s := Begin(nil)
	for rest := text; len(rest) > 0; rest = rest[min(part, len(rest)):] {
		packed = s.Append(packed, rest[:min(part, len(rest))])
	}
	packed = s.End(packed)
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err != nil || !bytes.Equal(got, text) {
		t.Fatalf("%d bytes in parts of %d came back as %d others: %v", len(text), part, len(got), err)
	}
	return len(packed)
}

// Inflaters refuse a code that leaves bit strings unused.
func TestCodesAreComplete(t *testing.T) {
	for _, codes := range [][]code{book.literals[:], book.distances[:distances]} {
		used := 0
		for _, c := range codes {
			used += 1 << (14 - c.size())
		}
		if used != 1<<14 {
			t.Errorf("%d codes use %d of %d bit strings", len(codes), used, 1<<14)
		}
	}
}

// TestAllLengthsAndDistances repeats noise, also from too far away and over the ends of pieces.
func TestAllLengthsAndDistances(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	roundTrip(t, nil, 1)
	for round := range 8 {
		var text []byte
		for len(text) < 5*pieceBytes {
			for range 1 + r.IntN(1<<r.IntN(12)) {
				text = append(text, byte(r.IntN(256)))
			}
			distance := min(len(text), []int{1 + r.IntN(1<<r.IntN(17)), distanceMax, distanceMax + 1}[max(r.IntN(20)-17, 0)])
			for range r.IntN(3 * lengthMax) {
				text = append(text, text[len(text)-distance])
			}
		}
		roundTrip(t, text, []int{len(text), 70_000, 1000, 7}[round%4])
	}
}

func TestPointsComeOutSmall(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	var text []byte
	for i := range 2000 {
		text = fmt.Appendf(text, `[%d,"%.3f"],`, 1_700_000_000+15*i, 100*r.Float64())
	}
	if size := roundTrip(t, text, len(text)); size > len(text)*35/100 {
		t.Errorf("%d bytes became %d", len(text), size)
	}
}

func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte(`[1700000000,"1.5"],[1700000015,"1.5"],[1700000030,"2"]`), uint16(30), uint8(20))
	f.Fuzz(func(t *testing.T, text []byte, part uint16, times uint8) {
		roundTrip(t, bytes.Repeat(text, int(times)), int(part)+1)
	})
}
