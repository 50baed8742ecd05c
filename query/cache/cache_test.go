package cache

import (
	"bytes"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/query/exec"
)

// rows returns series called by their keys, with points at the times given, whose
// values are the times.
func rows(pairs ...any) promql.Matrix {
	var m promql.Matrix
	for i := 0; i < len(pairs); i += 2 {
		s := promql.Series{Metric: labels.FromStrings("a", pairs[i].(string))}
		for _, t := range pairs[i+1].([]int64) {
			s.Floats = append(s.Floats, promql.FPoint{T: t, F: float64(t)})
		}
		m = append(m, s)
	}
	return m
}

type times = []int64

func TestJoin(t *testing.T) {
	grid := exec.Grid{Start: 10, End: 50, Step: 10}
	entry := NewEntry(rows("b", times{10, 20, 50}, "d", times{30}, "e", times{10}), grid)
	for _, c := range []struct {
		name                string
		kept                exec.Grid
		before, after, want promql.Matrix
	}{
		{"all", grid, nil, nil, rows("b", times{10, 20, 50}, "d", times{30}, "e", times{10})},
		{"a part", exec.Grid{Start: 20, End: 30, Step: 10}, nil, nil, rows("b", times{20}, "d", times{30})},
		{"both ends", exec.Grid{Start: 20, End: 30, Step: 10}, rows("a", times{10}, "b", times{10}, "f", times{0}), rows("b", times{40}, "c", times{40}, "f", times{50}),
			rows("a", times{10}, "b", times{10, 20, 40}, "c", times{40}, "d", times{30}, "f", times{0, 50})},
		{"nothing kept", exec.Grid{Start: 40, End: 40, Step: 10}, rows("c", times{10}), rows("a", times{60}), rows("a", times{60}, "c", times{10})},
		{"nothing", exec.Grid{Start: 40, End: 40, Step: 10}, nil, nil, nil},
	} {
		if got := entry.Join(c.kept, c.before, c.after); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestWithin(t *testing.T) {
	entry := NewEntry(nil, exec.Grid{Start: 100, End: 205, Step: 10})
	for _, c := range []struct {
		start, end, first, last, from, to int64
		ok                                bool
	}{
		{100, 200, 0, 1000, 100, 200, true},
		{50, 300, 0, 1000, 100, 200, true},
		{150, 170, 0, 1000, 150, 170, true},
		{50, 300, 111, 159, 120, 150, true},
		{50, 300, 111, 119, 0, 0, false},
		{210, 300, 0, 1000, 0, 0, false},
		{0, 95, 0, 1000, 0, 0, false},
		{150, 175, 0, 1000, 150, 170, true},
	} {
		got, ok := entry.Within(exec.Grid{Start: c.start, End: c.end, Step: 10}, c.first, c.last)
		if ok != c.ok || ok && (got.Start != c.from || got.End != c.to) {
			t.Errorf("%+v: %+v, %t", c, got, ok)
		}
	}
}

func TestWhatIsNoEntry(t *testing.T) {
	grid := exec.Grid{Start: 10, End: 50, Step: 10}
	if NewEntry(rows("a", times{10}, "a", times{20}), grid) != nil {
		t.Error("two series have the same labels")
	}
	h := promql.Matrix{{Histograms: []promql.HPoint{{T: 10, H: &histogram.FloatHistogram{}}}}}
	if NewEntry(h, grid) != nil {
		t.Error("there are histograms")
	}
}

func TestEntryAsBytes(t *testing.T) {
	m := promql.Matrix{
		{Metric: labels.FromStrings("a", "1", "long", strings.Repeat("x", 300)), DropName: true,
			Floats: []promql.FPoint{{T: 10, F: math.Inf(1)}, {T: 30, F: math.Copysign(0, -1)}, {T: 50, F: math.Float64frombits(0x7ff0000000000002)}}},
		{Floats: []promql.FPoint{{T: 20, F: math.NaN()}}},
	}
	slices.SortFunc(m, func(a, b promql.Series) int { return labels.Compare(a.Metric, b.Metric) })
	entry := NewEntry(m, exec.Grid{Start: 10, End: 55, Step: 10})
	entry.Mark, entry.Earliest, entry.Notes = math.MaxUint64, math.MinInt64, []string{"one", ""}
	kept := New(0)
	kept.Set("key", entry)
	got := kept.Get("key")
	if got == nil {
		t.Fatal("it is not kept")
	}
	same := *got
	if same.buffer = nil; !reflect.DeepEqual(&same, entry) {
		t.Fatalf("%+v, want %+v", got, entry)
	}
	for i, s := range got.Join(exec.Grid{Start: 10, End: 50, Step: 10}, nil, nil) {
		if !labels.Equal(s.Metric, m[i].Metric) || s.DropName != m[i].DropName || len(s.Floats) != len(m[i].Floats) {
			t.Errorf("%v, want %v", s, m[i])
			continue
		}
		for k, p := range s.Floats {
			if p.T != m[i].Floats[k].T || math.Float64bits(p.F) != math.Float64bits(m[i].Floats[k].F) {
				t.Errorf("%v at %d: other bits", s.Metric, p.T)
			}
		}
	}
	kept.Release(got)
	b := entry.append(nil)
	for n := range len(b) {
		if readEntry(b[:n:n]) != nil {
			t.Fatalf("%d of %d bytes are an entry", n, len(b))
		}
	}
}

func FuzzReadEntry(f *testing.F) {
	f.Add(NewEntry(nil, exec.Grid{Start: 10, End: 50, Step: 10}).append(nil))
	f.Add(NewEntry(rows("b", times{10, 20, 50}, "d", times{30}), exec.Grid{Start: 10, End: 50, Step: 10}).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		e := readEntry(b)
		if e == nil {
			return
		}
		again := readEntry(e.append(nil))
		if again == nil || fmt.Sprintf("%q", again.series) != fmt.Sprintf("%q", e.series) || !bytes.Equal(again.values, e.values) || again.grid != e.grid {
			t.Fatalf("%+v, written and read again %+v", e, again)
		}
		if len(e.series) > 0 {
			e.Join(e.grid, nil, nil)
		}
	})
}

// steadyEntry has one series with a point at each step.
func steadyEntry(steps int) *Entry {
	points := make([]promql.FPoint, steps)
	for k := range points {
		points[k].T = int64(k)
	}
	return NewEntry(promql.Matrix{{Floats: points}}, exec.Grid{End: int64(steps - 1), Step: 1})
}

func TestAnEntryHoldsNoHoles(t *testing.T) {
	entry := NewEntry(rows("a", times{10, 20, 900_000}, "b", times{5000}), exec.Grid{Start: 10, End: 1_000_000, Step: 10})
	if got, want := len(entry.values), 3*runBytes+4*floatBytes; got != want {
		t.Errorf("four points in three runs take %d bytes, want %d", got, want)
	}
}

func TestCacheIsBounded(t *testing.T) {
	c := New(1)
	entry := steadyEntry(100_000) // 800 kB
	for i := range 60 {
		c.Set(fmt.Sprint(i), entry)
		for last := max(0, i-3); last <= i; last++ {
			e := c.Get(fmt.Sprint(last))
			if e == nil {
				t.Fatalf("of %d entries the one before the last %d is gone", i+1, i-last)
			}
			c.Release(e)
		}
	}
	if n := c.Bytes(); n == 0 || n > BytesMin {
		t.Errorf("%d bytes", n)
	}
	if c.Get("0") != nil {
		t.Error("it was not the oldest that went")
	}
	c.Set("59", steadyEntry(2_000_000))
	if e := c.Get("59"); e == nil || e.grid != entry.grid {
		t.Error("an entry larger than a share took the place of another")
	}
	long := strings.Repeat("x", 100_000)
	if c.Set(long+"a", entry); c.Get(long+"a") == nil || c.Get(long+"b") != nil {
		t.Error("long keys are not kept, or not told apart")
	}
}
