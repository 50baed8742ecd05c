package spread

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
)

func wireSamples() []*chunks.Columns {
	record := chunks.AppendHistogram(nil, &histogram.Histogram{Count: 1, ZeroCount: 1})
	return []*chunks.Columns{
		{Times: []int64{1000, 2000, 3000}, Values: []float64{5, 7, 9}},
		{Times: []int64{1000, 2000, 3000}, Values: []float64{0.5, -1, 2}, Starts: []int64{0, 1, 1}},
		{Histograms: []chunks.Sample{{Time: 4, Start: 3, Histogram: record}}},
	}
}

func wireAnswer(add func(*pageWriter)) []byte {
	var w pageWriter
	add(&w)
	return w.appendTo(appendLabelList(nil, w.count, func(i int) labels.Labels { return labels.FromStrings("a", fmt.Sprint(i)) }), 7)
}

func wireSamplesAnswer() []byte {
	return wireAnswer(func(w *pageWriter) {
		for _, c := range wireSamples() {
			w.addSamples(c)
		}
	})
}

func decodeAnswer(answer []byte) (*remote, error) {
	d := new(newDecoder(answer))
	list, _ := d.labelList(nil) // Only a lease can refuse.
	r := &remote{labels: list}
	_, err := r.take(d, 0, 0)
	return r, err
}

func TestSamplesOnTheWire(t *testing.T) {
	const golden = "030004016101300301310301320e0703d00fd00f0000030700010a040000001f0000000000000000e03f000000000000f0bf0000000000" +
		"0000400300020100200600000108061900000000000000000000010100000000000000000000000000"
	answer := wireSamplesAnswer()
	if got := hex.EncodeToString(answer); got != golden {
		t.Errorf("the bytes have changed: %s", got)
	}
	r, err := decodeAnswer(answer)
	if err != nil || r.Labels(2).Get("a") != "2" {
		t.Fatal(r.labels, err)
	}
	reader := remoteSamples{r}.Reader()
	text := func(c *chunks.Columns) string { return fmt.Sprint(c.Times, c.Values, c.Starts, c.Histograms) }
	for i, want := range wireSamples() {
		if got, err := reader.Read(t.Context(), i); err != nil || text(got) != text(want) {
			t.Errorf("series %d: %v, %v", i, got, err)
		}
	}
}

func wireWindows() *window.Windows {
	w := new(window.Windows)
	w.Append([]int64{1, 2, 15}, []float64{3, 0.5, 4}, 10)
	for i, count := range []float64{2, 1} {
		w.AppendHistogram(int64(21+i), &histogram.FloatHistogram{Count: count, ZeroCount: count}, 10)
	}
	return w
}

func TestWindowsOnTheWire(t *testing.T) {
	want := wireWindows()
	r, err := decodeAnswer(wireAnswer(func(w *pageWriter) { w.addWindows(want) }))
	if err != nil {
		t.Fatal(err)
	}
	got, err := remoteWindows{r}.Reader().Read(t.Context(), 0)
	if err != nil || !reflect.DeepEqual(timesOf(got), timesOf(want)) || !reflect.DeepEqual(valuesOf(got), valuesOf(want)) ||
		fmt.Sprint(got.Histograms) != fmt.Sprint(want.Histograms) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add(wireSamplesAnswer())
	f.Add(wireAnswer(func(w *pageWriter) { w.addWindows(wireWindows()) }))
	f.Fuzz(func(t *testing.T, answer []byte) {
		(new(newDecoder(answer))).exemplars()
		(new(newDecoder(answer))).used()
		(new(newDecoder(answer))).texts()
		r, err := decodeAnswer(answer)
		if err != nil {
			return
		}
		samples, windows := remoteSamples{r}.Reader(), remoteWindows{r}.Reader()
		for i := range r.pages[0].entries {
			if c, err := samples.Read(t.Context(), i); err == nil && len(c.Values) != len(c.Times) {
				t.Errorf("%d values for %d times", len(c.Values), len(c.Times))
			}
			_, _ = windows.Read(t.Context(), i)
		}
	})
}
