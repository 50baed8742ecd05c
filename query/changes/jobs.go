package changes

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Jobs says how far a search goes beyond its scope.
type Jobs string

// The choices of jobs.
const (
	// OwnJobs stays in the scope.
	OwnJobs Jobs = "own"
	// NearJobs follows a change's pods and hosts into the other jobs, and then reads nearSeriesMax of their other series.
	NearJobs Jobs = "near"
	// AllJobs reads as much of all jobs as the limits of a query allow.
	AllJobs Jobs = "all"
)

const (
	nearSeriesMax = 50_000
	// querySeries is the least number of series that a metric counts as.
	querySeries = 10
	// otherJobsMax and followedMax bound the other jobs, and the pods or hosts that are followed into them.
	otherJobsMax = 500
	followedMax  = 50
	// serverJob has the server's own metrics.
	serverJob = "varve"
)

// area is the metrics of a selector.
type area struct {
	scope    []*labels.Matcher
	job      string          // if the area is another job
	followed *labels.Matcher // if the area is some pods or hosts in all other jobs
	names    []string
	next     int // index into names
	series   int // read so far
}

// scanAll collects the changes of the scope's metrics, and then those of other jobs.
// It leaves a quarter of the time and of the bytes for ranking them.
func (s *search) scanAll(ctx context.Context) error {
	early, cancel := withPartOfTime(ctx, scanPart)
	defer cancel()
	defer s.group.Release()
	own := s.scope
	s.report.Selector = selectorText(own)
	err := s.scanAreas(early, []*area{{scope: own}}, math.MaxInt)
	goesBeyond := len(own) > 0 && (s.request.Jobs == AllJobs || s.request.Jobs == NearJobs)
	// If the whole scope is new, the past of other jobs would make its first samples look like a fault.
	allNew := !s.history && s.report.Expression != nil
	if err == nil && goesBeyond && !allNew {
		err = s.scanOthers(early, own)
	}
	if err != nil && early.Err() == nil && !skippable(err) {
		return err
	} else if err != nil {
		s.note("Not all jobs were searched, because %v.", err)
	}
	for _, reason := range slices.Sorted(maps.Keys(s.skipped)) {
		s.noteSkipped(*s.skipped[reason], reason)
	}
	return ctx.Err()
}

func selectorText(ms []*labels.Matcher) string {
	return (&parser.VectorSelector{LabelMatchers: ms}).String()
}

func (s *search) scanOthers(ctx context.Context, own []*labels.Matcher) error {
	ownJobs, err := s.labelValues(ctx, "job", otherJobsMax, own)
	if err != nil {
		return err
	}
	cluster := slices.DeleteFunc(slices.Clone(own), func(m *labels.Matcher) bool { return m.Name != "cluster" })
	others := slices.Clone(cluster)
	for _, job := range ownJobs {
		others = append(others, labels.MustNewMatcher(labels.MatchNotEqual, "job", job))
	}
	jobs, err := s.labelValues(ctx, "job", otherJobsMax, cluster)
	if err != nil {
		return err
	}
	var followed, rest []*area
	for _, m := range s.trails() {
		followed = append(followed, &area{scope: append(slices.Clone(others), m), followed: m})
	}
	narrow := slices.ContainsFunc(own, func(m *labels.Matcher) bool { return m.Name != "job" && m.Name != "cluster" })
	for _, job := range jobs {
		scope := append(slices.Clone(cluster), equal("job", job))
		if !slices.Contains(ownJobs, job) {
			if job == serverJob && s.lacksBaseline(ctx, scope) {
				// The history was imported or sent late, so all of the server's own series would look like a change.
				s.skip("Varve's own metrics", skippedSparse)
				continue
			}
			rest = append(rest, &area{scope: scope, job: job})
		} else if narrow && s.request.Jobs == AllJobs {
			rest = append(rest, &area{scope: scope}) // Only a part of this job has been read.
		}
	}
	most := nearSeriesMax
	if s.request.Jobs == AllJobs {
		most = math.MaxInt
	}
	if err := s.scanAreas(ctx, followed, most); err != nil {
		return err
	}
	return s.scanAreas(ctx, rest, most)
}

// lacksBaseline reports whether a scope has no samples before the range. After an error it says no, so the scope is searched.
func (s *search) lacksBaseline(ctx context.Context, scope []*labels.Matcher) bool {
	present, err := s.line(ctx, "count("+selectorText(scope)+")", s.grid)
	return err == nil && !slices.ContainsFunc(present[:s.grid.before], finite)
}

// trails select the pods and the hosts of the change in other jobs.
func (s *search) trails() (ms []*labels.Matcher) {
	symptoms := s.symptoms()
	for _, f := range symptoms[:min(len(symptoms), 2)] {
		pods, hosts := slices.Collect(maps.Keys(f.origin.places.pods)), slices.Collect(maps.Keys(f.origin.places.hosts))
		if len(pods) > 0 && len(pods) <= followedMax {
			ms = append(ms, oneOf("pod", pods, ""))
		}
		if len(hosts) > 0 && len(hosts) <= 2 { // A change on many hosts is not about a host.
			ms = append(ms, oneOf("node", hosts, ""), oneOf("host_name", hosts, ""), oneOf("instance", hosts, "(:[0-9]+)?"))
		}
	}
	slices.SortFunc(ms, func(a, b *labels.Matcher) int { return cmp.Compare(b.String(), a.String()) })
	return slices.CompactFunc(ms, func(a, b *labels.Matcher) bool { return a.String() == b.String() })
}

