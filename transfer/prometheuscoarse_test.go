package transfer

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"io"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// testdata/thanos.zip.gz has two raw blocks of 13 hours with a sample a minute, and what the package downsample of
// Thanos 0.42.5 has made of them. The target restarts in the minutes 202, 600 and 1102, and crashing_total all the time.
const (
	thanosStart = 1767225600000
	fiveMinutes = 300_000
)

// thanosBucket returns those blocks, as a retention leaves them. Finest has a resolution for each half.
func thanosBucket(t *testing.T, finest ...int64) string {
	t.Helper()
	packed, err := os.ReadFile("testdata/thanos.zip.gz")
	noError(t, err)
	in, err := gzip.NewReader(bytes.NewReader(packed))
	noError(t, err)
	plain, err := io.ReadAll(in)
	noError(t, err)
	files, err := zip.NewReader(bytes.NewReader(plain), int64(len(plain)))
	noError(t, err)
	bucket := t.TempDir()
	noError(t, os.CopyFS(bucket, files))
	for folder, o := range originsIn(t, bucket) {
		if o.resolution < finest[(o.from-thanosStart)/(13*hour)] {
			noError(t, os.RemoveAll(folder))
		}
	}
	return bucket
}

func originsIn(t *testing.T, bucket string) map[string]origin {
	t.Helper()
	folders, err := filepath.Glob(filepath.Join(bucket, "0*"))
	noError(t, err)
	all := map[string]origin{}
	for _, folder := range folders {
		all[folder], err = readOrigin(folder)
		noError(t, err)
	}
	return all
}

func editMeta(t *testing.T, folder string, oldNew ...string) {
	t.Helper()
	path := filepath.Join(folder, "meta.json")
	text, err := os.ReadFile(path)
	noError(t, err)
	noError(t, os.WriteFile(path, []byte(strings.NewReplacer(oldNew...).Replace(string(text))), 0o644))
}

// curves is a sink that keeps each series' samples as they come. A histogram gives its count.
type curves map[string][]coarseSample

func (c curves) Batch(b *series.Batch) error {
	for i, row := range b.Rows {
		name := b.Labels(i).String()
		for j := row.Samples.Start; j < row.Samples.End; j++ {
			c[name] = append(c[name], coarseSample{t: b.Timestamps[j], v: b.Values[j]})
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			c[name] = append(c[name], coarseSample{t: h.Timestamp, v: h.Float.Count})
		}
	}
	return nil
}

func (c curves) Lost(l Loss) {
	if l.N > 0 {
		c["lost: "+l.Example] = nil
	}
}

func readCurves(t *testing.T, address string, f Filter, o BlockOptions) (_ curves, report string) {
	t.Helper()
	o.Scratch = t.TempDir()
	s, err := OpenPrometheus(t.Context(), address, f, o)
	noError(t, err)
	defer s.Close()
	parts, err := s.Parts(t.Context())
	noError(t, err)
	c := curves{}
	for _, p := range parts {
		noError(t, s.Read(t.Context(), p, c))
	}
	return c, strings.Join(slices.Concat(s.(Skipper).Skipped(), s.(Noter).Notes()), "\n") + "\n"
}

func wantLines(t *testing.T, report string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(report, line) {
			t.Errorf("%q is missing in:\n%s", line, report)
		}
	}
}

// countedUntil returns the last value up to a time, and that value with the resets before it, as PromQL counts them.
func countedUntil(samples []coarseSample, until int64) (last, total float64) {
	for _, s := range samples {
		if s.t > until {
			break
		}
		if s.v < last {
			total += last
		}
		last = s.v
	}
	return last, total + last
}

func meanIn(samples []coarseSample, from, to int64) float64 {
	var sum, n float64
	for _, s := range samples {
		if s.t >= from && s.t <= to {
			sum, n = sum+s.v, n+1
		}
	}
	return sum / n
}

