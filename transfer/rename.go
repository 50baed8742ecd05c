package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"go.yaml.in/yaml/v2"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/series"
)

// A rename has these steps. The server has each sample under its old labels, its new labels or both at all times.
//
//  1. survey reads the selected series, and assign gives them their new labels. The rules must leave
//     their own results alone, or another run would rename those again.
//  2. checkNewSeries reads the series that have the new labels. Within the times of an old series they may
//     have only copies of its samples, as an earlier run leaves them.
//  3. Apply writes the copies, and reads both sides again to compare them.
//  4. Apply deletes the old series.
//  5. endOldSeries ends what is left of them before the start.
//
// Steps 3 and 4 run in turns, the newest days first. So a rule waits only as long as the days that it reads take.
// Outside those days a series has the old labels up to some time and the new ones afterwards, as before the rename.

// lookback is for how many milliseconds a query sees a sample by default.
const lookback = 5 * 60_000

// arrivalMax is how long after its time a sample of a working sender may arrive.
const arrivalMax = time.Minute

// turnBytesMax bounds the writes of a turn that has several days. A follower may have less free space than its leader.
const turnBytesMax = 64 << 20

// rename is a Correction that gives series other labels.
type rename struct {
	corrector
	rules   RenameRules
	filter  Filter
	planned time.Time

	selected   map[string]*oldSeries // by their encoded labels
	renamed    map[string]*newSeries
	old, fresh Source
	// halfDeleted are the archived times of an interrupted run, which has checked them for collisions. Such a day lies in
	// several objects and on the disks, and that run may have deleted only some of these parts. An old series may then
	// have holes, and show values that a greater one had hidden. Its copies are right, and win again.
	halfDeleted reach
}

type oldSeries struct {
	labels labels.Labels
	as     series.Labels // nil: the series stays
	times  reach         // without stale markers
	count  tallied
	// From this time on, the new series has other samples. The old series' stale marker must not end those.
	followed int64
	// goesOn is the first sample after the range, if the last sample within the range is still visible then.
	goesOn int64
	// hasLater says that a value follows the range that soon.
	hasLater bool
	// stored includes stale markers.
	stored reach
	// edge is the later of the retention's edges for the old and the new labels.
	edge int64
	// changes says that the rules give the series other labels.
	changes bool
}

// newSeries has the old series that become one series, in the order of their times.
type newSeries struct{ from []*oldSeries }

// PlanRename checks that rules can relabel the samples that f selects. F needs one selector and an end.
func PlanRename(ctx context.Context, f Filter, rules RenameRules, server *Target, o Options) (Correction, error) {
	r := &rename{corrector: corrector{server: server, options: o}, rules: rules, filter: f}
	return r, r.plan(ctx)
}

func (r *rename) plan(ctx context.Context) (err error) {
	r.planned = time.Now()
	r.preview = Preview{}
	r.deletions = nil
	r.load = writeLoad{}
	r.selected = map[string]*oldSeries{}
	r.renamed = map[string]*newSeries{}
	selector := r.filter.Selectors[0]
	r.old = r.stored(selector)
	if r.preview.times, err = r.findRange(ctx); err != nil {
		return err
	}
	surveyDay := func(day Part) error { return rowFilter(r.survey).read(ctx, r.old, day, nil) }
	if err := r.eachDay(r.preview.times, "reading", surveyDay); err != nil {
		return err
	}
	if err := r.assign(ctx); err != nil || r.edges.refusal != nil || r.preview.Series == 0 {
		return cmp.Or(err, r.edges.refusal)
	}
	if r.isRecent() {
		r.preview.notes = append(r.preview.notes, "the series have samples of the last minute, so the command waits up to a minute for "+
			"late samples. If a sender still writes the old labels, change it, and repeat the command")
	}
	if err := r.checkOldSeries(); err != nil {
		return err
	}
	if err := r.checkSpace(ctx); err != nil {
		return err
	}
	after := Part{from: r.preview.times.max + 1, to: r.preview.times.max + lookback}
	if err := rowFilter(r.surveyAfter).read(ctx, r.old, after, nil); err != nil {
		return err
	}
	return r.checkNewSeries(ctx)
}