// labelValues says so if there are more than limit.
func (s *search) labelValues(ctx context.Context, name string, limit int, ms []*labels.Matcher) ([]string, error) {
	values, warnings, err := s.group.LabelValues(ctx, name, s.grid.span(), limit+1, ms)
	s.warn(warnings)
	if len(values) > limit {
		what := map[string]string{"job": "jobs", "__name__": "metrics"}[name]
		s.note("Only the first %d %s were searched. Narrow the search with a selector.", limit, what)
	}
	return values[:min(len(values), limit)], err
}

// scanAreas reads about seriesMax series at most. The area that has cost least goes next, so a large job hides no small one.
func (s *search) scanAreas(ctx context.Context, areas []*area, seriesMax int) (err error) {
	for _, a := range areas {
		if a.names, err = s.labelValues(ctx, "__name__", metricsMax, a.scope); err != nil {
			return err
		}
		a.scope = slices.DeleteFunc(slices.Clone(a.scope), func(m *labels.Matcher) bool { return m.Name == "__name__" })
	}
	for read := 0; ; {
		areas = slices.DeleteFunc(areas, func(a *area) bool { return a.next == len(a.names) })
		if len(areas) == 0 {
			return nil
		}
		a := slices.MinFunc(areas, func(a, b *area) int { return cmp.Compare(a.series, b.series) })
		switch {
		case ctx.Err() != nil:
			s.skipRest(a, "the time ran out")
		case s.group.Spent() > scanPart:
			s.skipRest(a, "the search has read nearly as many bytes as a query may")
		case read >= seriesMax:
			s.skipRest(a, fmt.Sprintf("only a search of all jobs reads more than %d series of other jobs", seriesMax))
		default:
			before := a.series
			if err := s.scanNext(ctx, a); err != nil {
				return err
			}
			a.series = max(a.series, before+querySeries)
			read += a.series - before
		}
	}
}

// scanNext reads the next metric of an area.
func (s *search) scanNext(ctx context.Context, a *area) error {
	if a.next == 0 && a.followed != nil {
		s.report.Followed = append(s.report.Followed, a.followed.String())
	}
	name := a.names[a.next]
	a.next++
	if name == "ALERTS" || name == "ALERTS_FOR_STATE" {
		s.skip(name, skippedAlerts)
		return nil
	}
	if strings.HasPrefix(name, "builtin:") || name == "varve_scraped_target" { // They only serve the built-in alerts.
		return nil
	}
	s.scope = a.scope
	empty := false
	err := s.scan(ctx, name, a.names, func(v *view, t *table) {
		empty = len(t.rows) == 0
		a.series += len(t.rows)
		if found := s.score(v, t, a); ctx.Err() == nil {
			s.candidates = append(s.candidates, found...)
			s.collectRollouts(name, t)
			s.count(name, t, a)
		}
	})
	var present []float64
	if err == nil && empty { // The index also lists metrics that have samples only at other times.
		present, err = s.line(ctx, "count(last_over_time("+s.selector(name, a.scope)+brackets(s.grid.step)+"))", s.grid)
	}
	switch {
	case ctx.Err() != nil:
		s.skip(name, "the time ran out")
	case err == nil && slices.ContainsFunc(present, finite):
		s.skip(name, skippedSparse)
	case err == nil:
	case skippable(err):
		s.skip(name, err.Error())
	default:
		return err
	}
	return nil
}

// count adds to the report's figures what is new in the table of a metric.
func (s *search) count(name string, t *table, a *area) {
	byJob := map[string]int{}
	for _, r := range t.rows {
		byJob[r.labels.Get("job")]++
	}
	for job, n := range byJob {
		job = strings.Clone(job)
		if s.rows[name] == nil {
			s.rows[name] = map[string]int{}
		}
		more := max(n-s.rows[name][job], 0)
		s.rows[name][job] += more
		s.report.Series += more
		if job != "" && (a.job != "" || a.followed != nil) {
			s.otherJobs[job] = true
		}
	}
	s.report.Searched = len(s.rows)
	s.report.OtherJobs = len(s.otherJobs)
}

func (s *search) skipRest(a *area, reason string) {
	if a.job != "" || a.followed != nil {
		s.skip(fmt.Sprintf("%d of the %d metrics of %s", len(a.names)-a.next, len(a.names), a.scope[len(a.scope)-1]), reason)
	} else {
		for _, name := range a.names[a.next:] {
			s.skip(name, reason)
		}
	}
	a.next = len(a.names)
}

func (s *search) skip(name, reason string) {
	if s.skipped[reason] == nil && len(s.skipped) >= warningsMax {
		reason = "of other limits"
	}
	if s.skipped[reason] == nil {
		s.skipped[reason] = &Names{}
	}
	if !slices.Contains(s.skipped[reason].First, name) {
		s.skipped[reason].add(name)
	}
}

// No search reads the metrics that are skipped for these reasons.
const (
	skippedAlerts = "alerts are effects of a change"
	skippedSparse = "there are too few samples"
)

func (s *search) noteSkipped(names Names, reason string) {
	if names.Count == 0 {
		return
	}
	list := strings.Join(names.First, ", ")
	if more := names.Count - len(names.First); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	say := s.note
	if reason == skippedAlerts || reason == skippedSparse {
		say = s.remark
	}
	say("Not searched, because %s: %s.", reason, list)
}