// wantAsRaw compares the means of each hour, and the counters at its end.
func (c curves) wantAsRaw(t *testing.T, raw curves, width int64) {
	t.Helper()
	if len(c) != len(raw) {
		t.Fatalf("got %d series and losses, want %d", len(c), len(raw))
	}
	for name, samples := range c {
		for i := 1; i < len(samples); i++ {
			if samples[i].t <= samples[i-1].t {
				t.Fatalf("%s goes back at %d", name, samples[i].t)
			}
		}
		for end := int64(thanosStart + hour - 1); end < thanosStart+26*hour; end += hour {
			last, got := countedUntil(samples, end)
			rawLast, want := countedUntil(raw[name], end)
			tolerance := 1e-9
			switch strings.Split(name, `"`)[1] {
			case "temperature", "nodes_total", "waiting":
				got, want = meanIn(samples, end-hour+1, end), meanIn(raw[name], end-hour+1, end)
			case "native":
				tolerance = 2 * 4 * float64(width) / minute // two windows' increase, for three restarts
			case "requests_total", "pgfault":
				if last != rawLast {
					t.Errorf("%s is %v at %s, want %v", name, last, timeText(end), rawLast)
				}
			}
			if math.IsNaN(got) || math.Abs(got-want) > tolerance {
				t.Errorf("%s gives %v at %s, want %v", name, got, timeText(end), want)
				break
			}
		}
	}
}

func TestWindowsAgreeWithTheirRawSamples(t *testing.T) {
	raw, _ := readCurves(t, thanosBucket(t, 0, 0), Filter{}, BlockOptions{})
	names := map[int64]string{0: "raw samples", fiveMinutes: "5m windows", hour: "1h windows"}
	for _, finest := range [][]int64{{hour, hour}, {hour, fiveMinutes}, {fiveMinutes, fiveMinutes}, {fiveMinutes, 0}, {0, hour}} {
		t.Run(names[finest[0]]+", "+names[finest[1]], func(t *testing.T) {
			got, report := readCurves(t, thanosBucket(t, finest...), Filter{}, BlockOptions{Downsampled: true})
			got.wantAsRaw(t, raw, slices.Max(finest))
			wantLines(t, report, names[finest[0]], "to 2026-01-02T02:00:00Z: "+names[finest[1]],
				"--gauge stores means: pgfault\n", "(--counter overrides it): nodes_total\n", "last_over_time")
		})
	}
}

func TestRawBlockInsideADownsampledOne(t *testing.T) {
	raw, _ := readCurves(t, thanosBucket(t, 0, 0), Filter{}, BlockOptions{})
	bucket := thanosBucket(t, 0, hour)
	text := func(minutes int64) string { return strconv.FormatInt(thanosStart+minutes*minute, 10) }
	for folder, o := range originsIn(t, bucket) {
		if o.resolution == 0 { // It begins inside the window of a restart.
			editMeta(t, folder, text(0), text(201), text(13*60), text(500))
		} else if o.resolution == fiveMinutes {
			noError(t, os.RemoveAll(folder))
		}
	}
	got, report := readCurves(t, bucket, Filter{}, BlockOptions{Downsampled: true})
	wantLines(t, report, "to 2026-01-01T03:21:00Z: 1h", "to 2026-01-01T08:20:00Z: raw", "08:20:00Z to 2026-01-02T02:00:00Z: 1h")
	const name = `{__name__="requests_total", cluster="eu", instance="0", replica="0"}`
	curves{name: got[name]}.wantAsRaw(t, curves{name: raw[name]}, hour)
}

func TestTwoRangesOfWindowsMakeTheWhole(t *testing.T) {
	bucket, o := thanosBucket(t, hour, fiveMinutes), BlockOptions{Downsampled: true}
	whole, _ := readCurves(t, bucket, Filter{}, o)
	for _, minutes := range []int64{1, 190, 210, 781, 1103} {
		cut := time.UnixMilli(thanosStart + minutes*minute)
		got, _ := readCurves(t, bucket, Filter{End: cut}, o)
		rest, _ := readCurves(t, bucket, Filter{Start: cut.Add(time.Millisecond)}, o)
		for name, samples := range rest {
			got[name] = append(got[name], samples...)
		}
		if !reflect.DeepEqual(got, whole) {
			t.Errorf("a cut after %d minutes changes the samples", minutes)
		}
	}
}

