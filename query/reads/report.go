package reads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/usage"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// broadAbove is how many metrics a selector may keep without being listed.
const broadAbove = 20

// Question asks for the report of one tenant.
type Question struct {
	Tenant string
	Since  time.Duration
	Ignore []string // selectors whose reads do not count

	Samples storage.Queryable
	Usage   usage.Source
	Rules   status.Report
	Parse   func(string) (parser.Expr, error)
	Hold    func(bytes int64) error
	// Views calls read with the queries of saved views, which are too many to hold at once. It may be nil.
	Views func(ctx context.Context, read func(query string) (valid bool)) error
}

// Report is the data of GET /api/v1/status/usage.
type Report struct {
	Tenant string `json:"tenant"`
	Since  string `json:"since"`
	// KnownSeconds is for how long no read was missed.
	KnownSeconds int64 `json:"knownSeconds"`
	// Date is the day of series and bytes.
	Date        string   `json:"date"`
	Bytes       int64    `json:"bytes"`
	UnreadBytes int64    `json:"unreadBytes"`
	MetricCount int      `json:"metricCount"`
	Metrics     []Metric `json:"metrics"` // the unread first, by bytes
	Broad       []Broad  `json:"broad,omitempty"`
	Ignored     []string `json:"ignored,omitempty"`
	// Obstacles and Missed say why there is no Policy. The user may accept Missed.
	Obstacles []string `json:"obstacles,omitempty"`
	Missed    []string `json:"missed,omitempty"`
	Policy    string   `json:"policy,omitempty"`
}

// Metric is a row of a Report.
type Metric struct {
	Name     string `json:"name"`
	Series   int64  `json:"series"`
	Bytes    int64  `json:"bytes"`
	LastRead string `json:"lastRead,omitempty"`
	By       string `json:"by,omitempty"`
	Unread   bool   `json:"unread"`
	// Spared is "new" or "built-in" for an unread metric that no policy names.
	Spared string `json:"spared,omitempty"`
	// Keep is set if a retention policy with match limits the whole metric.
	Keep string `json:"keep,omitempty"`
}

// Broad is a selector that keeps many metrics which nobody reads by name.
type Broad struct {
	Selector string `json:"selector"`
	Metrics  int    `json:"metrics"`
}

// survey is a report in the making.
type survey struct {
	Question
	now, start time.Time
	report     Report
	warnings   annotations.Annotations
	metrics    map[string]*stored
	families   map[string]entry // the last read of each
	selectors  map[key]entry    // likewise, by kind and text
}

type stored struct {
	series int64
	bytes  float64
	own    bool
	old    bool // It had samples on the day before the period.
}

// Report runs at the first shard's leader. The warnings say what the storage has left out.
func (r *Recorder) Report(ctx context.Context, q Question) (*Report, annotations.Annotations, error) {
	s := &survey{Question: q, now: r.o.Now().UTC(), metrics: map[string]*stored{}, families: map[string]entry{}, selectors: map[key]entry{}}
	s.start = s.now.Add(-q.Since)
	s.report = Report{Tenant: q.Tenant, Since: model.Duration(q.Since).String(), Metrics: []Metric{}}
	rows, err := r.gather(ctx, s)
	if err != nil {
		return nil, nil, fmt.Errorf("load the recorded reads: %w", err)
	}
	if peers := r.o.Regions(q.Tenant); len(peers) > 0 {
		s.report.Missed = append(s.report.Missed,
			"the tenant is shared with other regions, whose reads are unknown here: "+strings.Join(peers, ", "))
		rows = slices.DeleteFunc(rows, func(e entry) bool { return e.key == lapse(q.Tenant, lapseShared) })
	}
	s.readRows(rows)
	for _, step := range []func(context.Context) error{s.readStanding, s.measure, s.findOld, s.resolve} {
		if err := step(ctx); err != nil {
			return nil, nil, err
		}
	}
	s.rank()
	return &s.report, s.warnings, nil
}

