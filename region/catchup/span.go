package catchup

import (
	"cmp"
	"slices"
	"time"
)

// timeMax bounds the times of spans in both directions, so that no length overflows.
const timeMax = 1 << 60

// span is a range of sample times in Unix milliseconds, with both ends. It is empty if Min is above Max.
type span struct {
	Min int64 `json:"min"`
	Max int64 `json:"max"`
}

var (
	always = span{-timeMax, timeMax}
	never  = span{timeMax, -timeMax}
)

func (s span) String() string { return timeText(s.Min) + " to " + timeText(s.Max) }

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.999Z") }

// union returns the same times as spans that ascend and do not touch.
func union(spans []span) (all []span) {
	spans = within(spans, always)
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.Min, b.Min) })
	for _, s := range spans {
		if n := len(all); n > 0 && s.Min <= all[n-1].Max+1 {
			all[n-1].Max = max(all[n-1].Max, s.Max)
		} else {
			all = append(all, s)
		}
	}
	return all
}

// within returns the times that lie in bounds.
func within(spans []span, bounds span) (inside []span) {
	for _, s := range spans {
		s = span{max(s.Min, bounds.Min), min(s.Max, bounds.Max)}
		if s.Min <= s.Max {
			inside = append(inside, s)
		}
	}
	return inside
}

// without returns the times that lie outside a hole.
func without(spans []span, hole span) []span {
	if hole.Min > hole.Max {
		return spans
	}
	return append(within(spans, span{-timeMax, hole.Min - 1}), within(spans, span{hole.Max + 1, timeMax})...)
}

// minus returns the times that lie outside all holes.
func minus(spans, holes []span) []span {
	for _, hole := range holes {
		spans = without(spans, hole)
	}
	return union(spans)
}

// overlap returns the times that lie in both.
func overlap(a, b []span) []span { return minus(a, minus(a, b)) }

func covers(spans []span, at int64) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return s.Min <= at && at <= s.Max })
}

// hull returns the least span that has all times.
func hull(spans ...span) span {
	all := never
	for _, s := range within(spans, always) {
		all = span{min(all.Min, s.Min), max(all.Max, s.Max)}
	}
	return all
}

// coarse joins the closest of some ascending spans until there are no more than a limit.
func coarse(spans []span, limit int) []span {
	for len(spans) > limit {
		at := 1
		for i := 2; i < len(spans); i++ {
			if spans[i].Min-spans[i-1].Max < spans[at].Min-spans[at-1].Max {
				at = i
			}
		}
		spans[at-1].Max = spans[at].Max
		spans = slices.Delete(spans, at, at+1)
	}
	return spans
}

func length(spans []span) (ms int64) {
	for _, s := range spans {
		ms += s.Max - s.Min + 1
	}
	return ms
}
