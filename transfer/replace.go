package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// A replacement has these steps. The file has all that must remain, so another run takes them all again.
//
//  1. The plan reads the whole file, and the stored series that a deletion must tell from the file's series.
//  2. Apply writes the file. A server that refuses a part of it has deleted nothing.
//  3. Apply deletes the range of the file's series, because a stored value that is greater outlasts a write.
//  4. Apply writes the file again, and compares it with the server.

// replacement is a Correction that gives a range of some series the samples of a file.
type replacement struct {
	corrector
	file      Source
	series    map[string]*replacedSeries // those of the file, by their encoded labels
	selector  []*labels.Matcher          // covers them
	deletions []string
}

type replacedSeries struct{ inFile, stored tallied }

// PlanReplacement checks that a file can replace the samples of its series between the times of f.
// Those default to the file's first and last time. The file is read several times.
func PlanReplacement(ctx context.Context, f Filter, file Source, server *Target, o Options) (Correction, error) {
	r := &replacement{corrector: corrector{server: server, options: o}, file: file, series: map[string]*replacedSeries{}}
	if err := r.surveyFile(ctx, f); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	wanted, err := decodeAll(r.series)
	if err != nil {
		return nil, err
	}
	r.selector = coveringSelector(wanted)
	if err := server.checkSamplesKept(ctx, r.selector, r.preview.times); err != nil {
		return nil, err
	}
	if err := r.surveyServer(ctx, wanted); err != nil {
		return nil, err
	}
	return r, r.describe(wanted)
}

func (r *replacement) readFile(ctx context.Context, through rowFilter, to Sink) error {
	parts, err := r.file.Parts(ctx)
	for i := 0; i < len(parts) && err == nil; i++ {
		err = through.read(ctx, r.file, parts[i], to)
	}
	return err
}

// surveyFile finds the series and the range.
func (r *replacement) surveyFile(ctx context.Context, f Filter) error {
	times := nowhere
	err := r.readFile(ctx, func(ls series.Labels) (series.Labels, func(point) bool, error) {
		s := r.series[string(ls)]
		if s == nil {
			if err := checkRoom(len(r.series)); err != nil {
				return nil, nil, err
			}
			s = &replacedSeries{}
			r.series[string(ls)] = s
		}
		return nil, func(p point) bool {
			s.inFile.include(p)
			r.preview.written.include(p)
			times = times.with(p.t)
			return false
		}, nil
	}, nil)
	switch mint, maxt := f.bounds(); {
	case err != nil:
		return err
	case times == nowhere:
		return errors.New("the file has no samples")
	case times.min < mint || times.max > maxt:
		return fmt.Errorf("the file has samples from %s to %s, which exceeds --start or --end", timeText(times.min), timeText(times.max))
	}
	if !f.Start.IsZero() {
		times.min = f.Start.UnixMilli()
	}
	if !f.End.IsZero() {
		times.max = f.End.UnixMilli()
	}
	r.preview.times = times
	return CheckConflicts(ctx, []Source{r.file})
}

// storedDays reads the days in which the server has samples for the selector. A mistyped time may make the range itself very long.
func (r *replacement) storedDays(ctx context.Context, doing string, through rowFilter, to Sink) error {
	_, times, err := r.server.previewDeletion(ctx, []string{selectorText(r.selector)}, r.preview.times)
	if err != nil {
		return err
	}
	return r.eachDay(times, doing, func(day Part) error { return through.read(ctx, r.stored(r.selector), day, to) })
}

// surveyServer counts the stored samples of the file's series, and chooses what to delete.
func (r *replacement) surveyServer(ctx context.Context, wanted []labels.Labels) error {
	r.preview.removed = tallied{}
	others := map[string]bool{}
	err := r.storedDays(ctx, "reading", func(ls series.Labels) (series.Labels, func(point) bool, error) {
		s := r.series[string(ls)]
		if s == nil {
			others[string(ls)] = true
			return nil, nil, checkRoom(len(others))
		}
		return nil, func(p point) bool {
			s.stored.include(p)
			r.preview.removed.include(p)
			return false
		}, nil
	}, nil)
	if err != nil {
		return err
	}
	spared, err := decodeAll(others)
	r.deletions = exactSelectors(r.selector, wanted, spared, []string{series.MetricName})
	return err
}

// describe completes the preview.
func (r *replacement) describe(wanted []labels.Labels) error {
	p := &r.preview
	p.Series = len(wanted)
	var unknown []labels.Labels
	for i, ls := range wanted {
		s := r.series[labelsKey(ls)]
		if s.stored.histograms > 0 && s.inFile.histograms == 0 { // An export leaves them out.
			return fmt.Errorf("%s has native histograms in the range, and the file has none for that series: "+
				"write them as OpenMetrics, or delete them first", ls)
		}
		if s.stored == (tallied{}) {
			unknown = append(unknown, ls)
		}
		if i < previewSeriesMax {
			p.changes = append(p.changes, ls.String())
		}
	}
	if len(unknown) > 0 {
		p.notes = append(p.notes, fmt.Sprintf("the range has no stored samples for %d of the series, such as %s", len(unknown), unknown[0]))
	}
	if file, ok := r.file.(*lineFile); ok {
		p.notes = append(p.notes, file.Warnings()...)
		for _, skipped := range file.Skipped() {
			p.notes = append(p.notes, "the command skips "+skipped)
		}
	}
	return nil
}

// Apply implements Correction.
func (r *replacement) Apply(ctx context.Context) ([]string, error) {
	wanted, err := decodeAll(r.series)
	if err == nil {
		err = r.write(ctx, r.file)
	}
	if err == nil { // The deletion must also spare the series that have appeared since the preview.
		err = r.surveyServer(ctx, wanted)
	}
	if err != nil {
		return nil, fmt.Errorf("%w. Nothing was deleted, but the range may have some of the file's values. The same command goes on", err)
	}
	_, warnings, err := r.deleteSamples(ctx, r.deletions)
	if err == nil || errors.Is(err, errPending) {
		err = cmp.Or(r.write(ctx, r.file), err)
	}
	if err == nil {
		values := valuesOf(r.series)
		err = checkStored(ctx,
			func(to Sink) error { return r.readFile(ctx, values, to) },
			func(to Sink) error { return r.storedDays(ctx, "comparing", values, to) })
	}
	if err != nil {
		return warnings, fmt.Errorf("%w. The range may lack samples until the same command succeeds, so keep the file", err)
	}
	return warnings, nil
}