func TestFlagsOverrideTheTypesOfWindows(t *testing.T) {
	got, report := readCurves(t, thanosBucket(t, hour, hour), Filter{}, BlockOptions{
		Downsampled: true,
		Counters:    labels.MustNewMatcher(labels.MatchRegexp, "", "nodes_total|pgfault"),
		Gauges:      labels.MustNewMatcher(labels.MatchRegexp, "", "pg.*"),
	})
	for name, want := range map[string]float64{"pgfault": 4 * 5030.5, "nodes_total": 10} {
		if first := got[`{__name__="`+name+`", cluster="eu", instance="0", replica="0"}`][0].v; first != want || strings.Contains(report, name) {
			t.Errorf("%s begins with %v, want %v; the report is:\n%s", name, first, want, report)
		}
	}
}

func TestDownsampledReplicas(t *testing.T) {
	o := BlockOptions{Downsampled: true, ReplicaLabels: []string{"replica"}}
	bucket := thanosBucket(t, hour, 0)
	want, _ := readCurves(t, bucket, Filter{}, o)
	for folder, from := range originsIn(t, thanosBucket(t, hour, hour)) {
		name := ulid.Make().String()
		editMeta(t, folder, `"replica": "0"`, `"replica": "1"`, filepath.Base(folder), name, from.meta.Compaction.Sources[0].String(), name)
		noError(t, os.Rename(folder, filepath.Join(bucket, name)))
	}
	got, report := readCurves(t, bucket, Filter{}, o)
	if !reflect.DeepEqual(got, want) {
		t.Error("an equal replica changes the samples")
	}
	wantLines(t, report, "because another replica has", "for series that finer blocks lack")
}

func TestABackfilledBlockHidesNoWindows(t *testing.T) {
	bucket := thanosBucket(t, hour, hour)
	want, _ := readCurves(t, bucket, Filter{}, BlockOptions{Downsampled: true})
	start := thanosStart - dataStart.UnixMilli()
	upload{from: start, to: start + 2*hour, metrics: "backfilled", external: "cluster=eu replica=0"}.write(t, bucket)
	got, _ := readCurves(t, bucket, Filter{}, BlockOptions{Downsampled: true})
	for name := range want {
		if !slices.Equal(got[name], want[name]) {
			t.Errorf("%s has %d samples, want %d", name, len(got[name]), len(want[name]))
		}
	}
}

func TestReplicaLabelInsideTheSeries(t *testing.T) {
	bucket := t.TempDir()
	upload{to: hour, metrics: "up,pair,a up,job,x,pair,a up,pair,a,zone,z plain", external: "receiver=0", gap: span{minute, 9 * minute}}.write(t, bucket)
	upload{to: hour, offset: 3000, metrics: "up,pair,b up,pair,c up,job,x,pair,b up,pair,b,zone,z plain", external: "receiver=1"}.write(t, bucket)
	got, _ := readBucket(t, bucket, Filter{}, "pair", "receiver")
	got.wantSeries(t, "plain{}", `up{job="x"}`, `up{zone="z"}`, "up{}")
	for name, times := range got.times {
		if len(times) != hour/scrapeEvery || !slices.IsSorted(times) {
			t.Errorf("%s has %d samples, want %d in order", name, len(times), hour/scrapeEvery)
		}
	}
}

func TestANoisyGaugeIsNoCounterByItsName(t *testing.T) {
	a := aggregates{width: fiveMinutes, counter: []coarseSample{{v: 50}}}
	for i := range 20 { // Each window has the values 90, 20, 10 and 50.
		a.count, a.sum = append(a.count, coarseSample{v: 4}), append(a.sum, coarseSample{v: 170})
		a.min, a.max = append(a.min, coarseSample{v: 10}), append(a.max, coarseSample{v: 90})
		a.counter = append(a.counter, coarseSample{v: a.counter[i].v + 40 + 20 + 50})
	}
	a.counter = append(a.counter, coarseSample{v: 50})
	var e evidence
	if e.add(&a); e.isCounter("queue_count") {
		t.Errorf("%+v makes a counter", e)
	}
}

func TestBrokenAggregatesAreRefused(t *testing.T) {
	for _, data := range []string{"", "\x00\x00\x00\x00\x00", "\x05\x01", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x01", "\x01\x63\x00"} {
		if new(aggregates).decode([]byte(data)) == nil {
			t.Errorf("%q was accepted", data)
		}
	}
}
