package merge

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
)

// ErrFullerWindow is the warning of an answer that may count too few samples in a window.
var ErrFullerWindow = errors.New("approximate answer: two shards, or two parts of an archived day, have windows of one series " +
	"for the same time, its samples have expired, and the window with more samples is used")

// Fallback is what a merge of windows needs where two parts have one series in one window. Windows
// cannot tell a duplicate from a late sample, so such a window is made of the samples.
type Fallback struct {
	// Coverage is that of the selected series in all parts.
	Coverage func() ([]plan.Coverage, error)
	// Samples selects the same series in all parts.
	Samples func(mint, maxt int64) (exec.Selection, error)
	Warn    func(error)
	// Moves says that history is moving, so a part may have a copy of another one's windows.
	Moves bool
}

// Windows returns the series of all parts, which were selected for read, with their windows joined.
func Windows(parts []Part[exec.WindowSelection], read exec.WindowRead, f Fallback) exec.WindowSelection {
	if len(parts) == 1 && parts[0].Keep == nil {
		return parts[0].Selection
	}
	const day = 24 * 3600 * 1000
	f.Coverage = sync.OnceValues(f.Coverage)
	return &windowSelection{
		Union: Unite(parts), parts: parts, read: read, fallback: f,
		span: window.EndOf(day, read.Width), days: map[int64]exec.Selection{},
	}
}

type windowSelection struct {
	*Union
	parts    []Part[exec.WindowSelection]
	read     exec.WindowRead
	fallback Fallback
	span     int64 // of the samples that are selected at a time: about a day, and whole windows

	mu   sync.Mutex
	days map[int64]exec.Selection // by their ends
}

// Reader implements exec.WindowSelection.
func (s *windowSelection) Reader() exec.WindowReader {
	return &windowReader{set: s, parts: make([]exec.WindowReader, len(s.parts)), days: map[int64]exec.Reader{}}
}

// day returns the samples of the span that ends at a time.
func (s *windowSelection) day(end int64) (_ exec.Selection, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.days[end] == nil {
		s.days[end], err = s.fallback.Samples(end-s.span+1, end)
	}
	return s.days[end], err
}

// make makes windows of samples, like those that are read at a time.
func (s *windowSelection) make(made *window.Windows, c *chunks.Columns, t int64) error {
	coverage, err := s.fallback.Coverage()
	if err != nil {
		return err
	}
	for _, from := range s.read.From {
		switch {
		case t < from.Min || t > from.Max:
		case len(coverage) == 0:
			return made.AppendColumns(c, from.Width)
		default:
			return made.JoinPartitions(c, from.Width, coverage[0].Max-coverage[0].Min+1, new(window.Windows))
		}
	}
	return made.AppendColumns(c, s.read.Width)
}

type windowReader struct {
	set   *windowSelection
	parts []exec.WindowReader
	days  map[int64]exec.Reader

	versions []*window.Windows
	extents  []extent
	out      window.Windows
}

// extent is the times of a part's samples in a window of the read's width.
type extent struct {
	end, first, last int64
	version          int
}

// Read implements exec.WindowReader.
func (r *windowReader) Read(ctx context.Context, i int) (*window.Windows, error) {
	r.versions = r.versions[:0]
	for _, at := range r.set.placesOf(i) {
		if r.parts[at.part] == nil {
			r.parts[at.part] = r.set.parts[at.part].Selection.Reader()
		}
		w, err := r.parts[at.part].Read(ctx, int(at.series))
		if err != nil {
			return nil, err
		}
		r.versions = append(r.versions, w)
	}
	if len(r.versions) == 1 {
		return r.versions[0], nil
	}
	remade, doubtful, err := r.conflicts()
	if len(doubtful) > 0 && r.set.fallback.Moves {
		r.dropCopies()
		remade, doubtful, err = r.conflicts()
	}
	if err != nil {
		return nil, err
	}
	r.out.Reset()
	var fuller window.Windows
	for _, w := range r.versions {
		if len(doubtful) > 0 {
			var wide window.Windows
			wide.Widen(r.rows(w, doubtful, true), r.set.read.Width)
			fuller.Prefer(&wide)
			w = r.rows(w, doubtful, false)
		}
		if len(remade) > 0 {
			w = r.rows(w, remade, false)
		}
		r.out.Join(w)
	}
	if len(doubtful) > 0 {
		r.set.fallback.Warn(ErrFullerWindow)
		r.out.Join(&fuller)
	}
	return &r.out, r.remake(ctx, r.set.Labels(i), remade)
}

