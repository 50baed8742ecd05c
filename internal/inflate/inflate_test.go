package inflate

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"testing"

	other "github.com/klauspost/compress/gzip"
)

// texts need all kinds of blocks, long codes, and copies of each distance.
func texts() [][]byte {
	r := rand.New(rand.NewPCG(1, 2))
	var page, noise, skewed, runs []byte
	for i := range 600 {
		if i%2 == 0 {
			page = fmt.Appendf(page, "# HELP node_%x_total Statistic %x of the kernel.\n# TYPE node_%[1]x_total counter\n", r.Uint32(), r.Uint32())
		}
		page = fmt.Appendf(page, "node_cpu_seconds_total{cpu=\"%d\",mode=\"idle\"} %g\n", i%8, float64(r.IntN(1<<r.IntN(30)))/100)
	}
	for range 70_000 {
		noise = append(noise, byte(r.Uint32()))
		skewed = append(skewed, byte(r.ExpFloat64()*2))
	}
	for n := 1; n < 300; n++ {
		runs = append(runs, bytes.Repeat(noise[n*40:][:n%40+1], n/4)...)
	}
	return [][]byte{page, nil, []byte("a"), []byte("up 1\nup 1\n"), noise, skewed, runs, make([]byte, 100_000), bytes.Repeat(noise[:32768], 2)}
}

func pack(t testing.TB, text []byte, level int) []byte {
	var packed bytes.Buffer
	z, err := gzip.NewWriterLevel(&packed, level)
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range [][]byte{text[:len(text)/9], text[len(text)/9:]} {
		if _, err := z.Write(part); err != nil || z.Flush() != nil {
			t.Fatal(err)
		}
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return packed.Bytes()
}

func TestSoundBodiesAreUnpacked(t *testing.T) {
	var memory []byte
	for i, text := range texts() {
		for _, level := range []int{gzip.HuffmanOnly, gzip.NoCompression, gzip.BestSpeed, gzip.DefaultCompression} {
			packed := pack(t, text, level)
			got, ok := Gzip(memory, packed, math.MaxInt)
			if !ok || !bytes.Equal(got, text) {
				t.Fatalf("text %d at level %d: %t, %d of %d bytes", i, level, ok, len(got), len(text))
			}
			memory = got
			if _, ok := Gzip(nil, packed, len(text)-1); ok {
				t.Errorf("text %d at level %d passed the limit", i, level)
			}
		}
	}
}

// agree fails if Gzip accepts a body of which a gzip.Reader says something else.
func agree(t *testing.T, packed []byte) {
	got, ok := Gzip(nil, packed, 1<<20)
	if !ok {
		return
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	if want, err := io.ReadAll(z); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%x gives %q, want %q, %v", packed, got, want, err)
	}
}

func TestDamagedBodiesAreDeclined(t *testing.T) {
	for _, level := range []int{gzip.NoCompression, gzip.DefaultCompression} {
		packed := pack(t, texts()[0][:900], level)
		agree(t, append(bytes.Clone(packed), packed...))
		for bit := range 8 * len(packed) {
			changed := bytes.Clone(packed)
			changed[bit/8] ^= 1 << (bit % 8)
			agree(t, changed)
			agree(t, append(changed[:bit/8], packed[len(packed)-trailerBytes:]...))
		}
	}
}

func FuzzGzip(f *testing.F) {
	for _, text := range texts() {
		f.Add(pack(f, text[:min(len(text), 600)], gzip.DefaultCompression))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		agree(t, data)
		var packed bytes.Buffer
		z := other.NewWriter(&packed)
		if _, err := z.Write(data); err != nil || z.Close() != nil {
			t.Fatal(err)
		}
		if got, ok := Gzip(nil, packed.Bytes(), math.MaxInt); !ok || !bytes.Equal(got, data) {
			t.Fatalf("%q comes back as %q, %t", data, got, ok)
		}
	})
}

func BenchmarkGzipAgainstAReader(b *testing.B) {
	text := texts()[0]
	packed, memory := pack(b, text, gzip.DefaultCompression), make([]byte, len(text)+slack)
	b.Run("whole", func(b *testing.B) {
		b.SetBytes(int64(len(text)))
		for b.Loop() {
			Gzip(memory, packed, math.MaxInt)
		}
	})
	b.Run("reader", func(b *testing.B) {
		b.SetBytes(int64(len(text)))
		var z other.Reader
		for b.Loop() {
			if err := z.Reset(bytes.NewReader(packed)); err != nil {
				b.Fatal(err)
			}
			if _, err := io.ReadFull(&z, memory[:len(text)]); err != nil {
				b.Fatal(err)
			}
		}
	})
}
