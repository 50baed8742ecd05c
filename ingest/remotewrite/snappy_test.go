package remotewrite

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/snappy"

	"github.com/varve-db/varve/bench"
)

func fleetBlock(t testing.TB, f bench.Fleet) []byte {
	sources, err := bench.NewFleet(bench.FleetOptions{
		Fleet: f, Protocol: bench.RemoteWrite1, SamplesPerRequest: f.Series, Connections: 1, Start: 1700000000000, Interval: 1000,
	})
	if err != nil {
		t.Fatal(err)
	}
	body, _ := sources[0].Next(t.Context())
	return body.Bytes
}

// unpacksAsTheLibrary reports whether the fast path takes the block.
func unpacksAsTheLibrary(t *testing.T, block []byte) bool {
	size, err := snappy.DecodedLen(block)
	if err != nil || size > 1<<20 {
		return false
	}
	got := make([]byte, size)
	if !unpackUsual(got, block) {
		return false
	}
	if want, err := snappy.Decode(nil, block); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%x unpacks to other bytes; the library's error is %v", block, err)
	}
	return true
}

func TestUnpackEqualsTheLibrary(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, block := range [][]byte{
		fleetBlock(t, bench.Fleet{Hosts: bench.KubernetesNodes, Series: 6}),
		[]byte("\x08\x0cabcd\x0f\x04\x00\x00\x00"), // a distance in four bytes
		snappy.Encode(nil, bytes.Repeat([]byte("abc"), 100)),
		snappy.Encode(nil, lengthsRequest(t, r.Perm(20))),
	} {
		if !unpacksAsTheLibrary(t, block) {
			t.Errorf("%x is left to the library", block)
		}
		for at := range block {
			unpacksAsTheLibrary(t, block[:at])
			for bit := range 8 {
				changed := bytes.Clone(block)
				changed[at] ^= 1 << bit
				unpacksAsTheLibrary(t, changed)
			}
		}
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(fleetBlock(f, bench.Fleet{Series: 4}))
	f.Fuzz(func(t *testing.T, block []byte) { unpacksAsTheLibrary(t, block) })
}