// findRange returns the times of the selected samples that this run can rename.
func (r *rename) findRange(ctx context.Context) (times reach, err error) {
	selector := r.filter.Selectors[0]
	times.min, times.max = r.filter.bounds()
	rules, err := yaml.Marshal(r.rules)
	if err := cmp.Or(err, r.edges.ask(ctx, r.server), r.findGap(ctx, selectorText(selector)+string(rules), times)); err != nil {
		return nowhere, err
	}
	if r.interrupted != nowhere { // Newer samples of the old series would enclose the days that are done.
		times.max = min(times.max, r.interrupted.max)
		r.preview.notes = append(r.preview.notes, "the command goes on with an interrupted run, and renames nothing after "+timeText(times.max))
	}
	if err := r.checkSamplesKept(ctx, selector, times); err != nil {
		return nowhere, err
	}
	for {
		if r.edges.refusal != nil { // The series may need a still later start.
			times.min = r.edges.start
		}
		if times.min > times.max {
			return nowhere, nil
		}
		found, err := r.server.previewDeletion(ctx, []string{selectorText(selector)}, times)
		if !r.edges.refuseArchived(err) || r.edges.start <= times.min {
			r.halfDeleted = found.archived.within(r.interrupted)
			return found.times, err
		}
	}
}

// isRecent reports whether an old series may have had samples on their way when the plan was made.
func (r *rename) isRecent() bool {
	for _, s := range r.selected {
		if s.as != nil && r.planned.Sub(time.UnixMilli(s.times.max)) < arrivalMax {
			return true
		}
	}
	return false
}

// survey is a rowFilter that records the selected series.
func (r *rename) survey(ls series.Labels) (series.Labels, func(point) bool, error) {
	s := r.selected[string(ls)]
	if s == nil {
		decoded, err := ls.Decode(new(labels.ScratchBuilder))
		if err := cmp.Or(err, checkRoom(len(r.selected))); err != nil {
			return nil, nil, err
		}
		s = &oldSeries{times: nowhere, stored: nowhere, followed: math.MaxInt64, goesOn: math.MaxInt64}
		s.changes = !labels.Equal(decoded, r.rules.apply(decoded))
		r.selected[string(ls)] = s
	}
	return nil, func(p point) bool {
		if s.changes {
			r.load.include(ls, s.stored, p)
		}
		s.count.include(p)
		s.stored = s.stored.with(p.t)
		if !p.stale {
			s.times = s.times.with(p.t)
		}
		return false
	}, nil
}

// surveyAfter is a rowFilter for the samples that follow the range.
func (r *rename) surveyAfter(ls series.Labels) (series.Labels, func(point) bool, error) {
	s := r.selected[string(ls)]
	return nil, func(p point) bool {
		if s != nil && s.stored.max == s.times.max && p.t < s.times.max+lookback {
			s.goesOn = min(s.goesOn, p.t)
			s.hasLater = s.hasLater || !p.stale
		}
		return false
	}, nil
}

// assign applies the rules, and chooses what to delete.
func (r *rename) assign(ctx context.Context) error {
	all, err := decodeAll(r.selected)
	if err != nil {
		return err
	}
	var changed, results, spared []labels.Labels
	var differing []string
	r.preview.times = nowhere
	for _, ls := range all {
		s, result := r.selected[labelsKey(ls)], r.rules.apply(ls)
		if !s.changes || s.times == nowhere {
			spared = append(spared, ls)
			continue
		}
		if !result.Has(series.MetricName) {
			return fmt.Errorf("the rules leave %s without a metric name", ls)
		}
		if r.filter.wants(result) {
			if again := r.rules.apply(result); !labels.Equal(again, result) {
				return fmt.Errorf("the rules turn %s into %s, and a repeated command would turn that into %s: "+
					"narrow --match or the rules, so that they leave the new series alone", ls, result, again)
			}
			spared = append(spared, result)
		}
		for _, name := range labelNamesOf([]labels.Labels{ls, result}) {
			if ls.Get(name) != result.Get(name) && !slices.Contains(differing, name) {
				differing = append(differing, name)
			}
		}
		changed = append(changed, ls)
		results = append(results, result)
		r.include(s, ls, result)
	}
	if n := len(all) - len(changed); n > 0 {
		r.preview.notes = append(r.preview.notes, fmt.Sprintf("the rules leave %d of the selected series alone", n))
	}
	if len(spared) == 0 {
		differing = nil
	}
	if len(changed) == 0 {
		return nil
	}
	selector := coveringSelector(results)
	r.fresh = r.stored(selector)
	r.deletions = exactSelectors(r.filter.Selectors[0], changed, spared, differing)
	r.narrowGap(ctx, slices.Concat(changed, results))
	slices.SortFunc(results, labels.Compare)
	return cmp.Or(r.checkWritable(ctx, slices.CompactFunc(results, labels.Equal)), r.checkSamplesKept(ctx, selector, r.preview.times))
}

