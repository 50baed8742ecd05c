package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/rules/definition"
)

// backfillSteps is how many evaluations of a rule one range query covers.
const backfillSteps = 720

// backfill is a Source whose samples are the results of recording rules in the past.
type backfill struct {
	server   *Target
	filter   Filter
	files    []definition.File
	rules    []recording // each after those that it reads
	interval time.Duration
	lookback int64  // the server's, in milliseconds
	parts    []Part // nil until the server has told its schedules

	incomplete map[string]bool   // names of the rules of which evaluations were left out
	warnings   map[string]string // by their subject
	skipped    map[string]int    // results that the server had, by the name of their rule
	tried      int               // The rules before this one have had a trial.
	trial      *trial            // nil while results are stored
}

type recording struct {
	definition.Inputs
	name   string
	labels labels.Labels
	step   int64 // milliseconds
	reads  []gap.Selection
	group  *definition.Group
	// mayHaveResults is false if the server had none when the rule began.
	mayHaveResults bool
	lookback       int64 // milliseconds; 0 means the server's
}

// OpenRules evaluates the recording rules of files on a server, over the times of a filter.
// It yields only the results that the server lacks. interval is for groups that name none; 0 means the server's.
func OpenRules(patterns []string, server *Target, f Filter, interval time.Duration) (Source, error) {
	if f.Start.IsZero() || f.End.IsZero() {
		return nil, errNoRange
	}
	files, err := readRuleFiles(patterns)
	if err != nil {
		return nil, err
	}
	rules, err := recordingsOf(files, f)
	if err != nil {
		return nil, err
	}
	return &backfill{
		server: server, filter: f, files: files, rules: rules, interval: interval,
		incomplete: map[string]bool{}, warnings: map[string]string{}, skipped: map[string]int{},
	}, nil
}

// readRuleFiles accepts each dialect, since the server has not told its own yet.
func readRuleFiles(patterns []string) ([]definition.File, error) {
	files := definition.Parser{Expression: definition.AnyExpression}.Files(patterns)
	for i, file := range files {
		if file.Broken == nil {
			continue
		}
		// A file that no dialect accepts keeps the errors of PromQL.
		if other := definition.AnyDialect().File(file.Path, file.Broken); len(other.Errors) == 0 {
			files[i] = other
		}
	}
	return files, definition.Errors(files)
}

// readIn gives the rules the meaning that they have on a server with these dialects.
func (b *backfill) readIn(dialects definition.Dialects) (err error) {
	p := definition.Parser{Expression: definition.AnyExpression, Dialects: dialects, Lookback: time.Duration(b.lookback) * time.Millisecond}
	for _, file := range b.files {
		for i := range file.Groups {
			if err := p.Reread(&file.Groups[i]); err != nil {
				return fmt.Errorf("%s: %w", file.Path, err)
			}
		}
	}
	b.rules, err = recordingsOf(b.files, b.filter)
	return err
}

// recordingsOf returns the recording rules of some files, each after those that it reads.
func recordingsOf(files []definition.File, f Filter) ([]recording, error) {
	var all []recording
	for _, file := range files {
		for _, g := range file.Groups {
			for i, r := range g.Rules {
				if r.Record == "" {
					continue
				}
				if call := g.Inputs[i].RangeDependent(); call != "" {
					return nil, fmt.Errorf("%s: rule %s cannot be backfilled, because it uses %s", file.Path, r.Record, call)
				}
				reads, err := selectionsOf(g.Inputs[i].Query, f)
				if err != nil {
					return nil, fmt.Errorf("%s: rule %s: %w", file.Path, r.Record, err)
				}
				rule := recording{Inputs: g.Inputs[i], name: r.Record, labels: g.RuleLabels(i), reads: reads, group: &g}
				if g.CatchesUp() && slices.Contains(rule.Metrics, r.Record) {
					return nil, fmt.Errorf("%s: rule %s cannot be backfilled, because it reads its own results: use a file without this rule", file.Path, r.Record)
				}
				all = append(all, rule)
			}
		}
	}
	if len(all) == 0 {
		return nil, errors.New("the files have no recording rules")
	}
	return inputsFirst(all), nil
}

