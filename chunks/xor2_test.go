package chunks

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// randomXOR2 has Prometheus encode samples with one start, and with intervals and values of every class.
func randomXOR2(t testing.TB, r *rand.Rand) Chunk {
	c := chunkenc.NewXOR2Chunk()
	app, err := c.Appender()
	if err != nil {
		t.Fatal(err)
	}
	at, every, bits, seldom := r.Int64N(1<<42)-1<<40, int64(1000), r.Uint64(), 1+r.IntN(30)
	start := at - r.Int64N(1e6)
	for range 1 + r.IntN(120) {
		if r.IntN(seldom) == 0 {
			every = 1 + r.Int64N(1<<r.IntN(30))
		}
		if r.IntN(4) > 0 {
			bits ^= r.Uint64() >> r.IntN(64) << r.IntN(seldom)
		}
		at += every
		if r.IntN(2*seldom) == 0 {
			app.Append(start, at, math.Float64frombits(value.StaleNaN))
		} else {
			app.Append(start, at, math.Float64frombits(bits))
		}
	}
	return Chunk{Encoding: Encoding(chunkenc.EncXOR2), Count: c.NumSamples(), Data: c.Bytes()}
}

// decodesAsPrometheus reports whether c decodes into columns. If so, they must have the samples of Prometheus's iterator.
func decodesAsPrometheus(t *testing.T, c Chunk) bool {
	var got Columns
	if !c.IsPlainFloats() || got.Load([]Chunk{c}) != nil {
		return false
	}
	it, err := c.iterator(nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range c.Count {
		if it.Next() != chunkenc.ValFloat {
			t.Fatalf("%x: Prometheus refuses sample %d: %v", c.Data, i, it.Err())
		}
		if at, v := it.At(); at != got.Times[i] || bitsOf(v) != bitsOf(got.Values[i]) || it.AtST() != got.Starts[i] {
			t.Fatalf("%x: sample %d is %v at %d since %d, want %v at %d since %d", c.Data, i, got.Values[i], got.Times[i], got.Starts[i], v, at, it.AtST())
		}
	}
	return true
}

func TestXOR2DecodesAsPrometheus(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for round := range 3000 {
		c := randomXOR2(t, r)
		if round%2 == 0 { // The next chunk of a row must not matter.
			c.Data = append(c.Data, slices.Repeat([]byte{byte(round)}, xor2ReachBytes)...)[:len(c.Data)]
		}
		if !decodesAsPrometheus(t, c) {
			t.Fatalf("round %d: %x is refused", round, c.Data)
		}
		c.Data = c.Data[:r.IntN(len(c.Data)-1)]
		if decodesAsPrometheus(t, c) {
			t.Fatalf("round %d: %x is cut off, but decodes", round, c.Data)
		}
	}
}

func FuzzDecodeXOR2(f *testing.F) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 20 {
		f.Add(randomXOR2(f, r).Data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) >= 2 {
			decodesAsPrometheus(t, Chunk{Encoding: Encoding(chunkenc.EncXOR2), Count: int(data[1]), Data: slices.Clip(data)})
		}
	})
}