// gather has all nodes send their entries, and returns the tenant's rows and those of all tenants.
func (r *Recorder) gather(ctx context.Context, s *survey) ([]entry, error) {
	asking, cancel := context.WithTimeout(ctx, sendMax)
	defer cancel()
	for _, result := range call.Each(asking, r.nodes(), func(ctx context.Context, n Node) (call.None, error) {
		if n.Name == r.o.Name {
			return call.None{}, r.flush(ctx)
		}
		return methodFlush.Ask(ctx, n.Send, n.Shard, call.None{})
	}) {
		name := "a node"
		if s.Tenant == tenant.Default {
			name = cmp.Or(result.From.Name, "the server")
		}
		switch {
		case result.Err == nil:
		case errors.Is(result.Err, errOff):
			s.refuse("%s records no reads: start it with --usage.record", name)
		default:
			s.refuse("%s does not respond, or cannot store its reads: see varve status", name)
		}
	}
	if err := r.tend(ctx); err != nil {
		s.refuse("the record of reads cannot be updated: %v", err)
	}
	if err := r.o.Group.Barrier(ctx); err != nil { // A successor may have taken the entries.
		return nil, err
	}
	common, err := r.list(tenantPrefix(""))
	if err != nil {
		return nil, err
	}
	own, err := r.list(tenantPrefix(s.Tenant))
	return append(common, own...), err
}

func (s *survey) refuse(format string, args ...any) {
	s.report.Obstacles = append(s.report.Obstacles, fmt.Sprintf(format, args...))
}

// recent reports whether a read's day reaches into the period.
func (s *survey) recent(read entry) bool { return read.isRead() && read.Value >= dayOf(s.start.Unix()) }

func (s *survey) readRows(rows []entry) {
	recording := len(s.report.Obstacles) == 0
	var known int64
	for _, e := range rows {
		if e.isRead() {
			s.include(e)
		}
		if e.Kind != kindBegan && e.Kind != kindLapse {
			continue
		}
		known = max(known, e.Value)
		switch at := time.Unix(e.Value, 0).UTC().Format("2006-01-02 15:04 UTC"); {
		case e.Value < s.start.Unix():
		case e.Kind == kindBegan:
			s.refuse("recording began at %s, less than %s ago: wait, or choose a shorter period", at, s.report.Since)
		default:
			s.report.Missed = append(s.report.Missed, fmt.Sprintf("before %s, %s", at, e.Text))
		}
	}
	if recording {
		s.report.KnownSeconds = max(s.now.Unix()-known, 0)
	}
	if !slices.ContainsFunc(rows, func(e entry) bool { return s.recent(e) && e.Reader != Rule && !builtIn(e.Text) }) {
		s.refuse("no client but rules has read your metrics in %s: ask the server or region that your dashboards use", s.report.Since)
	}
}

func (s *survey) include(read entry) {
	if read.Kind == kindName {
		s.families[family(read.Text)] = later(s.families[family(read.Text)], read)
	} else if k := (key{Kind: read.Kind, Text: read.Text}); s.recent(read) {
		s.selectors[k] = later(s.selectors[k], read)
	}
}

func later(a, b entry) entry {
	if cmp.Or(cmp.Compare(a.Value, b.Value), cmp.Compare(a.Reader, b.Reader)) > 0 {
		return a
	}
	return b
}

// family returns the name that the metrics of one histogram or summary share.
func family(name string) string {
	for _, suffix := range []string{"_bucket", "_sum", "_count"} {
		if base, ok := strings.CutSuffix(name, suffix); ok {
			return base
		}
	}
	return name
}

func builtIn(name string) bool {
	return strings.HasPrefix(name, "varve_") || slices.Contains([]string{"", "up", "ALERTS", "ALERTS_FOR_STATE"}, name)
}

// measure counts yesterday's series and bytes, or today's if yesterday has none.
func (s *survey) measure(ctx context.Context) error {
	const metricBytes = 512
	visit := func(ls labels.Labels, use series.Usage) (err error) {
		name := ls.Get(series.MetricName)
		m := s.metrics[name]
		if m == nil {
			m = &stored{own: builtIn(name)}
			s.metrics[strings.Clone(name)] = m
			err = s.Hold(int64(metricBytes + 3*len(name)))
		}
		m.series++
		m.bytes += use.DiskBytes
		m.own = m.own || ls.Get("job") == "varve"
		return err
	}
	for day := dayOf(s.now.Unix()) - daySeconds; day <= s.now.Unix() && len(s.metrics) == 0; day += daySeconds {
		s.report.Date = date(day)
		if err := s.visitDay(ctx, day, visit); err != nil {
			return err
		}
	}
	return nil
}

