package api

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// FuzzXORChunk compares with Prometheus's encoder. Each 16 bytes of the input are a sample: the
// change of the distance in time, and the XOR with the value before.
func FuzzXORChunk(f *testing.F) {
	random := rand.New(rand.NewPCG(1, 2))
	for count := 1; count <= chunkFloatsMax; count++ {
		var seed []byte
		for range count {
			change := int64(random.IntN(3)-1)<<[]int{0, 13, 16, 19, 63}[random.IntN(5)] + int64(random.IntN(3)-1)
			seed = binary.LittleEndian.AppendUint64(seed, uint64(change))
			seed = binary.LittleEndian.AppendUint64(seed, random.Uint64()>>max(random.IntN(90)-10, 0)<<max(random.IntN(60)-20, 0))
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		want := chunkenc.NewXORChunk()
		to, err := want.Appender()
		if err != nil {
			t.Fatal(err)
		}
		var times []int64
		var values []float64
		var at, distance int64
		var bits uint64
		for ; len(input) >= 16 && len(times) < 300; input = input[16:] {
			distance += int64(binary.LittleEndian.Uint64(input))
			at += distance
			bits ^= binary.LittleEndian.Uint64(input[8:])
			times = append(times, at)
			values = append(values, math.Float64frombits(bits))
			to.Append(0, at, math.Float64frombits(bits))
			if got := appendXOR([]byte{0xff}, times, values)[1:]; !bytes.Equal(got, want.Bytes()) {
				t.Fatalf("%d samples:\n got %x\nwant %x", len(times), got, want.Bytes())
			}
		}
	})
}