// conflicts returns the ends of the windows that several versions have, ascending: those whose samples
// are there, and those whose samples have expired and may be duplicates. Others can be added up.
func (r *windowReader) conflicts() (remade, doubtful []int64, err error) {
	r.extents = r.extents[:0]
	for version, w := range r.versions {
		r.measure(w, version)
		if len(w.Histograms) > 0 {
			r.measure(w.Histograms.Times(), version)
		}
	}
	slices.SortFunc(r.extents, func(a, b extent) int { return cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.first, b.first)) })
	for rest := r.extents; len(rest) > 0; {
		n, several, overlap := 1, false, false
		for last := rest[0].last; n < len(rest) && rest[n].end == rest[0].end; n++ {
			several = several || rest[n].version != rest[0].version
			overlap = overlap || rest[n].first <= last
			last = max(last, rest[n].last)
		}
		end := rest[0].end
		rest = rest[n:]
		if !several {
			continue
		}
		coverage, err := r.set.fallback.Coverage()
		switch {
		case err != nil:
			return nil, nil, err
		case hasSamples(coverage, end-r.set.read.Width+1, end):
			remade = append(remade, end)
		case overlap:
			doubtful = append(doubtful, end)
		}
	}
	return remade, doubtful, nil
}

func (r *windowReader) measure(w *window.Windows, version int) {
	own := len(r.extents)
	for i, end := range w.End {
		e := extent{window.EndOf(end, r.set.read.Width), w.FirstTime[i], w.LastTime[i], version}
		if w.Count[i] == 0 {
			e.first, e.last = w.Stale[i], w.Stale[i]
		}
		if n := len(r.extents); n > own && r.extents[n-1].end == e.end {
			r.extents[n-1].last = e.last
		} else {
			r.extents = append(r.extents, e)
		}
	}
}

// hasSamples reports whether no sample with a time in [mint, maxt] has expired.
func hasSamples(coverage []plan.Coverage, mint, maxt int64) bool {
	return !slices.ContainsFunc(coverage, func(c plan.Coverage) bool {
		return !c.Raw && c.Min <= maxt && c.Max >= mint && (c.RawFrom == 0 || c.RawFrom > max(mint, c.Min))
	})
}

// rows returns a copy of the rows of w that lie inside the windows with some ends, or outside them.
func (r *windowReader) rows(w *window.Windows, ends []int64, inside bool) *window.Windows {
	kept := *w // Cut builds new columns, and leaves those of w alone.
	kept.Cut(func(rows *window.Windows, i int) bool {
		_, found := slices.BinarySearch(ends, window.EndOf(rows.End[i], r.set.read.Width))
		return found != inside
	})
	return &kept
}

// remake adds the windows with some ends, made of the samples of a series.
func (r *windowReader) remake(ctx context.Context, ls labels.Labels, ends []int64) error {
	for len(ends) > 0 {
		last := window.EndOf(ends[0], r.set.span)
		n, _ := slices.BinarySearch(ends, last+1)
		inDay := ends[:n]
		ends = ends[n:]
		day, err := r.set.day(last)
		if err != nil {
			return err
		}
		i, found := Find(day, ls)
		if !found {
			continue
		}
		if r.days[last] == nil {
			r.days[last] = day.Reader()
		}
		c, err := r.days[last].Read(ctx, i)
		if err != nil {
			return err
		}
		var made window.Windows
		if err := r.set.make(&made, c, inDay[0]-1); err != nil {
			return err
		}
		r.out.Join(r.rows(&made, inDay, true))
	}
	return nil
}

// Close implements exec.WindowReader.
func (r *windowReader) Close() {
	for _, part := range r.parts {
		if part != nil {
			part.Close()
		}
	}
	for _, day := range r.days {
		day.Close()
	}
	clear(r.parts)
	clear(r.days)
}