// findOld visits series, because a lookup of names may also return those of later times.
func (s *survey) findOld(ctx context.Context) error {
	day := dayOf(s.start.Unix()) - daySeconds
	found := false
	err := s.visitDay(ctx, day, func(ls labels.Labels, _ series.Usage) error {
		if m := s.metrics[ls.Get(series.MetricName)]; m != nil {
			m.old = true
			found = true
		}
		return nil
	})
	if !found {
		s.refuse("no metric has samples on %s, the day before the period, so all count as new: choose a shorter period", date(day))
	}
	return err
}

func (s *survey) visitDay(ctx context.Context, day int64, visit usage.Visitor) error {
	warnings, err := s.Usage.Usage(ctx, day*1000, (day+daySeconds)*1000-1, nil, visit)
	s.warnings.Merge(warnings)
	return err
}

func date(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.DateOnly) }

// resolve gives the reads of selectors to their metrics.
func (s *survey) resolve(ctx context.Context) error {
	parse := parser.NewParser(parser.Options{}).ParseMetricSelector
	ignored := map[string]bool{}
	for _, text := range s.Ignore {
		if ms, err := parse(text); err == nil {
			text = keyOf(ms, Other).Text
		}
		ignored[text] = true
	}
	byName := maps.Clone(s.families)
	for _, read := range s.selectors {
		if err := ctx.Err(); err != nil {
			return err
		}
		broad := Broad{Selector: read.Text}
		if read.Kind == kindAcross {
			broad.Selector = fmt.Sprintf("across-tenants-%08x", crc32.ChecksumIEEE([]byte(read.Text)))
		}
		if ignored[broad.Selector] {
			s.report.Ignored = append(s.report.Ignored, broad.Selector)
			continue
		}
		ms, _ := parse(read.Text) // Remote read takes matchers that PromQL cannot spell. Without them a selector reads more.
		names, err := s.selected(ctx, slices.DeleteFunc(ms, func(m *labels.Matcher) bool { return m == nil }))
		if err != nil {
			return err
		}
		for _, name := range names {
			s.include(entry{key{Kind: kindName, Reader: read.Reader, Text: name}, read.Value})
			if !s.recent(byName[family(name)]) {
				broad.Metrics++
			}
		}
		if broad.Metrics > broadAbove {
			s.report.Broad = append(s.report.Broad, broad)
		}
	}
	slices.Sort(s.report.Ignored)
	slices.SortFunc(s.report.Broad, func(a, b Broad) int { return cmp.Or(b.Metrics-a.Metrics, cmp.Compare(a.Selector, b.Selector)) })
	return nil
}

// selected returns the metrics of a selector at any time, since a recent query may have read old samples.
func (s *survey) selected(ctx context.Context, ms []*labels.Matcher) (names []string, err error) {
	if slices.ContainsFunc(ms, onOtherLabel) {
		return s.lookUp(ctx, ms)
	}
	for name := range s.metrics {
		if !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(name) }) {
			names = append(names, name)
		}
	}
	return names, ctx.Err()
}

// lookUp returns those measured metrics that have matching series.
func (s *survey) lookUp(ctx context.Context, ms []*labels.Matcher) (names []string, err error) {
	q, err := s.Samples.Querier(gap.Earliest, gap.Open)
	if err != nil {
		return nil, err
	}
	found, warnings, err := q.LabelValues(ctx, series.MetricName, &storage.LabelHints{}, ms...)
	s.warnings.Merge(warnings)
	for _, name := range found {
		if s.metrics[name] != nil {
			names = append(names, strings.Clone(name))
		}
	}
	return names, errors.Join(err, q.Close())
}

func (s *survey) rank() {
	r := &s.report
	var read []Metric
	for name, use := range s.metrics {
		last := s.families[family(name)]
		m := Metric{Name: name, Series: use.series, Bytes: int64(math.Round(use.bytes)), Unread: !s.recent(last)}
		if last.isRead() {
			m.LastRead = date(last.Value)
			m.By = last.Reader.String()
		}
		r.Bytes += m.Bytes
		if !m.Unread {
			read = append(read, m)
			continue
		}
		if use.own {
			m.Spared = "built-in"
		} else if !use.old {
			m.Spared = "new"
		}
		r.UnreadBytes += m.Bytes
		r.Metrics = append(r.Metrics, m)
	}
	bySize := func(a, b Metric) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name)) }
	slices.SortFunc(r.Metrics, bySize)
	slices.SortFunc(read, bySize)
	r.Metrics = append(r.Metrics, read...)
	r.MetricCount = len(r.Metrics)
}
