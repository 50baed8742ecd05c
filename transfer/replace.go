package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// A replacement has these steps. Another run takes them all again.
//
//  1. The plan reads the whole file, and the stored series that a deletion must tell from the file's series.
//  2. Apply saves what the file cannot hold beside it (replacekept.go), and writes both.
//     A server that refuses a part of it has deleted nothing.
//  3. Apply deletes the range of the file's series, because a stored value that is greater outlasts a write.
//  4. Apply writes both again, and compares the file with the server.
//
// If the disk lacks the space for the whole file, the writes and the deletion run in turns, the newest times first.

// replacement is a Correction that gives a range of some series the samples of a file.
type replacement struct {
	corrector
	file     Source
	series   map[string]*replacedSeries // those of the file, by their encoded labels
	selector []*labels.Matcher          // covers them
	format   Format
	folder   string // of the file
	kept     *kept
}

type replacedSeries struct {
	inFile, stored tallied
	times          reach // of both
	edge           int64 // of the retention
	lastStored     int64 // the time of a stored sample, or 0
}

// PlanReplacement checks that a file can replace the samples of its series between the times of f.
// Those default to the file's first and last time. The file is read several times.
func PlanReplacement(ctx context.Context, f Filter, file Source, server *Target, o Options) (Correction, error) {
	r := &replacement{corrector: corrector{server: server, options: o, holdsAll: true}, file: file, series: map[string]*replacedSeries{}}
	if lines := asFile(file); lines != nil {
		r.format = lines.format
		r.folder = filepath.Dir(lines.path)
	}
	if err := r.edges.ask(ctx, server); err != nil {
		return nil, err
	}
	if err := r.surveyFile(ctx, f); err != nil {
		return nil, fmt.Errorf("%s: %w", file.Name(), err)
	}
	wanted, err := decodeAll(r.series)
	if err != nil {
		return nil, err
	}
	r.selector = coveringSelector(wanted)
	subject := fmt.Sprint(selectorText(r.selector), len(wanted), wanted[0], r.preview.times.max)
	if err := r.findGap(ctx, subject, r.preview.times); err != nil {
		return nil, err
	}
	if err := r.checkSamplesKept(ctx, r.selector, r.preview.times); err != nil {
		return nil, err
	}
	if r.edges.refusal == nil {
		err = r.surveyServer(ctx, wanted, r.preview.times)
	}
	if r.edges.refuseArchived(err) {
		err = nil // checkEdges returns the refusal.
	}
	if err := cmp.Or(err, r.checkEdges(wanted, f)); err != nil {
		return nil, err
	}
	r.narrowGap(ctx, wanted)
	return r, cmp.Or(r.describe(wanted), r.checkWritable(ctx, wanted), r.checkSpace(ctx))
}