// IsBackfill reports whether OpenRules has made a source.
func IsBackfill(s Source) bool {
	_, is := s.(*backfill)
	return is
}

// selectionsOf returns what a query reads over the times of a filter. Only their ends are exact.
func selectionsOf(query string, f Filter) ([]gap.Selection, error) {
	expr, err := definition.AnyExpression(query)
	if err != nil {
		return nil, err
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if call, ok := node.(*parser.Call); ok && call.Func.Name == "info" { // For gaps, info reads all series.
			names := slices.DeleteFunc(slices.Concat(parser.ExtractSelectors(&parser.Call{Args: call.Args[1:]})...),
				func(m *labels.Matcher) bool { return m.Name != model.MetricNameLabel })
			if len(names) == 0 {
				names = append(names, labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, "target_info"))
			}
			*call = parser.Call{Func: &parser.Function{}, Args: parser.Expressions{call.Args[0], &parser.VectorSelector{LabelMatchers: names}}}
		}
		return nil
	})
	return gap.Selections(expr, f.Start, f.End, 0), nil
}

// inputsFirst puts each rule after the rules of other names that it reads. Apart from that, the
// order stays.
func inputsFirst(all []recording) (ordered []recording) {
	byName := map[string][]int{}
	for i, r := range all {
		byName[r.name] = append(byName[r.name], i)
	}
	visited := make([]bool, len(all))
	var visit func(i int)
	visit = func(i int) {
		if visited[i] {
			return
		}
		visited[i] = true
		for _, name := range all[i].Metrics {
			for _, j := range byName[name] {
				if name != all[i].name {
					visit(j)
				}
			}
		}
		ordered = append(ordered, all[i])
	}
	for i := range all {
		visit(i)
	}
	return ordered
}

// Name implements Source.
func (b *backfill) Name() string { return readable.Plural(len(b.rules), "recording rule") }

// Close implements Source.
func (b *backfill) Close() error { return nil }

// Parts implements Source: a part is a rule. Import stores one before it reads the next.
func (b *backfill) Parts(ctx context.Context) ([]Part, error) {
	if b.parts == nil {
		if err := b.schedule(ctx); err != nil {
			return nil, err
		}
	}
	return slices.Clone(b.parts), nil
}

var errOverLimit = errors.New("the server cannot evaluate it")

// incompleteError holds the server's warning that an answer lacks data or is approximate.
type incompleteError struct{ warning string }

func (e *incompleteError) Error() string { return e.warning }

// Read implements Source. It asks for fewer steps at once while the server refuses a query.
func (b *backfill) Read(ctx context.Context, part Part, to Sink) error {
	r, p := b.rules[part.index], packer{to: to}
	// No warning tells that an input was not recorded in full.
	if i := slices.IndexFunc(r.Metrics, func(name string) bool { return name != r.name && b.incomplete[name] }); i >= 0 {
		b.leaveOut(r, part.from, part.to, fmt.Sprintf("it reads %s, which is incomplete", r.Metrics[i]), to)
		return nil
	}
	if err := b.tryAhead(ctx, part); err != nil {
		return err
	}
	b.rules[part.index].mayHaveResults = b.trial == nil && b.mayHaveResults(ctx, part)
	for from, steps := part.from, int64(backfillSteps); from <= part.to; {
		last := min(from+(steps-1)*r.step, part.to)
		err := b.record(ctx, part, from, last, &p)
		if errors.Is(err, errOverLimit) && steps > 1 {
			steps /= 2
			continue
		}
		if err != nil {
			return err
		}
		from = last + r.step
	}
	return p.flush()
}

