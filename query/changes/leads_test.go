package changes

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// rippling is stepAt with a ripple of 10 %.
func rippling(at int, before, after float64) func(int) float64 {
	return func(ago int) float64 {
		return stepAt(at, before, after)(ago) * (1 + math.Sin(float64(ago*ago)+before)/10)
	}
}

func (s *store) lastMinutes(n time.Duration, text string) *Report {
	r, err := s.find(Request{Query: text, Start: testNow.Add(-n * time.Minute), End: testNow})
	if err != nil {
		s.Fatal(err)
	}
	return r
}

// expectFirst wants the words in the query or the sentence of the first finding.
func (s *store) expectFirst(r *Report, words ...string) {
	s.Helper()
	for _, word := range words {
		if len(r.Findings) == 0 || !strings.Contains(r.Findings[0].Query+r.Findings[0].Sentence, word) {
			s.Errorf("the first finding lacks %q:%s", word, describe(r))
		}
	}
}

func TestAnUnsureChangeHasLeadsButNoFindings(t *testing.T) {
	s := newStore(t)
	s.minutes(180, func(ago int) float64 {
		return stepAt(3, []float64{0.4, 0.7, 0.45, 0.3, 0.8, 0.5, 0.4}[ago%7], 1)(ago)
	}, "latency", "job", "web")
	s.minutes(180, rippling(3, 2, 90), "cpu", "job", "db")
	s.minutes(180, rippling(3, 5, 5), "memory", "job", "db")
	s.minutes(180, rippling(3, 7, 7), "threads", "job", "db")
	if r := s.lastMinutes(4, "latency"); len(r.Leads) != 3 || r.Leads[0].Metric != "cpu" || len(r.Findings) > 0 {
		t.Error(describe(r))
	}
}

func TestWhatRanOutComesFirst(t *testing.T) {
	for _, length := range []float64{20, 60, 150} {
		for _, way := range [][2]float64{{1e10, 0}, {8, 511}} {
			s := newStore(t)
			s.minutes(180, rippling(9, 1, 50), "errors", "job", "web", "instance", "h:80")
			s.minutes(180, rippling(9, 0, 50), "retries", "job", "web", "instance", "h:80")
			s.minutes(180, func(ago int) float64 { return float64(10 + ago) }, "goes_on", "job", "node", "instance", "h:9100")
			s.minutes(180, func(ago int) float64 {
				return way[1] + (way[0]-way[1])*min(max(float64(ago-9)/length, 0), 1)
			}, "amount", "job", "node", "instance", "h:9100")
			s.minutes(180, func(ago int) float64 { return float64(300 - max(ago, 9)) }, "along", "job", "node", "instance", "h:9100")
			howLong := "for at least 4"
			if length < baselineSteps {
				howLong = "for 19m"
			}
			s.expectFirst(s.lastMinutes(10, "errors"), "amount", howLong, fmt.Sprint("reached ", way[1], " at about 23:5"))
		}
	}
}

func TestADriftThatRestsHasNotRunOut(t *testing.T) {
	for name, value := range map[string]func(i float64) float64{
		"a load average":    func(i float64) float64 { return 10 + min(i, 48)/24 + math.Sin(i/2)/30 },
		"a few allocations": func(i float64) float64 { return 23 + math.Floor(min(i, 48)/9.5) },
		"a fifth is left":   func(i float64) float64 { return 60 - min(i, 48) },
		"noise before":      func(i float64) float64 { return max(min(i, 48)-38, 0) + max(38-i, 0)*math.Sin(i)/8 + 10 },
	} {
		values := make([]float64, 60)
		for i := range values {
			values[i] = value(float64(i))
		}
		if r, ok := newPeriods(0, 48).exhaustion(values); ok {
			t.Errorf("%s: ran out in %v", name, r)
		}
	}
}

func TestTheTopOfADailyCycleHasNotRunOut(t *testing.T) {
	s := newStore(t)
	s.minutes(180, rippling(9, 1, 50), "errors")
	s.minutes(1600, func(ago int) float64 { return 100 - float64(min(max(ago%1440, 9), 60)) }, "visitors")
	if r := s.lastMinutes(10, "errors"); len(r.Leads) != 1 || !r.Leads[0].Daily || strings.Contains(r.Leads[0].Sentence, "reached") {
		t.Error(describe(r))
	}
}

func TestARippleOfTheDayBeforeMakesNoFaultDaily(t *testing.T) {
	s := newStore(t)
	s.minutes(1600, func(ago int) float64 {
		if ago >= 1440 {
			return stepAt(1449, 0, 0.003)(ago)
		}
		return rippling(9, 0.15, 0.55)(ago)
	}, "load")
	s.expectFirst(s.lastMinutes(10, "load"), "rose")
}