// checkEdges accepts expired samples only with a start. Else a mistyped year would make the range take all history.
func (r *replacement) checkEdges(wanted []labels.Labels, f Filter) error {
	expired := ""
	for _, ls := range wanted {
		s := r.series[labelsKey(ls)]
		if s.times.min < r.edges.check(ls, s.times.min) {
			expired = fmt.Sprintf("the file's samples of %s before %s have expired (too_old)", ls, gap.TimeText(s.edge))
		}
	}
	if r.edges.refusal != nil || expired == "" {
		return r.edges.refusal
	}
	if f.Start.IsZero() && r.interrupted == nowhere {
		return fmt.Errorf("%s. Nothing was changed: if the file's first time is right, use --start=%s", expired, timeText(r.preview.times.min))
	}
	r.preview.notes = append(r.preview.notes, expired+", and stay out")
	return nil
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
	r.load = writeLoad{}
	err := r.readFile(ctx, func(ls series.Labels) (series.Labels, func(point) bool, error) {
		s := r.series[string(ls)]
		if s == nil {
			decoded, err := ls.Decode(new(labels.ScratchBuilder))
			if err := cmp.Or(err, checkRoom(len(r.series))); err != nil {
				return nil, nil, err
			}
			s = &replacedSeries{times: nowhere, edge: r.edges.oldest(decoded, 0)}
			r.series[string(ls)] = s
		}
		return nil, func(p point) bool {
			s.inFile.include(p)
			if p.t >= s.edge {
				r.preview.written.include(p)
				r.load.include(ls, s.times, p)
			}
			s.times = s.times.with(p.t)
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
func (r *replacement) storedDays(ctx context.Context, times reach, doing string, through rowFilter, to Sink) error {
	found, err := r.server.previewDeletion(ctx, []string{selectorText(r.selector)}, times)
	if err != nil {
		return err
	}
	return r.eachDay(found.times, doing, func(day Part) error { return through.read(ctx, r.stored(r.selector), day, to) })
}

// surveyServer counts the stored samples of the file's series, and chooses what to delete and what to keep.
func (r *replacement) surveyServer(ctx context.Context, wanted []labels.Labels, times reach) error {
	r.preview.removed = tallied{}
	r.kept = newKept()
	others := map[string]bool{}
	err := r.storedDays(ctx, times, "reading", func(ls series.Labels) (series.Labels, func(point) bool, error) {
		s := r.series[string(ls)]
		if s == nil {
			others[string(ls)] = true
			return nil, nil, checkRoom(len(others))
		}
		key := string(ls)
		return nil, func(p point) bool {
			s.stored.include(p)
			s.lastStored = p.t
			s.times = s.times.with(p.t)
			r.preview.removed.include(p)
			if !p.stale || r.format != JSONLines {
				r.kept.include(key, p)
			}
			return false
		}, r.kept.checkRoom()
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

// keep returns what the file cannot hold, once that is saved. After an interrupted run the server may lack it.
func (r *replacement) keep(ctx context.Context, path string) (k *kept, err error) {
	if k, err = loadKept(path); k != nil || err != nil {
		return k, err
	}
	if r.interrupted != nowhere {
		r.warnings = append(r.warnings, "the interrupted run has left no "+path+": if it wrote that file elsewhere, "+
			"the range may have lost start timestamps, stale markers and exemplars")
	}
	k = r.kept
	if len(k.Markers) > 0 { // A value of the file replaces a marker.
		err = r.readFile(ctx, func(ls series.Labels) (series.Labels, func(point) bool, error) {
			return nil, func(p point) bool {
				if i, found := slices.BinarySearch(k.Markers[string(ls)], p.t); found {
					k.Markers[string(ls)] = slices.Delete(k.Markers[string(ls)], i, i+1)
				}
				return false
			}, nil
		}, nil)
	}
	if err == nil && r.format != OpenMetrics {
		err = r.server.eachExemplars(ctx, selectorText(r.selector), r.preview.times, func(key string, all []listedExemplar) error {
			if r.series[key] != nil {
				k.Exemplars[key] = append(k.Exemplars[key], all...)
				k.entries += len(all)
			}
			return k.checkRoom()
		})
	}
	if err != nil {
		return nil, err
	}
	if err := k.save(path); err != nil && k.entries > 0 {
		return nil, fmt.Errorf("%w: copy the file into a folder that you can write", err)
	}
	return k, nil
}

// Apply implements Correction.
func (r *replacement) Apply(ctx context.Context) ([]string, error) {
	trial := markers{}
	for key, s := range r.series {
		trial[key] = cmp.Or(s.lastStored, s.times.max)
	}
	if err := r.reserve(ctx, trial); err != nil {
		return nil, err
	}
	path := filepath.Join(r.folder, "varve-"+r.gap.id()+".kept")
	k, err := r.keep(ctx, path)
	if err != nil {
		return nil, fmt.Errorf("keep start timestamps, stale markers and exemplars in %s: %w. Nothing was changed", path, err)
	}
	err = r.replace(ctx, completedFile{r.file, k})
	warnings, err := r.finish(ctx, err == nil, err)
	if err == nil {
		_ = os.Remove(path) // It may not exist, and has only what the server has.
	}
	return warnings, err
}

func (r *replacement) replace(ctx context.Context, file Source) error {
	whole := r.preview.times
	err := r.moveGap(ctx, whole)
	var pending error
	deleted := false
	for left := whole; err == nil && left.min <= left.max; {
		var turn reach
		if turn, err = r.beginTurn(ctx, file, left); err != nil {
			break
		}
		deleted = true
		if _, err = r.deleteSamples(ctx, r.deletions, turn); err == nil || errors.Is(err, errPending) {
			pending = cmp.Or(pending, err)
			err = r.write(ctx, turnOf(file, turn, whole))
		}
		left.max = turn.min - 1
	}
	if !deleted {
		return fmt.Errorf("%w. Nothing was deleted, but the range may have some of the file's values. The same command goes on", err)
	}
	if err = cmp.Or(err, pending); err == nil {
		err = checkStored(ctx,
			func(to Sink) error { return r.readFile(ctx, r.lastingValues, to) },
			func(to Sink) error { return r.storedDays(ctx, whole, "comparing", valuesOf(r.series), to) }, nowhere)
	}
	if err != nil {
		return fmt.Errorf("%w. The range may lack samples until the same command succeeds, so keep the file", err)
	}
	return nil
}

// beginTurn returns the newest part of the times that are left, once the server has taken the file's samples of that part.
func (r *replacement) beginTurn(ctx context.Context, file Source, left reach) (turn reach, _ error) {
	wanted, err := decodeAll(r.series)
	if err == nil {
		turn, err = r.fitTurn(ctx, left)
	}
	if err == nil {
		err = r.write(ctx, turnOf(file, turn, r.preview.times))
	}
	if err == nil { // The deletion must also spare the series that have appeared since the preview.
		err = r.surveyServer(ctx, wanted, turn)
	}
	return turn, err
}

// lastingValues is a rowFilter for the file's samples that are not expiring.
func (r *replacement) lastingValues(ls series.Labels) (series.Labels, func(point) bool, error) {
	s := r.series[string(ls)]
	if s == nil {
		return nil, nil, errors.New("the file has changed")
	}
	from := r.edges.lasting(s.edge)
	return ls, func(p point) bool { return !p.stale && p.t >= from }, nil
}
