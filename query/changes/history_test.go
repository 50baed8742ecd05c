package changes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/metric"
)

// A site fails for eight minutes, and recovers if it was ever healthy.
// It was probed for some seconds before that, and another job for longer.
func TestANewTargetHasNoCauses(t *testing.T) {
	failure := testNow.Unix() - 600
	for _, healthy := range []int64{0, 45, 150} {
		for _, older := range []int64{0, 60, 7200} {
			s := newStore(t)
			write := func(name, job string, first int64, holds func(at int64) bool) {
				var times []int64
				for at := first; at <= testNow.Unix(); at += 15 {
					times = append(times, at)
				}
				s.add(labels.FromStrings("__name__", name, "job", job), times, func(i int) float64 { return metric.OneIf(holds(times[i])) })
			}
			write("probe_success", "sites", failure-healthy, func(at int64) bool { return at < failure || healthy > 0 && at > failure+480 })
			for job, first := range map[string]int64{"sites": failure - healthy, "node": failure - healthy - older} {
				write("scrape_series_added", job, first, func(at int64) bool { return at == first })
			}
			write("one_sample_has_no_rate_total", "sites", testNow.Unix(), func(int64) bool { return true })
			s.commit()
			report, err := s.find(Request{Query: "probe_success", Start: time.Unix(failure-120, 0), End: testNow})
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range report.Findings {
				if f.Kind != Fell || f.Metric == "scrape_series_added" {
					t.Errorf("healthy for %d s, the other job %d s older:%s", healthy, older, describe(report))
				}
			}
			if len(report.Findings) == 0 && !strings.Contains(fmt.Sprint(report.Notes), "too few samples") {
				t.Errorf("healthy for %d s, the other job %d s older: %q", healthy, older, report.Notes)
			}
		}
	}
}

func TestAShortHistoryShortensTheRange(t *testing.T) {
	s, failure := newStore(t), testNow.Unix()-1800
	var times []int64
	for at := failure - 420; at <= testNow.Unix(); at += 15 {
		times = append(times, at)
	}
	s.add(labels.FromStrings("__name__", "redis_up", "job", "j"), times, func(i int) float64 { return metric.OneIf(times[i] < failure) })
	s.commit()
	report, err := s.find(Request{Query: `bottomk without () (1, {__name__=~"pg_up|redis_up"})`, Start: time.Unix(failure-120, 0), End: testNow})
	if err != nil {
		t.Fatal(err)
	}
	if report.Expression.Kind != Fell {
		t.Error(describe(report))
	}
}

func TestASilentHostHasNoCauses(t *testing.T) {
	s, noticed := newStore(t), testNow.Unix()-600
	write := func(name, instance string, from, to int64, value func(at int64) float64) {
		var times []int64
		for at := from; at <= to; at += 15 {
			times = append(times, at)
		}
		s.add(labels.FromStrings("__name__", name, "job", "node", "instance", instance), times, func(i int) float64 { return value(times[i]) })
	}
	falls := func(at int64) float64 { return metric.OneIf(at < noticed) }
	write("up", "silent", noticed-7200, noticed-180, falls)
	write("builtin:host_silent", "silent", noticed, testNow.Unix(), func(int64) float64 { return float64(noticed - 180) })
	write("up", "failing", noticed-7200, testNow.Unix(), falls)
	s.commit()
	for instance, silent := range map[string]bool{"silent": true, "failing": false} {
		expr := fmt.Sprintf(`min without () (up%[1]s unless builtin:host_silent%[1]s or 0 * builtin:host_silent%[1]s)`, `{instance="`+instance+`"}`)
		report, err := s.find(Request{Query: expr, Start: time.Unix(noticed-120, 0), End: testNow})
		if err != nil {
			t.Fatal(err)
		}
		told := strings.Contains(fmt.Sprint(report.Notes), time.Unix(noticed-180, 0).UTC().Format(time.DateTime))
		if told != silent || (len(report.Findings) == 0) != silent {
			t.Errorf("%s: %q%s", instance, report.Notes, describe(report))
		}
	}
}

func TestTheServersFirstStartIsNoChange(t *testing.T) {
	failure := testNow.Unix() - 1500
	for started, listed := range map[int64]bool{failure + 1200: false, failure - 9000: true} {
		s := newStore(t)
		write := func(name, job string, first int64) {
			var times []int64
			for at := first; at <= testNow.Unix(); at += 15 {
				times = append(times, at)
			}
			s.add(labels.FromStrings("__name__", name, "job", job), times, func(i int) float64 { return 1 + 9*metric.OneIf(times[i] > failure) })
		}
		write("queue_length", "shop", failure-9000)
		write("varve_memory_waiting", "varve", started)
		s.commit()
		report, err := s.find(Request{Query: "queue_length", Start: time.Unix(failure, 0), End: testNow})
		if err != nil {
			t.Fatal(err)
		}
		skipped := strings.Contains(fmt.Sprint(report.Remarks), "Varve's own metrics")
		if strings.Contains(describe(report), "varve_memory_waiting") != listed || skipped == listed {
			t.Errorf("started %d s after the failure: %q%s", started-failure, report.Notes, describe(report))
		}
	}
}

func TestOnlyAllIsAWholeShare(t *testing.T) {
	for share, want := range map[float64]float64{0.456: 0.46, 0.998: 0.99, 1 - 1e-15: 1} {
		if got := roundShare(share); got != want {
			t.Errorf("%v becomes %v, want %v", share, got, want)
		}
	}
}