// record stores the evaluations from one time to another, except those of which the server warns.
// It halves a range of which the server warns, as long as one of its ends is whole.
func (b *backfill) record(ctx context.Context, part Part, from, last int64, p *packer) error {
	r := b.rules[part.index]
	ask := func(from, last int64) (result []recorded, stored map[string]recorded, err error) {
		// One step earlier shows the series that end at from. An unknown warning counts too: results stay for long.
		result, err = b.query(ctx, r, max(from-r.step, part.from), last, func(w string) bool { return !aboutExpression.MatchString(w) })
		result = r.withoutOmitted(result)
		if err == nil && len(result) > 0 {
			stored, err = b.storedRounds(ctx, r, max(from-r.step, part.from), last)
		}
		return result, stored, err
	}
	result, stored, err := ask(from, last)
	if err == nil {
		joined := r.relabel(result)
		if err := b.checkUnread(part.index, joined); err != nil {
			return err
		}
		b.checkLimit(r, result)
		if err := b.dropCopied(ctx, part, joined, stored, reach{from, last}); err != nil {
			return err
		}
		if err := b.findMarkers(ctx, r, stored, from, last); err != nil {
			return err
		}
		skipped, err := r.pack(p, joined, stored, from, last)
		if skipped > 0 {
			b.skipped[r.name] += skipped
		}
		return err
	}
	warned, ok := errors.AsType[*incompleteError](err)
	if !ok {
		return err
	}
	for _, end := range []int64{from, last} {
		if from == last {
			break
		}
		_, _, err := ask(end, end)
		if _, ok := errors.AsType[*incompleteError](err); ok {
			continue
		}
		if err != nil {
			return err
		}
		middle := from + (last-from)/r.step/2*r.step
		if err := b.record(ctx, part, from, middle, p); err != nil {
			return err
		}
		return b.record(ctx, part, middle+r.step, last, p)
	}
	b.leaveOut(r, from, last, warned.warning, p.to)
	return nil
}

// checkLimit notes the first round of a rule that a running group would fail.
func (b *backfill) checkLimit(r recording, result []recorded) {
	withinLimit := r.group.Limit <= 0 || len(result) <= r.group.Limit
	noted := b.warnings["limit of "+r.name] != ""
	if withinLimit || noted || b.trial != nil {
		return
	}
	counts := map[model.Time]int{}
	for _, s := range result {
		for _, point := range s.points {
			counts[point.Timestamp]++
		}
	}
	for _, at := range slices.Sorted(maps.Keys(counts)) {
		if counts[at] > r.group.Limit {
			b.warnings["limit of "+r.name] = fmt.Sprintf("rule %s exceeds its group's limit of %d, first with %d series at %s: "+
				"backfill stores such rounds, but a running group fails them", r.name, r.group.Limit, counts[at], gap.TimeText(int64(at)))
			return
		}
	}
}

// Warnings implements Warner.
func (b *backfill) Warnings() []string { return slices.Sorted(maps.Values(b.warnings)) }

// leaveOut reports evaluations that are not stored.
func (b *backfill) leaveOut(r recording, from, last int64, why string, to Sink) {
	b.incomplete[r.name] = true
	var when plan.Times
	when.Add(from, last+r.step-1)
	to.Lost(Loss{
		Reason: "incomplete_input", N: int((last-from)/r.step + 1), When: when.String(),
		Example: fmt.Sprintf("evaluations that were not stored, as of %s: %s", r.name, why),
	})
}

// query evaluates some rounds. A warning that spoils the result is an incompleteError.
func (b *backfill) query(ctx context.Context, r recording, from, to int64, spoils func(warning string) bool) ([]recorded, error) {
	form := url.Values{"query": {r.Query}, "step": {fmt.Sprintf("%dms", r.step)}, "nocache": {"1"}, "histograms": {"exact"}}
	dialect := r.QueryDialect()
	form.Set("dialect", dialect)
	if dialect == metricsql.MetricsQL { // It would look back a whole step, which a running rule does not.
		r.lookback = cmp.Or(r.lookback, b.lookback)
	}
	if from == to { // windows may answer a single step roughly, without a warning
		form.Set("max_source_resolution", "raw")
	}
	if r.lookback > 0 {
		form.Set("lookback_delta", fmt.Sprintf("%dms", r.lookback))
	}
	setTime(form, "start", from)
	setTime(form, "end", to)
	reply, err := connect.PostForm(ctx, b.server.HTTP, b.server.URL+"/api/v1/query_range", nil, form)
	if err != nil {
		return nil, err
	}
	defer func() { _ = reply.Body.Close() }() // it was only read
	if reply.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(reply.Body, 4<<10)) // the status says enough without it
		if reply.StatusCode == http.StatusUnprocessableEntity {
			return nil, fmt.Errorf("%w: %s", errOverLimit, text)
		}
		return nil, fmt.Errorf("status %d: %s", reply.StatusCode, text)
	}
	var answer struct {
		Data     rangeAnswer
		Warnings []string
	}
	if err := json.NewDecoder(reply.Body).Decode(&answer); err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	for _, warning := range answer.Warnings {
		if spoils(warning) {
			return nil, &incompleteError{warning}
		}
	}
	return answer.Data.series()
}

