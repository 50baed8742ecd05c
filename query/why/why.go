package why

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query"
)

// Kind classifies a Finding.
type Kind string

// The kinds of findings.
const (
	KindMetric     Kind = "metric"     // no metric has the name
	KindLabel      Kind = "label"      // no series has the label
	KindValue      Kind = "value"      // no series has a value that the matcher accepts
	KindApart      Kind = "apart"      // matchers match, but not the same series
	KindTarget     Kind = "target"     // the scrape target is down or dropped
	KindTime       Kind = "time"       // the series have samples only at other times
	KindWindow     Kind = "window"     // a window holds too few samples
	KindComparison Kind = "comparison" // it filters out every series
	KindBuckets    Kind = "buckets"    // the label le is missing
	KindJoin       Kind = "join"       // the sides of an operator have no partners
	KindOther      Kind = "other"      // an operation returns nothing for the series that it gets
)

// Report explains a result.
type Report struct {
	Empty    bool                    `json:"empty"`
	Findings []Finding               `json:"findings"`
	Warnings annotations.Annotations `json:"-"`
}

// Finding is a part of the query that is empty, although its own operands are not.
type Finding struct {
	Kind Kind   `json:"kind"`
	Expr string `json:"expr"`
	// Text is whole sentences, with code between backticks.
	Text string `json:"text"`
	// Metric is the name that an empty selector asks for, if it has one.
	Metric string `json:"metric,omitempty"`
	// Job is the scrape job of a target that this server knows.
	Job         string       `json:"job,omitempty"`
	Corrections []Correction `json:"corrections"`

	edits []edit
	// oneOf says that the edits are attempts at the same correction.
	oneOf bool
}

// Correction is a query that returns series.
type Correction struct {
	Text  string `json:"text"`
	Query string `json:"query"`
	// End is set if the query needs another time, and Start too for a range. Both are Unix seconds.
	Start float64 `json:"start,omitempty"`
	End   float64 `json:"end,omitempty"`

	edits int
}

// edit is a correction that has not been tried.
type edit struct {
	text  string // begins in lower case
	query string
	shift time.Duration // of the request's times
}

const (
	findingsMax = 5
	// editsMax bounds the edits that one correction combines.
	editsMax = 4
)

// Source is what the asker may read.
type Source struct {
	Samples storage.Queryable
	// Translate gives the query and its parts the meaning of their dialect. It is nil for PromQL.
	Translate func(*query.Request) error
	// Targets describes the targets of a selector without a metric's name. It may be nil.
	Targets func(ctx context.Context, selector string) (Targets, annotations.Annotations)
}

// Empty explains why r has no series, within the limits of one query. If one of them ends the search
// early, the report has a warning.
func Empty(ctx context.Context, engine *query.Engine, from Source, r query.Request, now time.Time) (report Report, err error) {
	p := &prober{
		from: from, request: r, lookback: cmp.Or(r.Lookback, engine.Lookback()), now: now,
		results: map[probe]result{}, targets: map[string]Targets{},
	}
	r.Query = "# Why is this empty?\n" + r.Query
	err = engine.RunGroup(ctx, from.Samples, r, func(ctx context.Context, g *query.Group) (err error) {
		p.group = g
		report, err = p.report(ctx)
		return err
	})
	return report, err
}

func (p *prober) report(ctx context.Context) (Report, error) {
	r := p.request
	whole, err := p.evaluate(ctx, p.over(r.Query))
	if err != nil {
		return Report{}, err
	}
	report := Report{Empty: whole.empty(), Findings: []Finding{}}
	if !report.Empty {
		return report, nil
	}
	s := &search{prober: p}
	s.run(ctx, r.Query)
	if _, limited := errors.AsType[*query.LimitError](s.err); s.err != nil && !limited {
		return Report{}, s.err
	}
	var offered []Correction
	for _, f := range s.findings {
		f.Corrections = p.corrections(ctx, f, offered)
		offered = append(offered, f.Corrections...)
		report.Findings = append(report.Findings, f)
	}
	report.Warnings = p.warnings
	for _, cut := range []error{s.err, p.cut} {
		if cut != nil {
			report.Warnings.Add(fmt.Errorf("the search for the cause is incomplete: %w", cut))
		}
	}
	return report, nil
}

// corrections returns the edits of f that lead to series with the fewest further edits, except those that
// another finding has offered.
func (p *prober) corrections(ctx context.Context, f Finding, offered []Correction) []Correction {
	list := []Correction{}
	fewest := editsMax
	for _, e := range f.edits {
		c, ok := p.try(ctx, e, nil)
		if !ok || c.edits > fewest {
			continue
		}
		if c.edits < fewest {
			fewest = c.edits
			list = list[:0]
		}
		same := func(other Correction) bool { return other.Query == c.Query && other.End == c.End }
		if !slices.ContainsFunc(offered, same) && !slices.ContainsFunc(list, same) {
			list = append(list, c)
		}
		if f.oneOf {
			break
		}
	}
	return list
}

// try runs an edit, which follows those described by before. If the result is still empty it edits again,
// since a query often has the same mistake twice.
func (p *prober) try(ctx context.Context, e edit, before []string) (Correction, bool) {
	asked := p.over(e.query)
	asked.start += e.shift.Milliseconds()
	asked.end += e.shift.Milliseconds()
	got, err := p.evaluate(ctx, asked)
	if err != nil {
		return Correction{}, false
	}
	texts := append(slices.Clip(before), e.text)
	if !got.empty() {
		text := strings.Join(slices.Compact(texts), ", and ")
		c := Correction{Text: strings.ToUpper(text[:1]) + text[1:], Query: e.query, edits: len(texts)}
		if e.shift != 0 {
			c.End = float64(asked.end) / 1000
		}
		if e.shift != 0 && asked.step != 0 {
			c.Start = float64(asked.start) / 1000
		}
		return c, true
	}
	if e.shift != 0 || len(texts) == editsMax {
		return Correction{}, false
	}
	next := &search{prober: p, keepsTime: true}
	next.run(ctx, e.query)
	if len(next.findings) == 0 {
		return Correction{}, false
	}
	for _, further := range next.findings[0].edits {
		if c, ok := p.try(ctx, further, texts); ok {
			return c, true
		}
	}
	return Correction{}, false
}

// search finds the empty parts of one query. After the first error its probes return nothing, and it
// takes no more findings.
type search struct {
	*prober
	root      parser.Expr
	keepsTime bool // it does not look for samples at other times
	findings  []Finding
	err       error
}

func (s *search) run(ctx context.Context, text string) {
	if s.root, s.err = s.group.Parse(text); s.err != nil {
		return
	}
	r := s.request
	s.explain(ctx, &s.root, scope{start: r.Start.UnixMilli(), end: r.End.UnixMilli()})
}

// ended reports whether the search has failed, has run out of time or has all its findings. A step that takes
// time by the size of the query asks first.
func (s *search) ended(ctx context.Context) bool {
	if s.err == nil && ctx.Err() != nil {
		s.err = errTimeout
	}
	return s.err != nil || len(s.findings) == findingsMax
}

func (s *search) add(f Finding) {
	known := slices.ContainsFunc(s.findings, func(other Finding) bool { return other.Text == f.Text })
	if s.err == nil && !known && len(s.findings) < findingsMax {
		s.findings = append(s.findings, f)
	}
}

// with returns the text of the query in which a node, or a field of one, has another value.
func with[T any](s *search, place *T, value T) string {
	saved := *place
	*place = value
	defer func() { *place = saved }()
	return s.root.String()
}
