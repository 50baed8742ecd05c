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
//  4. Apply deletes the old series. A deletion is atomic, so another run finds a series whole or not at all.

// arrivalMax is how long after its time a sample of a working sender may arrive.
const arrivalMax = time.Minute

// rename is a Correction that gives series other labels.
type rename struct {
	corrector
	rules   RenameRules
	filter  Filter
	planned time.Time

	selected   map[string]*oldSeries // by their encoded labels
	renamed    map[string]*newSeries
	old, fresh Source
	deletions  []string
}

type oldSeries struct {
	labels labels.Labels
	as     series.Labels // nil: the series stays
	times  reach         // without stale markers
	count  tallied
	// From this time on, the new series has other samples. The old series' stale marker must not end those.
	followed int64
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
	r.selected = map[string]*oldSeries{}
	r.renamed = map[string]*newSeries{}
	selector := r.filter.Selectors[0]
	r.old = r.stored(selector)
	mint, maxt := r.filter.bounds()
	if err := r.server.checkSamplesKept(ctx, selector, reach{mint, maxt}); err != nil {
		return err
	}
	if _, r.preview.times, err = r.server.previewDeletion(ctx, []string{selectorText(selector)}, reach{mint, maxt}); err != nil {
		return err
	}
	surveyDay := func(day Part) error { return rowFilter(r.survey).read(ctx, r.old, day, nil) }
	if err := r.eachDay(r.preview.times, "reading", surveyDay); err != nil {
		return err
	}
	if err := r.assign(); err != nil || r.preview.Series == 0 {
		return err
	}
	if r.isRecent() {
		r.preview.notes = append(r.preview.notes, "the series have samples of the last minute, so the command waits up to a minute for "+
			"late samples. Newer samples keep the old labels: change their sender, and repeat the command")
	}
	if err := r.checkOldSeries(); err != nil {
		return err
	}
	return r.checkNewSeries(ctx)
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
		if err := checkRoom(len(r.selected)); err != nil {
			return nil, nil, err
		}
		s = &oldSeries{times: nowhere, followed: math.MaxInt64}
		r.selected[string(ls)] = s
	}
	return nil, func(p point) bool {
		s.count.include(p)
		if !p.stale {
			s.times = s.times.with(p.t)
		}
		return false
	}, nil
}

// assign applies the rules, and chooses what to delete.
func (r *rename) assign() error {
	all, err := decodeAll(r.selected)
	if err != nil {
		return err
	}
	var changed, results, spared []labels.Labels
	var differing []string
	for _, ls := range all {
		s, result := r.selected[labelsKey(ls)], r.rules.apply(ls)
		if labels.Equal(ls, result) || s.times == nowhere {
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
	if len(changed) > 0 {
		r.fresh = r.stored(coveringSelector(results))
		r.deletions = exactSelectors(r.filter.Selectors[0], changed, spared, differing)
	}
	return nil
}

// include adds a series to the plan.
func (r *rename) include(s *oldSeries, ls, result labels.Labels) {
	s.labels = ls
	s.as = series.AppendLabels(nil, result)
	into := cmp.Or(r.renamed[string(s.as)], &newSeries{})
	into.from = append(into.from, s)
	r.renamed[string(s.as)] = into
	p := &r.preview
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
			if s := into.from[begun-1]; p.t > s.times.max {
				s.followed = min(s.followed, p.t)
				return false
			}
			present++
			return true
		}, nil
	})
	err := r.eachDay(r.preview.times, "checking", func(day Part) error {
		stored := func(to Sink) error { return overlapping.read(ctx, r.fresh, day, to) }
		example, err := firstAbsent(ctx, stored, r.copiesOf(ctx, day, false))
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

// copiesOf reads a day of the old series under their new labels.
func (r *rename) copiesOf(ctx context.Context, day Part, markers bool) reading {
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
				return markers && s.times.min < p.t && p.t < s.followed
			}
			if !s.times.has(p.t) {
				arrived = errArrived
			}
			return s.times.has(p.t)
		}, nil
	})
	return func(to Sink) error {
		err := copies.read(ctx, r.old, day, to)
		return cmp.Or(err, arrived)
	}
}

// Apply implements Correction.
func (r *rename) Apply(ctx context.Context) ([]string, error) {
	compared, err := r.copyAll(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w. Nothing was deleted, and the same command goes on", err)
	}
	deleted, warnings, err := r.deleteSamples(ctx, r.deletions)
	if err != nil {
		return warnings, fmt.Errorf("%w. The new series are complete, and the same command deletes the old ones", err)
	}
	if deleted > compared {
		return warnings, fmt.Errorf("the series are renamed, but %s arrived within the range meanwhile, and may have been deleted "+
			"without a copy: send those samples again", readable.Plural(deleted-compared, "sample"))
	}
	return warnings, nil
}

// copyAll takes step 3. It returns the server's count of the old samples that it has compared.
func (r *rename) copyAll(ctx context.Context) (int, error) {
	if r.isRecent() {
		if err := r.awaitLateSamples(ctx); err != nil {
			return 0, err
		}
	}
	if r.preview.Series == 0 {
		return 0, nil
	}
	if err := r.write(ctx, renamedCopies{r}); err != nil {
		return 0, err
	}
	before, _, err := r.server.previewDeletion(ctx, r.deletions, r.preview.times)
	if err != nil {
		return 0, err
	}
	err = r.eachDay(r.preview.times, "comparing", func(day Part) error {
		return checkStored(ctx, r.copiesOf(ctx, day, false), func(to Sink) error { return valuesOf(r.renamed).read(ctx, r.fresh, day, to) })
	})
	if err != nil {
		return 0, err
	}
	// A sample may have arrived for a day that had been compared.
	after, _, err := r.server.previewDeletion(ctx, r.deletions, r.preview.times)
	if after > before {
		err = errArrived
	}
	return after, err
}

// awaitLateSamples waits until working senders have delivered the range, and plans again.
func (r *rename) awaitLateSamples(ctx context.Context) error {
	r.filter.End = time.UnixMilli(r.preview.times.max)
	r.show("waiting for late samples")
	wait := r.server.Sleep
	if wait == nil {
		wait = sleep
	}
	if err := wait(ctx, arrivalMax-max(time.Since(r.filter.End), 0)); err != nil {
		return err
	}
	return r.plan(ctx)
}
