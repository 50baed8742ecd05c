//test:unraced
package fleettest

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
)

func small(t *testing.T, kind string) *Fleet {
	f, err := New(Options{Kind: kind, Seed: 1, History: 2 * time.Hour, OneDay: true})
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func selector(metric string, place where) (matchers []*labels.Matcher) {
	if metric == durations {
		metric += "_bucket"
	}
	for name, value := range and(place, "__name__", metric) {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, name, value))
	}
	return matchers
}

func TestOnlyTheExactSelectorShowsACause(t *testing.T) {
	for _, kind := range Faults() {
		f := small(t, kind)
		for _, c := range f.Causes {
			for _, metric := range c.Metrics {
				if !f.Shows(c, selector(metric, c.Labels)) || f.Shows(c, selector(metric, where{})) || f.Shows(c, selector("go_goroutines", c.Labels)) {
					t.Errorf("%s: %s%v", kind, metric, c.Labels)
				}
			}
		}
	}
	f := small(t, "rollout-route-fails")
	c := f.Causes[0]
	for _, s := range f.Series {
		if has(s.Labels, c.Labels) && f.Shows(c, selector(requests, and(c.Labels, "pod", s.Labels.Get("pod")))) {
			t.Errorf("%s stands for all pods", s.Labels)
		}
	}
}

func TestASeedGivesTheSameValidText(t *testing.T) {
	var first, second bytes.Buffer
	if err := errors.Join(small(t, "leak-and-oom").WriteText(&first), small(t, "leak-and-oom").WriteText(&second)); err != nil {
		t.Fatal(err)
	}
	if first.Len() == 0 || !bytes.Equal(first.Bytes(), second.Bytes()) {
		t.Error("the texts are empty or differ")
	}
	parser := textparse.NewPromParser(first.Bytes(), labels.NewSymbolTable(), false)
	var err error
	for err == nil {
		_, err = parser.Next()
	}
	if !errors.Is(err, io.EOF) {
		t.Error(err)
	}
}

func BenchmarkIncident(b *testing.B) {
	for b.Loop() {
		f, err := New(Options{Kind: "rollout-route-slow"})
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(len(f.Series)), "series")
	}
}