// include adds a series to the plan.
func (r *rename) include(s *oldSeries, ls, result labels.Labels) {
	s.labels = ls
	s.as = series.AppendLabels(nil, result)
	into := cmp.Or(r.renamed[string(s.as)], &newSeries{})
	into.from = append(into.from, s)
	r.renamed[string(s.as)] = into
	before, after := r.edges.check(ls, s.times.min), r.edges.check(result, s.times.min)
	s.edge = max(before, after)
	if after > before && s.times.min < after {
		r.edges.refuse(r.edges.clearOf(after), fmt.Errorf("the retention keeps %s only from %s on", result, gap.TimeText(after)))
	}
	p := &r.preview
	p.times = p.times.hull(s.stored)
	p.Series++
	p.removed.floats += s.count.floats
	p.removed.histograms += s.count.histograms
	p.written = p.removed
	if p.Series <= previewSeriesMax {
		p.changes = append(p.changes, fmt.Sprintf("%s becomes %s", ls, result))
	}
}

// checkOldSeries refuses old series that become one series, unless one ends before the next begins.
func (r *rename) checkOldSeries() error {
	for _, into := range r.renamed {
		slices.SortStableFunc(into.from, func(x, y *oldSeries) int { return cmp.Compare(x.times.min, y.times.min) })
		for i, next := range into.from[1:] {
			s := into.from[i]
			if s.times.meets(next.times) {
				return fmt.Errorf("%w: %s and %s both become %s, and overlap from %s on: keep a label that tells them apart",
					ErrCollision, s.labels, next.labels, s.as, timeText(next.times.min))
			}
			s.followed = next.times.min
		}
	}
	return nil
}

// checkNewSeries takes step 2.
func (r *rename) checkNewSeries(ctx context.Context) error {
	present := 0
	var margin int64 // for both reads of a day
	overlapping := rowFilter(func(ls series.Labels) (series.Labels, func(point) bool, error) {
		into := r.renamed[string(ls)]
		if into == nil {
			return nil, nil, nil
		}
		return ls, func(p point) bool {
			begun := sort.Search(len(into.from), func(i int) bool { return into.from[i].times.min > p.t })
			if p.stale || begun == 0 {
				return false
			}
			s := into.from[begun-1]
			if p.t > s.times.max {
				s.followed = min(s.followed, p.t)
				return false
			}
			present++
			return p.t >= s.edge+margin && !r.halfDeleted.has(p.t)
		}, nil
	})
	err := r.eachDay(r.preview.times.with(r.preview.times.max+lookback), "checking", func(day Part) error {
		margin = r.edges.lasting(0)
		stored := func(to Sink) error { return overlapping.read(ctx, r.fresh, day, to) }
		example, err := firstAbsent(ctx, stored, r.copiesOf(ctx, day, true), nowhere)
		if example != "" {
			return fmt.Errorf("%w: the server has another sample of %s, within the times of the series that gets those labels: "+
				"leave the overlap out with --start or --end, or delete one side of it", ErrCollision, example)
		}
		return err
	})
	if present > 0 {
		r.preview.notes = append(r.preview.notes, fmt.Sprintf("the new series already have %s with the same times and values, "+
			"as after an interrupted run. Each is kept once", readable.Plural(present, "sample")))
	}
	return err
}

// errArrived means that the plan is outdated.
var errArrived = errors.New("samples have arrived within the range since the preview: stop their sender, or choose an earlier --end")

// copiesOf reads a day of the old series under their new labels. Only all includes stale markers, and samples that are expiring.
func (r *rename) copiesOf(ctx context.Context, day Part, all bool) reading {
	day.to = min(day.to, r.preview.times.max)
	margin := r.edges.lasting(0)
	var arrived error
	copies := rowFilter(func(ls series.Labels) (series.Labels, func(point) bool, error) {
		s := r.selected[string(ls)]
		if s == nil && r.renamed[string(ls)] == nil { // The deletion might take this series.
			return nil, nil, errArrived
		}
		if s == nil || s.as == nil {
			return nil, nil, nil
		}
		return s.as, func(p point) bool {
			if p.stale {
				return all && s.times.min < p.t && p.t < s.followed
			}
			if !s.times.has(p.t) {
				arrived = errArrived
			}
			return s.times.has(p.t) && (all || p.t >= s.edge+margin)
		}, nil
	})
	return func(to Sink) error {
		err := copies.read(ctx, r.old, day, to)
		return cmp.Or(err, arrived)
	}
}

