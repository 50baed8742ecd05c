package window

import "github.com/varve-db/varve/chunks"

// Summarized is a function that needs only a summary of its window.
type Summarized struct {
	Kind chunks.SummaryKind
	// Value returns the result for the window (closes-span, closes], which has samples.
	Value func(s *chunks.Summary, closes, span int64) float64
}

// FindSummarized returns the function of that name, if a summary gives its result.
func FindSummarized(name string) (Summarized, bool) {
	f, ok := summarized[name]
	return f, ok
}

var summarized = map[string]Summarized{
	"absent_over_time":  {chunks.SummaryEnds, summaryPresent}, // by series: see present
	"avg_over_time":     {chunks.SummaryMean, summaryMean},
	"changes":           {chunks.SummaryChanges, summaryValue},
	"count_over_time":   {chunks.SummaryEnds, func(s *chunks.Summary, _, _ int64) float64 { return float64(s.Count) }},
	"delta":             {chunks.SummaryEnds, summaryDelta},
	"first_over_time":   {chunks.SummaryEnds, func(s *chunks.Summary, _, _ int64) float64 { return s.First }},
	"increase":          {chunks.SummaryResets, summaryIncrease(false)},
	"last_over_time":    {chunks.SummaryEnds, func(s *chunks.Summary, _, _ int64) float64 { return s.Last }},
	"max_over_time":     {chunks.SummaryMax, summaryValue},
	"min_over_time":     {chunks.SummaryMin, summaryValue},
	"present_over_time": {chunks.SummaryEnds, summaryPresent},
	"rate":              {chunks.SummaryResets, summaryIncrease(true)},
	"resets":            {chunks.SummaryResets, func(s *chunks.Summary, _, _ int64) float64 { return float64(len(s.Resets)) }},
	"sum_over_time":     {chunks.SummarySum, func(s *chunks.Summary, _, _ int64) float64 { return s.Value + s.Compensation }},
}

func summaryPresent(*chunks.Summary, int64, int64) float64 { return 1 }

func summaryValue(s *chunks.Summary, _, _ int64) float64 { return s.Value }

func summaryMean(s *chunks.Summary, _, _ int64) float64 {
	n := float64(s.Count)
	return s.Value/n + s.Compensation/n
}

func summaryDelta(s *chunks.Summary, closes, span int64) float64 {
	if s.Count < 2 {
		return Absent
	}
	return (s.Last - s.First) * newEdge(s.FirstTime, s.LastTime, s.Count-1, closes-span, closes).factor
}

func summaryIncrease(perSecond bool) func(*chunks.Summary, int64, int64) float64 {
	return func(s *chunks.Summary, closes, span int64) float64 {
		if s.Count < 2 {
			return Absent
		}
		grew := s.Last - s.First
		for _, before := range s.Resets {
			grew += before
		}
		c := counter{perSecond: perSecond, seconds: (&Bounds{Range: span}).rangeSeconds()}
		e := newEdge(s.FirstTime, s.LastTime, s.Count-1, closes-span, closes)
		e.perSecond = e.factor / c.seconds
		return grew * c.factor(&e, s.First, grew)
	}
}
