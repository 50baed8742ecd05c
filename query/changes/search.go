package changes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query"
)

const (
	// metricsMax and jobsMax bound what one search reads.
	metricsMax = 10_000
	jobsMax    = 5
	// warningsMax bounds the warnings that are kept of the queries.
	warningsMax = 20
	// scanPart is how much of what is left a step may use, so that the search ends with a report.
	scanPart = 0.75
)

// Request is the question.
type Request struct {
	Query      string
	Start, End time.Time
	// Baseline is how long before Start the comparison begins; zero means four times the range,
	// and lets the search move the range to where the change began.
	Baseline time.Duration
	// Scope selects the other metrics; nil means those of the expression's jobs.
	Scope []*labels.Matcher
	// Jobs is by default NearJobs, or with a Scope OwnJobs.
	Jobs Jobs
	// Limit is the most findings in each list.
	Limit int
	// Translate gives a part of Query the meaning of its dialect. It is nil for PromQL.
	Translate func(*query.Request) error
	// TypeOf returns the type of a metric, or nothing if it is not known.
	TypeOf func(name string) model.MetricType
}

type search struct {
	group    *query.Group
	request  Request
	expr     parser.Expr
	grid     grid
	scope    []*labels.Matcher // of the metrics that are being read
	report   *Report
	warnings annotations.Annotations
	// history tells whether any table has had a baseline. Without one, all series would seem to be new.
	history bool
	// firing means that the onset is where the condition of the expression began to hold.
	firing bool
	// What the scan of the metrics has found, and what it has skipped for each reason.
	candidates []*Finding
	rollouts   []*Finding
	skipped    map[string]*Names
	// drawn are the best candidates, with their queries and sentences. Some may not stand out.
	drawn []*Finding
	// alternatives are the best label sets of a ratio. They are drawn only if the leads have room.
	alternatives []*Finding
	// rows has the most rows that a table had, by metric and job. Areas overlap, and nothing may count twice.
	rows      map[string]map[string]int
	otherJobs map[string]bool
	// workload is nil unless the expression is about one workload or one namespace of Kubernetes.
	workload *workload
}

// Find searches with the queries of a group. If time runs short or a metric exceeds a limit, the report says what it lacks.
func Find(ctx context.Context, group *query.Group, r Request) (*Report, annotations.Annotations, error) {
	expr, err := group.Parse(r.Query)
	if err != nil {
		return nil, nil, err
	}
	if expr.Type() != parser.ValueTypeVector || len(selectors(expr)) == 0 {
		return nil, nil, &query.InvalidError{Err: errors.New("the expression must select series and return an instant vector")}
	}
	if r.Scope == nil {
		r.Jobs = cmp.Or(r.Jobs, NearJobs)
	}
	s := &search{group: group, request: r, expr: expr, skipped: map[string]*Names{}}
	s.rows = map[string]map[string]int{}
	s.otherJobs = map[string]bool{}
	s.report = &Report{Findings: []*Finding{}, Rollouts: []*Finding{}, Labels: []*Finding{}, Metrics: []*Finding{}, Notes: []string{}}
	s.report.Leads = []*Finding{}
	s.report.ReadFrom = r.Start.Unix()
	steps := []func(context.Context) error{s.chooseGrid, s.checkDeltas, s.findOnset, s.explain, s.findWorkload, s.chooseScope, s.scanAll}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, nil, err
		}
	}
	if !s.history {
		s.report.Labels = []*Finding{}
		s.note("There are too few samples before the range to compare it with. Mark a later or a shorter range.")
		s.leadWithWorkload()
		return s.report, s.warnings, nil
	}
	if silent, err := s.explainSilence(ctx); err != nil {
		return nil, nil, err
	} else if silent {
		return s.report, s.warnings, nil
	}
	if err := s.rankRollouts(ctx); err != nil {
		return nil, nil, err
	}
	if err := s.rank(ctx, s.candidates); err != nil {
		return nil, nil, err
	}
	s.chooseLeads()
	s.leadWithWorkload()
	early, cancel := withPartOfTime(ctx, scanPart)
	defer cancel()
	if err := s.fillLeads(early); err != nil {
		if ctx.Err() != nil || early.Err() == nil && !skippable(err) {
			return nil, nil, err
		}
		s.note("The next best labels were left out, because %v.", err)
	}
	all := slices.Concat(s.report.Findings, s.report.Labels, s.report.Metrics)
	if len(all) == 0 {
		s.remark("Nothing that was searched stands out from its noise and its trend.")
	} else if !slices.ContainsFunc(all, func(f *Finding) bool { return !f.Daily }) {
		s.remark("Nothing that was searched stands out from its noise, its trend and the day before.")
	}
	return s.report, s.warnings, nil
}

func (s *search) note(format string, args ...any) {
	s.report.Notes = append(s.report.Notes, fmt.Sprintf(format, args...))
}

// remark adds a note that does not mean that the search was cut.
func (s *search) remark(format string, args ...any) {
	s.note(format, args...)
	s.report.Remarks = append(s.report.Remarks, fmt.Sprintf(format, args...))
}

