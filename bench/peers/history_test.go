package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
)

func TestSlicesCarryEverySampleOnceAndInOrder(t *testing.T) {
	h := shortLives(3, 5, 2*hour, 2*minute)
	h.stale = true
	last, samples, markers := map[string]prompb.Sample{}, 0, 0
	for from := -h.span; from < 0; from += 15 * minute {
		source := historySource{history: h, end: time.Unix(1_760_000_040, 0), from: from, to: from + 15*minute, stride: 1}
		for body, ok := source.Next(t.Context()); ok; body, ok = source.Next(t.Context()) {
			var request prompb.WriteRequest
			plain, err := snappy.Decode(nil, body.Bytes)
			if err := errors.Join(err, request.Unmarshal(plain)); err != nil {
				t.Fatal(err)
			}
			for _, series := range request.Timeseries {
				key := series.ToLabels(&labels.ScratchBuilder{}, nil).String()
				for _, s := range series.Samples {
					if before := last[key]; s.Timestamp <= before.Timestamp || s.Value < before.Value && !strings.Contains(key, "lim") {
						t.Fatalf("%s has %v after %v", key, s, before)
					}
					last[key] = s
					samples++
					if value.IsStaleNaN(s.Value) {
						markers++
					}
				}
			}
		}
	}
	got, want := fmt.Sprint(len(last), len(last)-markers, samples-markers), fmt.Sprint(38*16, 3*16, 3*16*60)
	if got != want || fmt.Sprint(h.size()) != want {
		t.Errorf("series, active series and samples: sent %s, counted %s, want %s", got, fmt.Sprint(h.size()), want)
	}
}

func TestWeekHasAMillionActiveSeriesAndThePanelsMetrics(t *testing.T) {
	_, read, err := inViews(weekPanels())
	if err != nil {
		t.Fatal(err)
	}
	if _, active, _ := weekHistory(weekServices, read).size(); active < 1_000_000 || active > 1_050_000 {
		t.Errorf("%d series are active", active)
	}
	for _, page := range weekPages() {
		for _, m := range page {
			delete(read, labelOf(m, "__name__"))
		}
	}
	if len(read) > 0 {
		t.Errorf("the model lacks %v", read)
	}
}

func TestTrialGoesOnAfterARefusal(t *testing.T) {
	for refuser, want := range map[string]error{"varve": errAnswers, "prometheus": nil, "victoria-metrics": nil} {
		var results []asked
		q := question{title: "raw", kind: instantQuery, query: "m"}
		for _, name := range []string{"varve", "victoria-metrics", "prometheus"} {
			status := 200
			if name == refuser {
				status = 422
			}
			s, _ := fakeServer(t, name, matrixText, status)
			results = append(results, s.askBriefly(t.Context(), q, time.Unix(60, 0), time.Millisecond))
		}
		r := setReport{ByCPU: true, Outcomes: []outcome{outcomeByCPU(q, results)}}
		if err := judge([]setReport{r}); !errors.Is(err, want) || !strings.Contains(cpuTable(r), "raw, on "+refuser+": 422") {
			t.Errorf("%s refuses: %v\n%s", refuser, err, cpuTable(r))
		}
	}
}
