package remotewrite

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/series"
)

// runSample returns a Sample message, mostly of a form that a run has.
func runSample(r *rand.Rand) (b []byte) {
	if r.IntN(3) > 0 {
		b = binary.LittleEndian.AppendUint64(append(b, 0x09), r.Uint64())
	}
	b = binary.AppendUvarint(append(b, 0x10), r.Uint64N(1<<42))
	switch r.IntN(100) {
	case 0:
		b = append(b, 0x18, 1) // a start timestamp
	case 1, 2:
		b[r.IntN(len(b))] ^= 1 << r.IntN(8)
	}
	return b
}

// TestRunsEqualSingleSamples decodes the same samples again with an unknown field before each, which rules out runs.
func TestRunsEqualSingleSamples(t *testing.T) {
	versions := []struct {
		decode       func(*Decoder, *series.Batch, []byte, series.LabelRules) error
		head, labels string
		tag          byte
	}{
		{(*Decoder).V1, "", "\x0a\x0d\x0a\x08__name__\x12\x01m", 0x0a},
		{(*Decoder).V2, "\x22\x00\x22\x08__name__\x22\x01m", "\x0a\x02\x01\x02", 0x2a},
	}
	samples := 0
	for seed := range uint64(2000) {
		r, v := rand.New(rand.NewPCG(seed, 1)), versions[seed%2]
		quick, plain := []byte(v.head), []byte(v.head)
		for range 3 {
			together, apart := []byte(v.labels), []byte(v.labels)
			for range r.IntN(30) {
				s := runSample(r)
				together = protowire.AppendBytes(append(together, tagSampleV1), s)
				apart = protowire.AppendBytes(append(apart, 15<<3, 0, tagSampleV1), s)
			}
			quick, plain = protowire.AppendBytes(append(quick, v.tag), together), protowire.AppendBytes(append(plain, v.tag), apart)
		}
		var got, want series.Batch
		var a, b Decoder
		err, wantErr := v.decode(&a, &got, quick, series.LabelRules{}), v.decode(&b, &want, plain, series.LabelRules{})
		if (err == nil) != (wantErr == nil) || a.Allowance.Used() != b.Allowance.Used() {
			t.Fatalf("seed %d: %v and %d bytes, want %v and %d", seed, err, a.Allowance.Used(), wantErr, b.Allowance.Used())
		}
		sameTimes := slices.Equal(got.Timestamps, want.Timestamps) && slices.Equal(got.Starts, want.Starts)
		sameValues := slices.EqualFunc(got.Values, want.Values, func(x, y float64) bool { return math.Float64bits(x) == math.Float64bits(y) })
		if !sameTimes || !sameValues || !slices.Equal(got.Rows, want.Rows) {
			t.Fatalf("seed %d: %+v, want %+v", seed, got, want)
		}
		samples += len(got.Values)
	}
	if samples < 50_000 {
		t.Errorf("only %d samples were compared", samples)
	}
}