func (g grid) request(text string) query.Request {
	return query.Request{Query: text, Start: time.Unix(g.time(0), 0), End: time.Unix(g.end, 0), Step: time.Duration(g.step) * time.Second}
}

// run evaluates a query at the times of a grid.
func (s *search) run(ctx context.Context, text string, g grid, use func(promql.Matrix) error) error {
	warnings, err := s.group.Range(ctx, g.request(text), use)
	s.warn(warnings)
	return err
}

// warn keeps warnings, but for remarks on the form that the search chose. Those of the storage have room of their own.
func (s *search) warn(warnings annotations.Annotations) {
	for _, w := range warnings {
		room := warningsMax
		if errors.Is(w, annotations.PromQLInfo) || errors.Is(w, annotations.PromQLWarning) {
			room /= 2
		}
		remark := errors.Is(w, annotations.PossibleNonCounterInfo) || errors.Is(w, annotations.PossibleNonCounterLabelInfo)
		if len(s.warnings) < room && !remark {
			s.warnings.Add(errors.Join(w)) // Its position is in a query that the client has not seen.
		}
	}
}

// chooseGrid follows the interval between the samples of the expression's first selector.
func (s *search) chooseGrid(ctx context.Context) error {
	selector := &parser.VectorSelector{LabelMatchers: selectors(s.expr)[0].LabelMatchers}
	interval, err := s.sampleInterval(ctx, selector.String(), 60, 300, 1800)
	if err != nil {
		return err
	}
	s.setGrid(newGrid(s.request, cmp.Or(interval, 60)))
	return nil
}

func (s *search) setGrid(g grid) {
	s.grid = g
	s.report.ReadFrom = min(s.report.ReadFrom, g.time(0)-g.step)
	s.report.BaselineStart = s.grid.time(0)
	s.report.Start = s.grid.time(s.grid.before - 1)
	s.report.End = s.grid.end
	s.report.Step = s.grid.step
}

// sampleInterval estimates the seconds between the samples of a selector's densest series. It uses the first window
// that holds three samples, and returns 0 if none does.
func (s *search) sampleInterval(ctx context.Context, selector string, windows ...int64) (int64, error) {
	probe := cmp.Or(s.grid, newGrid(s.request, 1))
	for _, window := range windows {
		window = max(probe.step, window)
		most := 0.0
		err := s.run(ctx, "max(count_over_time("+selector+brackets(window)+"))", probe, func(m promql.Matrix) error {
			for _, series := range m {
				for _, p := range series.Floats {
					most = max(most, p.F)
				}
			}
			return nil
		})
		if err != nil && !skippable(err) {
			return 0, err
		}
		if most >= 3 {
			return int64(math.Ceil(float64(window) / most)), nil
		}
	}
	return 0, nil
}

// skippable reports whether an error concerns only one query.
func skippable(err error) bool {
	_, limit := errors.AsType[*query.LimitError](err)
	return limit || strings.Contains(err.Error(), "same labelset")
}

// chooseScope takes the jobs of the expression's series, within the cluster, namespace, instance and host that it names.
func (s *search) chooseScope(ctx context.Context) error {
	s.scope = s.request.Scope
	if s.scope != nil {
		return nil
	}
	all := selectors(s.expr)
	var jobs []string
	for _, selector := range all {
		values, warnings, err := s.group.LabelValues(ctx, "job", s.grid.span(), jobsMax+1, selector.LabelMatchers)
		if err != nil {
			return err
		}
		s.warn(warnings)
		jobs = append(jobs, values...)
	}
	slices.Sort(jobs)
	jobs = slices.Compact(jobs)
	if len(s.report.Labels) > 0 && len(jobs) > 1 && s.fault() {
		best := s.report.Labels[0]
		if job := best.Labels["job"] + best.Implied["job"]; job != "" {
			jobs = []string{job}
		}
	}
	if len(jobs) > jobsMax {
		jobs = jobs[:jobsMax]
		s.note("The expression has more than %d jobs, and only the first were searched. Name a job to search another.", jobsMax)
	}
	common := matchersOf(all[0])
	for _, other := range all[1:] {
		theirs := matchersOf(other)
		maps.DeleteFunc(common, func(m matcherKey, _ bool) bool { return !theirs[m] })
	}
	for _, m := range all[0].LabelMatchers {
		everywhere := common[matcherKey{m.Type, m.Name, m.Value}]
		namesPlace := slices.Contains([]string{"cluster", "namespace", "instance", "host_name"}, m.Name)
		if everywhere && (namesPlace || m.Name == "job" && len(jobs) == 0) {
			s.scope = append(s.scope, m)
		}
	}
	if len(jobs) > 0 {
		s.scope = append(s.scope, oneOf("job", jobs, ""))
	}
	return nil
}

// withPartOfTime returns a context that ends after a part of the time that ctx has left.
func withPartOfTime(ctx context.Context, part float64) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Duration(part*float64(time.Until(deadline))))
}