func TestTheDailyCycleCrowdsOutNoSmallChange(t *testing.T) {
	s := newStore(t)
	s.minutes(180, rippling(9, 1, 50), "errors")
	s.minutes(180, stepAt(9, 500, 525), "memory")
	for i := range drawnMin {
		s.minutes(1600, func(ago int) float64 { return rippling(9, 10, 13)(ago % 1440) }, fmt.Sprint("traffic", i))
	}
	if r := s.lastMinutes(10, "errors"); !slices.ContainsFunc(r.Leads, func(f *Finding) bool { return f.Metric == "memory" }) {
		t.Error(describe(r))
	}
}

func TestABlipBeforeAFaultIsNotItsOnset(t *testing.T) {
	s := newStore(t)
	s.minutes(180, func(ago int) float64 {
		if ago >= 15 && ago <= 18 {
			return 4
		}
		return rippling(9, 1, 50)(ago)
	}, "errors")
	if r := s.lastMinutes(25, "errors"); math.Abs(float64(testNow.Unix()-9*60-r.Onset)) > 60 {
		t.Errorf("the onset was %d s ago", testNow.Unix()-r.Onset)
	}
}

func TestAnEarlierIncidentHidesNothing(t *testing.T) {
	s := newStore(t)
	s.minutes(180, func(ago int) float64 {
		if ago >= 22 && ago <= 31 {
			return 5
		}
		return rippling(9, 0.5, 5)(ago)
	}, "latency", "job", "web")
	s.minutes(180, rippling(9, 20, 90), "cpu", "job", "db")
	r := s.lastMinutes(10, "latency")
	s.expectFirst(r, "cpu")
	if !strings.Contains(r.Expression.Sentence, "rose from 0.5") {
		t.Error(r.Expression.Sentence)
	}
}

func TestAShareIsMeasuredByWhatItLacks(t *testing.T) {
	for _, full := range []float64{1, 100} {
		s := newStore(t)
		lacking := func(before, after float64) func(int) float64 {
			return func(ago int) float64 { return full * (1 - rippling(9, before, after)(ago)) }
		}
		s.minutes(180, lacking(0.001, 0.04), "availability")
		s.minutes(180, rippling(9, 10, 15), "threads")
		for backend, after := range map[string]float64{"a": 0.002, "b": 0.08, "c": 0.002} {
			s.minutes(180, lacking(0.002, after), "backend_availability", "backend", backend)
		}
		s.expectFirst(s.lastMinutes(10, "availability"), `backend="b"`)
	}
}

func TestStatisticsOfOneQuantityAreOneLead(t *testing.T) {
	s := newStore(t)
	for name, factor := range map[string]float64{"p50": 5, "p90": 10, "p95": 15, "p99": 25} {
		s.minutes(180, rippling(9, 1, factor), "latency:"+name, "job", "web")
		s.minutes(180, rippling(9, 1, factor), "wait:"+name, "job", "db")
	}
	s.minutes(180, rippling(9, 30, 90), "cpu", "job", "db")
	if r := s.lastMinutes(10, "latency:p90"); len(r.Leads) != 2 || r.Leads[1].Metric != "cpu" {
		t.Error(describe(r))
	}
}

func TestTheFewestLabelsExplainARatio(t *testing.T) {
	s := newStore(t)
	for _, bitrate := range []string{"500", "1000", "2000"} {
		for device, viewers := range map[string]float64{"tv": 1000, "phone": 4000, "pc": 3000} {
			stalled := 0.02
			if bitrate == "2000" {
				stalled = map[string]float64{"tv": 0.3, "phone": 0.08, "pc": 0.08}[device]
			}
			s.minutes(180, rippling(4, viewers, viewers), "viewers", "bitrate", bitrate, "device", device)
			s.minutes(180, rippling(4, 0.02*viewers, stalled*viewers), "stalled", "bitrate", bitrate, "device", device)
		}
	}
	s.expectFirst(s.lastMinutes(5, "sum(stalled) / sum(viewers)"), `stalled{bitrate="2000"}`)
}

func TestTheLabelOfTheQuestionIsNoLead(t *testing.T) {
	s := newStore(t)
	s.minutes(180, rippling(9, 0, 4), "x", "code", "500")
	s.minutes(180, rippling(9, 9, 5), "x", "code", "200")
	if r := s.lastMinutes(10, `sum(x{code="500"}) / sum(x)`); len(r.Labels)+len(r.Metrics) > 0 {
		t.Error(describe(r))
	}
}

func TestAYoungSeriesKeepsItsInterval(t *testing.T) {
	s := newStore(t)
	s.minutes(14, rippling(2, 1, 50), "young")
	if r := s.lastMinutes(3, "young"); r.Step != 60 || r.Expression.Kind != Rose {
		t.Error(describe(r))
	}
}