type rangeAnswer struct {
	Result          model.Matrix
	ExactHistograms [][][]byte // by series and point
}

func (a rangeAnswer) series() ([]recorded, error) {
	list := make([]recorded, len(a.Result))
	for i, s := range a.Result {
		builder := labels.NewBuilder(labels.EmptyLabels())
		for name, v := range s.Metric {
			builder.Set(string(name), string(v))
		}
		list[i].labels = builder.Labels()
		for _, pair := range s.Values {
			list[i].points = append(list[i].points, recordedPoint{SamplePair: pair})
		}
		for j := range s.Histograms {
			if i >= len(a.ExactHistograms) || j >= len(a.ExactHistograms[i]) {
				return nil, errors.New("the server does not return native histograms exactly: upgrade it")
			}
			var h prompb.Histogram
			if err := h.Unmarshal(a.ExactHistograms[i][j]); err != nil {
				return nil, fmt.Errorf("read a histogram of %s: %w", s.Metric, err)
			}
			at := model.SamplePair{Timestamp: model.Time(h.Timestamp)}
			list[i].points = append(list[i].points, recordedPoint{SamplePair: at, native: h.ToFloatHistogram()})
		}
	}
	return list, nil
}

// pack adds the points from one time to another, and a stale marker wherever a series ends. It skips what is stored.
func (r recording) pack(p *packer, result, stored map[string]recorded, from, to int64) (skipped int, _ error) {
	for key, s := range result {
		before := stored[key]
		p.begin(s.labels)
		for i, point := range s.points {
			at, next := int64(point.Timestamp), to+r.step
			if i+1 < len(s.points) {
				next = int64(s.points[i+1].Timestamp)
			}
			var err error
			switch {
			case next == at:
				err = fmt.Errorf("two results become %s at %s", s.labels, point.Timestamp.Time().UTC().Format(time.RFC3339))
			case at < from:
			case before.has(at):
				skipped++
			case point.native != nil:
				err = p.histogram(at-point.early, 0, nil, point.native)
			default:
				err = p.float(at-point.early, 0, float64(point.Value))
			}
			ends := next > at+r.step && !before.has(at+r.step) && !before.marked[at+r.step]
			if point.yields {
				ends = point.lasts > 0 && at >= from
			}
			if err == nil && ends {
				err = p.float(at+cmp.Or(point.lasts, r.step), 0, math.Float64frombits(value.StaleNaN))
			}
			if err != nil {
				return skipped, err
			}
		}
	}
	return skipped, nil
}

type recorded struct {
	labels labels.Labels
	points []recordedPoint
	marked map[int64]bool // the rounds at which a stored series has its stale marker
}

type recordedPoint struct {
	model.SamplePair
	native *histogram.FloatHistogram // nil for a float
	// A round after a copy is stored early. A round before a copy yields to it, and lasts until a marker, if it needs one.
	early, lasts int64
	yields       bool
}

// withoutOmitted removes the values that are no results of the rule.
func (r recording) withoutOmitted(result []recorded) []recorded {
	for i := range result {
		result[i].points = slices.DeleteFunc(result[i].points, func(p recordedPoint) bool { return r.Omits(float64(p.Value)) })
	}
	return slices.DeleteFunc(result, func(s recorded) bool { return len(s.points) == 0 })
}

// relabel gives the series of a result the rule's name and labels, and joins those that become one.
func (r recording) relabel(result []recorded) map[string]recorded {
	joined := make(map[string]recorded, len(result))
	for _, s := range result {
		builder := labels.NewBuilder(s.labels)
		r.labels.Range(func(l labels.Label) { builder.Set(l.Name, l.Value) })
		ls := builder.Set(model.MetricNameLabel, r.name).Labels()
		key := ls.String()
		points := append(joined[key].points, s.points...)
		slices.SortFunc(points, func(a, b recordedPoint) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
		joined[key] = recorded{labels: ls, points: points}
	}
	return joined
}
