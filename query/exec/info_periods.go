package exec

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/schema"
)

// infoVariant is a combination of a target's info series, at most one of each metric.
type infoVariant struct {
	matched   bool // it has a series
	added     labels.Labels
	conflicts []string // labels in whose values its series differ
	periods   []infoPeriod
	lastShare int // the number of its latest share, from 1
}

// infoPeriod is the steps [from, to) at which a target has a variant.
type infoPeriod struct {
	from, to int
	variant  *infoVariant
}

// infoSeries is a row of infoTimes.
type infoSeries struct {
	number int // in the order in which Prometheus's engine reads
	name   string
	labels labels.Labels
	times  *packedRow
}

// infoStep is what a target has at a step.
type infoStep struct {
	variant *infoVariant // of the metrics so far; nil without a series
	newest  *infoSeries  // of the metric at hand
	time    float64      // of its sample
}

// infoDivider divides the steps of one target after another.
type infoDivider struct {
	*infoJoin
	steps    []infoStep // all zero between targets
	from, to int        // the steps at which the target has series
	variants map[infoExtension]*infoVariant
	busy     []bool // the steps at which the base has a point; nil until that matters
}

// infoExtension is a variant with one more series.
type infoExtension struct {
	variant *infoVariant
	series  *infoSeries
}

// findPeriods returns the periods of each target that has info series. They cover all steps.
func (j *infoJoin) findPeriods(ctx context.Context) (map[infoTarget][]infoPeriod, error) {
	selectors, err := j.targetMatchers()
	if err != nil || len(selectors) == 0 {
		return nil, err
	}
	targets, number := map[infoTarget][]infoSeries{}, 0
	for _, ms := range selectors {
		vs := *j.vs
		vs.LabelMatchers = ms
		m, err := j.query.collect(ctx, &infoTimes{selection{query: j.query, vs: &vs, grid: j.grid}})
		if err != nil {
			return nil, err
		}
		defer m.release(j.query)
		for i, s := range m.Series {
			t := infoTargetOf(s.Labels)
			targets[t] = append(targets[t], infoSeries{number, s.Labels.Get(model.MetricNameLabel), s.Labels, &m.Rows[i]})
			number++
		}
	}
	scratch := int64(j.grid.Count()) * int64(unsafe.Sizeof(infoStep{}))
	if err := j.query.Memory.Take(scratch); err != nil {
		return nil, err
	}
	defer j.query.Memory.Give(scratch)
	d := infoDivider{infoJoin: j, steps: make([]infoStep, j.grid.Count()), variants: map[infoExtension]*infoVariant{}}
	periods := make(map[infoTarget][]infoPeriod, len(targets))
	for t, list := range targets {
		if periods[t], err = d.divide(ctx, list); err != nil {
			return nil, err
		}
	}
	return periods, nil
}

// divide returns the periods of the target that has these series.
func (d *infoDivider) divide(ctx context.Context, list []infoSeries) (periods []infoPeriod, _ error) {
	slices.SortStableFunc(list, func(a, b infoSeries) int { return strings.Compare(a.name, b.name) })
	d.from = len(d.steps)
	d.to = 0
	for i := range list {
		d.addSeries(&list[i])
		if i+1 < len(list) && list[i+1].name == list[i].name {
			continue
		}
		if err := d.endMetric(ctx); err != nil {
			return nil, err
		}
	}
	periods = append(make([]infoPeriod, 0, 3), infoPeriod{0, d.from, nil})
	for step := d.from; step < d.to; step++ {
		if v := d.steps[step].variant; v != periods[len(periods)-1].variant {
			periods = append(periods, infoPeriod{from: step, variant: v})
		}
		periods[len(periods)-1].to = step + 1
	}
	periods = append(periods, infoPeriod{d.to, len(d.steps), nil})
	periods = slices.DeleteFunc(periods, func(p infoPeriod) bool { return p.from == p.to })
	clear(d.steps[d.from:d.to])
	unmatched := &infoVariant{}
	for i := range periods {
		p := &periods[i]
		if p.variant == nil {
			p.variant = unmatched
		}
		p.variant.periods = append(p.variant.periods, *p)
	}
	return periods, d.query.Memory.Take(2 * int64(len(periods)) * int64(unsafe.Sizeof(infoPeriod{})))
}

// addSeries gives s the steps at which its sample is the newest of its metric so far.
func (d *infoDivider) addSeries(s *infoSeries) {
	for part := range s.times.parts {
		d.from = min(d.from, part.First)
		d.to = max(d.to, part.End())
		for k, t := range part.Floats {
			switch at := &d.steps[part.First+k]; {
			case IsAbsent(t):
			case at.newest == nil || at.time < t:
				at.newest = s
				at.time = t
			case at.time == t && d.baseHas(part.First+k):
				existing := at.newest
				d.fault.offer(part.First+k, checkDuplicates, s.number, func() error {
					return fmt.Errorf("found duplicate series for info metric: existing %s @ %d, new %s @ %d",
						existing.labels, int64(t), s.labels, int64(t))
				})
				return // Later steps no longer matter.
			}
		}
	}
}

// baseHas reports whether any base series has a point at a step.
func (d *infoDivider) baseHas(step int) bool {
	if d.busy == nil {
		d.busy = make([]bool, len(d.steps))
		for i := range d.base.Rows {
			for part := range d.base.Rows[i].parts {
				for at := part.First; at < part.End(); at++ {
					d.busy[at] = d.busy[at] || part.Has(at)
				}
			}
		}
	}
	return d.busy[step]
}

// endMetric adds the newest series of each step to the step's variant.
func (d *infoDivider) endMetric(ctx context.Context) (err error) {
	var last infoExtension
	var variant *infoVariant
	for step := d.from; step < d.to; step++ {
		at := &d.steps[step]
		if at.newest == nil {
			continue
		}
		if next := (infoExtension{at.variant, at.newest}); next != last {
			last = next
			if variant, err = d.variantOf(next); err != nil {
				return err
			}
		}
		*at = infoStep{variant: variant}
	}
	return ended(ctx)
}

func (d *infoDivider) variantOf(x infoExtension) (*infoVariant, error) {
	if v := d.variants[x]; v != nil {
		return v, nil
	}
	v := &infoVariant{matched: true, added: x.series.labels.DropReserved(schema.IsMetadataLabel)}
	if len(d.dataNames) > 0 {
		v.added = d.maker.picked(v.added, d.dataNames, true)
	}
	if before := x.variant; before != nil {
		v.conflicts = slices.Clip(before.conflicts)
		v.added.Range(func(l labels.Label) {
			if other := before.added.Get(l.Name); other != "" && other != l.Value && !slices.Contains(v.conflicts, l.Name) {
				v.conflicts = append(v.conflicts, l.Name)
			}
		})
		v.added = d.maker.completed(before.added, v.added)
	}
	d.variants[x] = v
	return v, d.query.Memory.Take(int64(unsafe.Sizeof(*v)) + int64(v.added.ByteSize()))
}