// Apply implements Correction.
func (r *rename) Apply(ctx context.Context) ([]string, error) {
	if r.isRecent() {
		if err := r.awaitLateSamples(ctx); err != nil {
			return nil, err
		}
	}
	trial := markers{}
	for key, into := range r.renamed {
		trial[key] = into.from[len(into.from)-1].times.max
	}
	if err := r.reserve(ctx, trial); err != nil {
		return nil, err
	}
	var pending error
	uncopied := 0
	for left := r.preview.times; left.min <= left.max; {
		var compared, deleted int
		times, err := r.beginTurn(ctx, left)
		if err == nil {
			compared, err = r.copyAll(ctx, times)
		}
		if err == nil {
			deleted, err = r.deleteSamples(ctx, r.deletions, times)
		}
		if errors.Is(err, errPending) {
			pending = fmt.Errorf("%w. The new series are complete", err)
		} else if err != nil {
			return r.finish(ctx, false, errors.Join(arrivedError(uncopied), fmt.Errorf("%w. The same command goes on", err)))
		}
		if times.min+edgeMargin > r.edges.lasting(r.edges.newest) {
			uncopied += max(deleted-compared, 0)
		}
		left.max = times.min - 1
	}
	r.warnOfOverlap()
	err := r.endOldSeries(ctx)
	return r.finish(ctx, err == nil, errors.Join(arrivedError(uncopied), pending, err))
}

// beginTurn returns the newest part of the times that are left, once the gap covers that part.
// The first turn has two days, and the turns double from there as far as the disk allows.
func (r *rename) beginTurn(ctx context.Context, left reach) (reach, error) {
	day := startOfDay(left.max)
	done := startOfDay(r.preview.times.max) - day
	times := reach{max(left.min, day-done-dayMilliseconds), left.max}
	bounded, _ := r.load.newest(times, turnBytesMax)
	times.min = max(times.min, min(bounded.min, day))
	// A deletion also counts expired samples that are still on disk. So their times get a turn of their own.
	if edge := r.edges.lasting(r.edges.newest); times.has(edge) {
		times.min = edge
	}
	if err := r.moveGap(ctx, times); err != nil {
		return nowhere, err
	}
	return r.fitTurn(ctx, times)
}

// warnOfOverlap names an old series that goes on beside its new one.
func (r *rename) warnOfOverlap() {
	var both []string
	for key, s := range r.selected {
		if s.as != nil && s.hasLater && s.followed != math.MaxInt64 {
			both = append(both, key)
		}
	}
	if len(both) > 0 {
		r.warnings = append(r.warnings, fmt.Sprintf("after %s, old series such as %s go on beside their new ones, so a sum counts both. "+
			"If they are copies, delete them from that time on", timeText(r.preview.times.max), series.Labels(slices.Min(both))))
	}
}

// arrivedError returns nil unless deletions have taken more samples than were compared.
func arrivedError(uncopied int) error {
	if uncopied == 0 {
		return nil
	}
	return fmt.Errorf("%s arrived within the range meanwhile, and may have been deleted without a copy: send those samples again",
		readable.Plural(uncopied, "sample"))
}

// copyAll takes step 3. It returns the server's count of the old samples that it has compared.
func (r *rename) copyAll(ctx context.Context, times reach) (int, error) {
	if err := r.write(ctx, renamedCopies{r, times}); err != nil {
		return 0, err
	}
	before, err := r.server.previewDeletion(ctx, r.deletions, times)
	if err != nil {
		return 0, err
	}
	err = r.eachDay(times, "comparing", func(day Part) error {
		stored := func(to Sink) error { return valuesOf(r.renamed).read(ctx, r.fresh, day, to) }
		return checkStored(ctx, r.copiesOf(ctx, day, false), stored, r.halfDeleted)
	})
	if err != nil {
		return 0, err
	}
	// A sample may have arrived for a day that had been compared.
	after, err := r.server.previewDeletion(ctx, r.deletions, times)
	if after.samples > before.samples {
		err = errArrived
	}
	return after.samples, err
}

// awaitLateSamples waits until working senders have delivered the range, and plans again.
func (r *rename) awaitLateSamples(ctx context.Context) error {
	r.filter.End = time.UnixMilli(r.preview.times.max)
	r.show("waiting for late samples")
	if err := r.server.pause(ctx, arrivalMax-max(time.Since(r.filter.End), 0)); err != nil {
		return err
	}
	return r.plan(ctx)
}
