package changes

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query"
)

// minutes writes a sample a minute. value gets the minutes before testNow.
func (s *store) minutes(n int, value func(ago int) float64, name string, pairs ...string) {
	times := make([]int64, n)
	for i := range times {
		times[i] = testNow.Unix() - int64(60*(n-1-i))
	}
	s.add(labels.FromStrings(append([]string{"__name__", name}, pairs...)...), times, func(i int) float64 { return value(n - 1 - i) })
	s.commit()
}

func stepAt(at int, before, after float64) func(int) float64 {
	return func(ago int) float64 {
		noise := 1 + math.Sin(float64(ago*ago))/1000
		if ago <= at {
			return after * noise
		}
		return before * noise
	}
}

// latest asks about the last ten minutes.
func (s *store) latest(r Request) *Report {
	r.Start = testNow.Add(-10 * time.Minute)
	r.End = testNow
	report, err := s.find(r)
	if err != nil {
		s.Fatal(err)
	}
	return report
}

func TestTheRangeMovesToTheOnset(t *testing.T) {
	s := newStore(t)
	s.minutes(300, stepAt(45, 0.25, 2.4), "latency")
	s.minutes(300, stepAt(45, 0.998, 0.96), "availability")
	s.minutes(300, stepAt(45, math.NaN(), 3), "errors")
	s.minutes(300, stepAt(45, 100, 100), "requests")
	s.minutes(300, stepAt(45, 100, math.NaN()), "stopped")
	s.minutes(3000, stepAt(2000, 1, 5), "old")
	s.minutes(300, func(ago int) float64 { return stepAt(120, 1, 5)(ago) - stepAt(45, 0, 4)(ago) }, "recovered")
	for text, ago := range map[string]int64{
		"latency > 1": 45, "availability": 45, "sum(errors) / sum(requests)": 45, "stopped": 41, "old > 2": 2000, "old": 0, "recovered": 0,
	} {
		r := s.latest(Request{Query: text})
		off := math.Abs(float64(testNow.Unix() - 60*ago - r.Onset))
		if (ago > 0) != (len(r.Findings) > 0) || ago > 0 && off > float64(r.Step) || ago == 0 && r.Onset != 0 {
			t.Errorf("%s: the onset is %v s off:%s", text, off, describe(r))
		}
	}
	if r := s.latest(Request{Query: "latency", Baseline: time.Hour}); r.Onset != 0 || r.Start != testNow.Unix()-600 {
		t.Errorf("a request with a baseline was moved to %d", r.Start)
	}
}

func TestADailyChangeIsNoFault(t *testing.T) {
	s := newStore(t)
	s.minutes(1600, func(ago int) float64 { return stepAt(9, 1, 5)(ago % 1440) }, "backup")
	if r := s.latest(Request{Query: "max(backup)"}); !r.Expression.Daily || len(r.Findings) > 0 {
		t.Error(describe(r))
	}
}

func TestASlowCanaryIsNamed(t *testing.T) {
	s := newStore(t)
	for _, pod := range []string{"a", "b", "c"} {
		s.minutes(70, stepAt(9, 1, 1), "latency", "pod", "cart-5d9c7-"+pod, "version", "1")
	}
	s.minutes(70, stepAt(9, math.NaN(), 9), "latency", "pod", "cart-6f8b4-d", "version", "2")
	r := s.latest(Request{Query: "avg(latency)"})
	if len(r.Findings) < 2 || r.Findings[0].Labels["pod"] != "cart-6f8b4-d" ||
		r.Findings[1].Sentence != "A rollout started 1 pod with version 2 between 23:50 UTC and 23:51 UTC. The version before was 1." {
		t.Error(describe(r), r.Rollouts)
	}
}

func TestAHostIsFollowedIntoAJobThatIsTooLarge(t *testing.T) {
	s := newStore(t)
	for host := range 20 {
		value := stepAt(9, 1, 1)
		if host == 2 {
			value = stepAt(9, 1, 5)
		}
		if host < 4 {
			s.minutes(70, value, "latency", "job", "shop", "instance", fmt.Sprint("h", host, ":80"))
		}
		s.minutes(70, value, "load", "job", "node", "instance", fmt.Sprint("h", host, ":9100"))
	}
	if r := s.latest(Request{Query: "latency", Jobs: OwnJobs}); len(r.Metrics) > 0 || r.OtherJobs > 0 {
		t.Errorf("the search left its jobs:%s", describe(r))
	}
	if r := s.latest(Request{Query: `latency{instance="h1:80"}`, Jobs: AllJobs}); len(r.Metrics) != 2 || len(r.Findings) > 0 {
		t.Errorf("all jobs, without a fault:%s", describe(r))
	}
	s.engine = query.New(query.Options{SeriesMax: 10})
	r := s.latest(Request{Query: "latency"})
	if len(r.Findings) != 2 || r.Findings[1].Query != `avg(avg_over_time(load{instance="h2:9100",job="node"}[1m30s]))` ||
		!strings.Contains(fmt.Sprint(r.Notes), "more than 10 series") {
		t.Error(describe(r))
	}
}

func TestAChangeInTheBaselineIsSaid(t *testing.T) {
	s := newStore(t)
	s.minutes(300, func(ago int) float64 { return stepAt(120, 1, 3)(ago) - stepAt(40, 0, 2)(ago) }, "recovered")
	r := s.latest(Request{Query: "recovered"})
	if !strings.Contains(r.Expression.Sentence, "already changed") || strings.Contains(fmt.Sprint(r.Notes), "the day before") {
		t.Error(r.Expression.Sentence, r.Notes)
	}
}

func TestWhatHasSamplesCountsOnce(t *testing.T) {
	s := newStore(t)
	s.minutes(70, stepAt(9, 1, 5), "latency", "job", "shop", "instance", "h:80")
	s.minutes(70, stepAt(9, 1, 5), "load", "job", "node", "instance", "h:9100")
	s.minutes(1, stepAt(0, 1, 1), "young_total", "job", "shop")
	s.add(labels.FromStrings("__name__", "later", "job", "later"), []int64{testNow.Unix() - 9000, testNow.Unix() + 60}, stepAt(0, 1, 1))
	s.commit()
	r := s.latest(Request{Query: "latency"})
	if len(r.Leads) != 1 || r.Searched != 2 || r.Series != 2 || r.OtherJobs != 1 || !strings.HasSuffix(fmt.Sprint(r.Notes), "too few samples: young_total.]") {
		t.Errorf("%+v", r)
	}
}
