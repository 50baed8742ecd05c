package transfer

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/index"
)

// minutes has a value for each minute from thanosStart on, by metric.
type minutes map[string][]float64

func (m minutes) add(name string, days int, v float64, next func(k int, v float64) float64) {
	for k := range days * 1440 {
		v = next(k, v)
		m[name] = append(m[name], v)
	}
}

type writtenAggregates struct{ aggregateChunk }

func (c writtenAggregates) Bytes() []byte             { return c.data }
func (writtenAggregates) Encoding() chunkenc.Encoding { return aggregateEncoding }

func downsampledChunk(t *testing.T, values []float64, from, width int64) chunks.Meta {
	parts := [5][]coarseSample{4: {{t: from, v: values[0]}}}
	end, last, counter := from-1, 0.0, 0.0
	for window := range slices.Chunk(values, int(width/minute)) {
		sum := 0.0
		for _, v := range window {
			if v < last {
				last = 0
			}
			sum, counter, last = sum+v, counter+(v-last), v
		}
		end += width
		for i, v := range []float64{float64(len(window)), sum, slices.Min(window), slices.Max(window), counter} {
			parts[i] = append(parts[i], coarseSample{t: end, v: v})
		}
	}
	parts[4] = append(parts[4], coarseSample{t: end, v: last})
	var data []byte
	for _, samples := range parts {
		c := chunkenc.NewXORChunk()
		to, err := c.Appender()
		noError(t, err)
		for _, s := range samples {
			to.Append(0, s.t, s.v)
		}
		data = slices.Concat(binary.AppendUvarint(data, uint64(len(c.Bytes()))), []byte{byte(c.Encoding())}, c.Bytes())
	}
	return chunks.Meta{MinTime: from + width - 1, MaxTime: end, Chunk: writtenAggregates{aggregateChunk{data: data}}}
}

// writeBlock writes a downsampled block of 14 days.
func (m minutes) writeBlock(t *testing.T, bucket string, width int64) {
	const windowsOfChunk = 140
	id, names := ulid.ULID{15: 1}.String(), slices.Sorted(maps.Keys(m))
	data, err := chunks.NewWriter(filepath.Join(bucket, id, "chunks"), chunks.WithSegmentSize(8<<20))
	noError(t, err)
	postings, err := index.NewWriter(t.Context(), filepath.Join(bucket, id, "index"))
	noError(t, err)
	for _, symbol := range append([]string{"__name__"}, names...) {
		noError(t, postings.AddSymbol(symbol))
	}
	for i, name := range names {
		var all []chunks.Meta
		for values := range slices.Chunk(m[name], int(windowsOfChunk*width/minute)) {
			all = append(all, downsampledChunk(t, values, thanosStart+int64(len(all))*windowsOfChunk*width, width))
		}
		noError(t, data.WriteChunks(all...))
		noError(t, postings.AddSeries(storage.SeriesRef(i), labels.FromStrings("__name__", name), all...))
	}
	noError(t, data.Close())
	noError(t, postings.Close())
	meta := fmt.Sprintf(`{"version":1,"ulid":%q,"minTime":%d,"maxTime":%d,"stats":{"numSeries":%d},"compaction":{"sources":[%[1]q]},
		"thanos":{"downsample":{"resolution":%[5]d}}}`, id, thanosStart, thanosStart+14*24*hour, len(m), width)
	noError(t, os.WriteFile(filepath.Join(bucket, id, "meta.json"), []byte(meta), 0o644))
}

// imported returns the samples by metric.
func (m minutes) imported(t *testing.T, width int64, counters string) (_ curves, report string) {
	bucket := t.TempDir()
	m.writeBlock(t, bucket, width)
	all, report := readCurves(t, bucket, Filter{}, BlockOptions{
		Downsampled: true, Counters: labels.MustNewMatcher(labels.MatchRegexp, "", counters),
	})
	byName := curves{}
	for name, values := range m {
		byName[name] = all[`{__name__="`+name+`"}`]
		if len(byName[name]) < len(values)/int(width/minute) {
			t.Fatalf("%s has only %d samples", name, len(byName[name]))
		}
	}
	return byName, report
}

// growingGauges returns gauges that resemble counters.
func growingGauges(random *rand.Rand) minutes {
	m := minutes{}
	growing := func(by, fall float64, falls func(k int) bool) func(int, float64) float64 {
		return func(k int, v float64) float64 {
			if falls(k) {
				return v - fall
			}
			return v + by
		}
	}
	m.add("pg_database_size_bytes", 14, 50e9, growing(35e3, 8192, func(k int) bool { return k%1440 == 182 }))
	m.add("volume_used_bytes", 14, 80e9, growing(2e5, 1e6, func(k int) bool { return k%1440 > 180 && k%1440 <= 183 }))
	m.add("weekly_used_bytes", 14, 80e9, growing(2e5, 1e6, func(k int) bool { return k%10080 > 180 && k%10080 <= 190 }))
	m.add("queue_count", 14, 0, func(int, float64) float64 { return float64(max(random.IntN(33)-29, 0)) })
	return m
}

func TestAGuessInventsNoValue(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	m := growingGauges(random)
	for i := range 120 {
		every, kept, step := 1<<random.IntN(12), []float64{0, 0.3, 0.9, 0.99999}[random.IntN(4)], math.Pow(10, float64(random.IntN(9)-3))
		m.add(fmt.Sprint("m", i, []string{"", "_count", "_sum", "_bucket"}[i%4]), 2, step*1e4, func(_ int, v float64) float64 {
			if random.IntN(every) == 0 {
				return v * kept
			}
			return v + step*float64(random.IntN(3))
		})
	}
	for _, width := range []int64{fiveMinutes, hour} {
		got, report := m.imported(t, width, "")
		for name, samples := range got {
			for _, s := range samples {
				window := m[name][(s.t-thanosStart)/width*width/minute:][:width/minute]
				if within := s.v >= slices.Min(window) && s.v <= slices.Max(window); !within {
					t.Errorf("%s is %v at %s, outside %v to %v", name, s.v, timeText(s.t), slices.Min(window), slices.Max(window))
					break
				}
			}
		}
		if mean := meanIn(got["queue_count"], 0, math.MaxInt64); math.Abs(mean-6.0/33) > 0.01 {
			t.Errorf("queue_count has the mean %v", mean)
		}
		wantLines(t, report, "--counter makes it exact", " weekly_used_bytes\n", " queue_count\n")
	}
}

func TestCountersKeepTheirIncrease(t *testing.T) {
	random, m := rand.New(rand.NewPCG(3, 4)), minutes{}
	for name := range strings.FieldsSeq("guessed guessed_count flagged requests_total rpc_count rpc_sum") {
		m.add(name, 14, 0, func(k int, v float64) float64 {
			crashesAgain := k%997 == 2 && !strings.HasPrefix(name, "guessed")
			if k%997 == 0 || crashesAgain {
				return float64(random.IntN(2))
			}
			return v + float64(2+random.IntN(9))
		})
	}
	for _, width := range []int64{fiveMinutes, hour} {
		got, _ := m.imported(t, width, "flagged")
		for name, values := range m {
			var raw []coarseSample
			for _, v := range values {
				raw = append(raw, coarseSample{v: v})
			}
			_, want := countedUntil(raw, 0)
			if _, total := countedUntil(got[name], math.MaxInt64); total != want {
				t.Errorf("%s in windows of %d ms counts %v, want %v", name, width, total, want)
			}
		}
	}
}
