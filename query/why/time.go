package why

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
)

// The search for a last sample reads spans that grow backwards. Their lengths are powers of two, in
// milliseconds, so that each divides into equal windows down to the precision.
const (
	precision  = 1 << 10
	firstSpan  = 1 << 22 // 70 minutes
	lastSpan   = 1 << 40 // 35 years
	spanGrowth = 8
	spanSteps  = 64
)

// otherTime explains a selector whose series have no samples at its steps. Its place is nil within a
// range selector.
func (s *search) otherTime(ctx context.Context, n *parser.VectorSelector, c scope, place *parser.Expr) {
	bare := &parser.VectorSelector{Name: n.Name, LabelMatchers: n.LabelMatchers}
	f := Finding{
		Kind: KindTime, Expr: n.String(), Metric: metricOf(n),
		Text: code(bare.String()) + " has no sample at the times that the query reads.",
	}
	if s.keepsTime || c.computed {
		s.add(f)
		return
	}
	nearest, found := s.lastSample(ctx, bare, span{math.MinInt64, c.end})
	if !found {
		nearest, found = s.firstSample(ctx, bare, span{c.end, s.now.UnixMilli()})
	}
	when := time.UnixMilli(nearest).UTC().Format("2006-01-02 15:04:05 UTC")
	if age := s.now.UnixMilli() - nearest; age > 0 {
		when += ", " + roughly(age) + " ago"
	}
	switch {
	case !found:
	case nearest > c.end:
		f.Text += " Its samples are all later. The first one is from " + when + "."
		// A rate or a graph needs more than the first sample.
		if newest, ok := s.lastSample(ctx, bare, span{c.end, s.now.UnixMilli()}); ok {
			f.edits = s.goTo(newest - c.end)
			f.edits[0].text = "go to the last sample"
		}
	case nearest > c.start && s.request.Step > 0 && c.subqueries == nil:
		f.Text = code(bare.String()) + " has samples in this range, but only between the steps. The last of them is from " + when + "."
		if place != nil {
			window := &parser.MatrixSelector{VectorSelector: n, Range: s.request.Step}
			call := &parser.Call{Func: parser.Functions["last_over_time"], Args: parser.Expressions{window}}
			f.edits = []edit{{text: "use `last_over_time`", query: with(s, place, parser.Expr(call))}}
		}
	default:
		f.Text += " The last one before them is from " + when + "."
		f.edits = s.goTo(nearest - c.end)
	}
	s.add(f)
}

// goTo returns the edit that moves the request by at least so many milliseconds: by whole steps, or else
// by whole seconds.
func (s *search) goTo(ms int64) []edit {
	step := cmp.Or(s.request.Step, time.Second).Milliseconds()
	ms = int64(math.Ceil(float64(ms)/float64(step))) * step
	return []edit{{text: "go to that time", query: s.request.Query, shift: time.Duration(ms) * time.Millisecond}}
}

// lastSample returns the time of a selector's last sample in a span, or up to the precision more.
func (s *search) lastSample(ctx context.Context, n *parser.VectorSelector, in span) (at int64, found bool) {
	if in.to <= in.from || !s.exists(ctx, in, n.LabelMatchers...) {
		return 0, false
	}
	to := in.to
	for length := int64(firstSpan); length <= lastSpan && to > in.from; length *= spanGrowth {
		if at, found = s.narrow(ctx, n, to, length, slices.Max); found {
			return at, true
		}
		to -= length
	}
	return 0, false
}

// firstSample is like lastSample. The span lacks its start.
func (s *search) firstSample(ctx context.Context, n *parser.VectorSelector, in span) (at int64, found bool) {
	if in.to <= in.from || !s.exists(ctx, in, n.LabelMatchers...) {
		return 0, false
	}
	to := in.from
	for length := int64(firstSpan); length <= lastSpan && to < in.to && !found; length *= spanGrowth {
		to += length
		at, found = s.narrow(ctx, n, to, length, slices.Min)
	}
	return at, found
}

// narrow finds a sample in the span of a length that ends at to. pick chooses among the windows that have samples.
func (s *search) narrow(ctx context.Context, n *parser.VectorSelector, to, length int64, pick func([]int64) int64) (at int64, found bool) {
	for length > precision {
		step := max(length/spanSteps, precision)
		text := fmt.Sprintf("count(last_over_time(%s[%dms]))", n, step)
		got := s.ask(ctx, probe{text: text, start: to - length + step, end: to, step: step})
		if got.empty() { // Within a window that had samples, this means that they are downsampled.
			break
		}
		to = pick(got.times)
		length = step
		found = true
	}
	return to, found
}

// roughly prints milliseconds with at most two units.
func roughly(ms int64) string {
	d := time.Duration(ms) * time.Millisecond
	switch {
	case d >= 24*time.Hour:
		d = d.Round(time.Hour)
	case d >= time.Hour:
		d = d.Round(time.Minute)
	default:
		d = d.Round(time.Second)
	}
	return model.Duration(d).String()
}
