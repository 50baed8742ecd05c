//go:build e2e && linux

package outgrow

import (
	"bufio"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/index"
)

const day = int64(24 * time.Hour / time.Millisecond)

// history is noise that takes about eight bytes a sample.
type history []track

// track is a series with a sample at each step from start until before end.
type track struct {
	labels           labels.Labels
	start, end, step int64
}

// tracks returns series from so many days before today's start to so many. The step divides a day.
func tracks(metric string, count int, from, to int64, step time.Duration) (h history) {
	today := time.Now().UnixMilli() / day * day
	for i := range count {
		ls := labels.FromStrings("__name__", metric, "ns", fmt.Sprint("n", i%5), "pod", fmt.Sprint("p", i))
		h = append(h, track{ls, today - from*day, today - to*day, step.Milliseconds()})
	}
	return h
}

func (h history) span() (start, end int64) {
	start = math.MaxInt64
	for _, s := range h {
		start, end = min(start, s.start), max(end, s.end)
	}
	return start, end
}

func (h history) samples(start, end int64) (n int64) {
	for _, s := range h {
		n += max(min(end, s.end)-max(start, s.start), 0) / s.step
	}
	return n
}

func noise(random *rand.Rand) float64 {
	const mantissaAndSign, exponents = 1<<52 - 1 | 1<<63, 512
	return math.Float64frombits(random.Uint64()&mantissaAndSign | (1023-exponents/2+random.Uint64N(exponents))<<52)
}

func must(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

// bySeries returns the arguments that import a file with one series after the other.
func (h history) bySeries(t *testing.T) []string {
	file, err := os.Create(filepath.Join(t.TempDir(), "history.jsonl"))
	must(t, err)
	defer file.Close()
	out, random := bufio.NewWriter(file), rand.New(rand.NewPCG(1, 1))
	for _, s := range h {
		var values, times []byte
		for at := s.start; at < s.end; at += s.step {
			values = strconv.AppendFloat(append(values, ','), noise(random), 'g', -1, 64)
			times = strconv.AppendInt(append(times, ','), at, 10)
		}
		metric, err := s.labels.MarshalJSON()
		must(t, err)
		fmt.Fprintf(out, `{"metric":%s,"values":[%s],"timestamps":[%s]}`+"\n", metric, values[1:], times[1:])
	}
	must(t, out.Flush())
	return []string{"jsonl", file.Name()}
}

// blocks returns the arguments that import a copy of a Thanos bucket, with a block for each two weeks.
func (h history) blocks(t *testing.T) []string {
	root := t.TempDir()
	slices.SortFunc(h, func(a, b track) int { return labels.Compare(a.labels, b.labels) })
	for start, last := h.span(); start < last; start += 14 * day {
		id, end := ulid.MustNew(uint64(start), nil).String(), min(start+14*day, last)
		h.writeBlock(t, filepath.Join(root, id), start, end)
		meta := fmt.Sprintf(`{"version":1,"ulid":%q,"minTime":%d,"maxTime":%d,"stats":{"numSeries":%d,"numSamples":%d},`+
			`"thanos":{"source":"compactor","labels":{}}}`, id, start, end, len(h), h.samples(start, end))
		must(t, os.WriteFile(filepath.Join(root, id, "meta.json"), []byte(meta), 0o600))
	}
	return []string{"prometheus-tsdb", root}
}

func (h history) writeBlock(t *testing.T, directory string, start, end int64) {
	const chunkSamples = 120
	data, err := chunks.NewWriter(filepath.Join(directory, "chunks"), chunks.WithSegmentSize(32<<20))
	must(t, err)
	names, err := index.NewWriter(t.Context(), filepath.Join(directory, "index"))
	must(t, err)
	symbols := map[string]bool{}
	for _, s := range h {
		s.labels.Range(func(l labels.Label) { symbols[l.Name], symbols[l.Value] = true, true })
	}
	for _, symbol := range slices.Sorted(maps.Keys(symbols)) {
		must(t, names.AddSymbol(symbol))
	}
	random := rand.New(rand.NewPCG(1, uint64(start)))
	for i, s := range h {
		var metas []chunks.Meta
		for at, last := max(start, s.start), min(end, s.end); at < last; {
			m := chunks.Meta{Chunk: chunkenc.NewXORChunk(), MinTime: at}
			to, err := m.Chunk.Appender()
			must(t, err)
			for ; at < min(last, m.MinTime+chunkSamples*s.step); at += s.step {
				to.Append(0, at, noise(random))
				m.MaxTime = at
			}
			metas = append(metas, m)
		}
		if len(metas) > 0 {
			must(t, data.WriteChunks(metas...))
			must(t, names.AddSeries(storage.SeriesRef(i), s.labels, metas...))
		}
	}
	must(t, data.Close())
	must(t, names.Close())
}
