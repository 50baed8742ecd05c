package rollup

import (
	"context"
	"slices"
	"time"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// Readers keep what they have decoded, in one part in so many of the job's budget.
const (
	shapesShare         = 8 // of all windows that are read
	floatTimesShare     = 8
	histogramTimesShare = 32
)

// reopenEvery is how often a Maker opens its cursors anew. An open cursor keeps all files of the
// store on the disk, also those that a deletion or a compaction has replaced meanwhile.
const reopenEvery = 5 * time.Second

// Store has the samples, and takes the tables of windows.
type Store interface {
	kv.Reader
	kv.Ingester
}

// Maker makes the windows of a Plan, of all missing widths at once: of the samples, and of the
// windows that know of samples which are gone. It holds
// in memory the label sets and windows of one block of series, the samples of one, and, for
// each width, what a seal holds for its index and for one cell.
type Maker struct {
	Store Store
	Width time.Duration // of partitions
	Plan
	Report   *Report
	IDs      []block.ID // of the generations to come, by width
	Pace     compact.Pace
	Env      *compact.Env
	Progress *compact.Job
	// Commit stores what was made, and makes it readable in place of Old. The Maker reads no more by then.
	Commit func(ctx context.Context, made []block.Generation, tables []kv.Table) error
	// Old are the windows that there are of the same widths, nil where there are none.
	Old []*view.Generation

	targets []target // by width
	made    window.Windows
	opened  time.Time // when the cursors were opened; zero while they are closed

	windowScratch block.WindowScratch
	samples
}

// target is a generation of windows being made.
type target struct {
	width      time.Duration
	writer     *block.WindowWriter
	bases      []base
	mixed      bool // see block.Derived
	incomplete bool // see block.Generation
}

// base walks through windows that know of samples which are gone.
type base struct {
	*StoredSeries
	width time.Duration
	apart bool // they know of none of the samples
}

// samples reads the samples, series by series.
type samples struct {
	source  *block.Reader
	scratch block.SealedScratch
	cursor  *block.SealedCursor
	entries []block.SealedEntry
	values  []float64

	inSamples bool // the series being written is one of source

	nextHistograms uint32 // the next series of the samples that has some
	sealed         block.SealedReader
	histograms     chunks.Columns // of a series
}

// Run makes the windows and commits them.
func (d *Maker) Run(ctx context.Context) (err error) {
	defer compact.Guard(&err)
	defer d.close()
	if err := d.open(); err != nil {
		return err
	}
	if err := d.openCursors(); err != nil {
		return err
	}
	d.divideBudget(ctx)
	if d.Sealed == nil {
		return d.finish(ctx)
	}
	raw := NewStoredSeries(d.source)
	for {
		labels, ordinal, err := raw.Next()
		if err != nil {
			return err
		}
		if labels == nil {
			return d.finish(ctx)
		}
		if err := d.add(ctx, labels, ordinal); err != nil {
			return err
		}
	}
}

// open opens the samples, the windows that are there and those to come.
func (d *Maker) open() (err error) {
	if d.Sealed != nil {
		d.source = block.NewReader(d.Store, d.Sealed.Generation)
		if d.nextHistograms, err = d.source.NextHistograms(0); err != nil {
			return err
		}
	}
	d.targets = make([]target, len(d.Widths))
	for i, width := range d.Widths {
		d.Old = append(d.Old, d.Own(width))
		if err := d.openTarget(&d.targets[i], width, d.IDs[i]); err != nil {
			return err
		}
	}
	return nil
}

func (d *Maker) openTarget(t *target, width time.Duration, id block.ID) error {
	t.width = width
	var derived block.Derived
	if d.Sealed != nil {
		derived.Sources = []uint32{d.Sealed.ID.Generation}
		t.incomplete = d.Sealed.Incomplete
	} else { // what the base lacks, the new windows lack too
		derived = *d.Base(width).Derivation()
	}
	for _, g := range d.Bases(width) {
		derived.Partial = true
		t.mixed = t.mixed || g.Derivation().Mixed
		t.incomplete = t.incomplete || g.Incomplete
		b := base{NewStoredSeries(block.NewReader(d.Store, g.Generation)), g.ID.WindowWidth(), g.Derivation().Apart()}
		t.bases = append(t.bases, b)
		if _, _, err := b.Next(); err != nil {
			return err
		}
	}
	t.writer = block.NewWindowWriter(d.Store, id, d.Width.Milliseconds(), derived)
	return nil
}

// divideBudget bounds the memory of the writers and the readers.
func (d *Maker) divideBudget(ctx context.Context) {
	bases := 0
	for _, t := range d.targets {
		d.Pace.Bound(ctx, t.writer.SealWriter, len(d.targets))
		bases += len(t.bases)
	}
	b := d.Env.Budget
	d.windowScratch.Shapes = b.Part(shapesShare * max(bases, 1))
	d.scratch.TimesBytes = b.Part(floatTimesShare).AtMost(block.TimesBytesMax)
	d.sealed.TimesBytes = b.Part(histogramTimesShare).AtMost(block.TimesBytesMax)
}

// openCursors opens a cursor over each input. The caller closes them, also after an error.
func (d *Maker) openCursors() (err error) {
	d.opened = d.Env.Now()
	for _, t := range d.targets {
		for _, b := range t.bases {
			b.windows = b.NewWindowCursor(&d.windowScratch)
		}
	}
	if d.source != nil {
		d.cursor, err = d.source.NewSealedCursor(d.Start, d.End, &d.scratch)
	}
	return err
}

// closeCursors may be called between two series.
func (d *Maker) closeCursors() {
	if d.opened.IsZero() {
		return
	}
	d.opened = time.Time{}
	if d.cursor != nil {
		_ = d.cursor.Close() // a failed read has reported its error
		d.scratch.Reset()
	}
	for _, t := range d.targets {
		for _, b := range t.bases {
			_ = b.windows.Close()
		}
	}
}

func (d *Maker) close() {
	d.closeCursors()
	for _, t := range d.targets {
		if t.writer != nil {
			t.writer.Abandon()
		}
	}
}

// add adds the windows of a series of the samples, after those of series before it of
// which there are windows alone.
func (d *Maker) add(ctx context.Context, labels series.Labels, ordinal uint32) (err error) {
	for i := range d.targets {
		if err := d.keepBefore(ctx, &d.targets[i], labels); err != nil {
			return err
		}
	}
	if d.entries, err = d.cursor.Entries(d.entries[:0], ordinal); err != nil {
		return err
	}
	if err := d.loadHistograms(ordinal); err != nil {
		return err
	}
	d.inSamples = true
	for i := range d.targets {
		if err := d.write(&d.targets[i], labels); err != nil {
			return err
		}
	}
	samples := len(d.histograms.Histograms)
	for k := range d.entries {
		samples += len(d.entries[k].All)
	}
	d.inSamples = false
	d.entries = d.entries[:0]
	d.histograms.Reset()
	d.Report.Samples += uint64(samples)
	return d.done(ctx, samples)
}

// makeOfSamples sets made to the windows of the samples that add has loaded, if any.
func (d *Maker) makeOfSamples(width time.Duration) error {
	d.made.Reset()
	for k := range d.entries {
		e := &d.entries[k]
		if len(d.values) < len(e.All) {
			d.values = make([]float64, 2*len(e.All))
		}
		values := d.values[:len(e.All)]
		if err := d.cursor.Values(values, e); err != nil {
			return err
		}
		d.made.Append(e.All, values, width.Milliseconds())
	}
	return d.made.AppendColumns(&d.histograms, width.Milliseconds())
}

// done counts work, and takes a step when it is due.
func (d *Maker) done(ctx context.Context, work int) error {
	if !d.Pace.Done(uint64(work)) {
		return nil
	}
	return d.step(ctx)
}

// step tells how far the job is, and returns an error when it has to end.
func (d *Maker) step(ctx context.Context) error {
	if err := d.Pace.GoOn(ctx); err != nil {
		return err
	}
	now, p := d.Env.Now(), d.Progress
	if now.Sub(d.opened).Abs() >= reopenEvery {
		d.closeCursors()
		if err := d.openCursors(); err != nil {
			return err
		}
	}
	p.Reach(d.Report.Samples)
	if d.Pace.Tells(now) {
		f, since := p.Report()
		d.Env.Log.Info("partitions being downsampled", "generation", d.ID().String(), "partitions", f.PartitionsDone, "partitions_all", f.Partitions,
			"samples", f.SamplesDone, "samples_all", f.Samples, "seconds", now.Sub(since).Seconds())
	}
	return d.Pace.Yield(ctx, now)
}

// loadHistograms loads the native histograms of a series.
func (d *Maker) loadHistograms(ordinal uint32) error {
	d.histograms.Reset()
	if ordinal < d.nextHistograms {
		return nil
	}
	var list []chunks.Chunk
	rows := 0
	wanted := block.Range{Min: d.Start, Max: d.End - 1, Charge: func(int64) error { return nil }}
	err := d.sealed.Histograms(d.source, []uint32{ordinal}, wanted, func(_ int, row []byte) (err error) {
		list, err = chunks.DecodeList(list, slices.Clone(row), d.Start, rows)
		rows++
		return err
	})
	if err != nil {
		return err
	}
	if d.nextHistograms, err = d.source.NextHistograms(ordinal + 1); err != nil {
		return err
	}
	return d.histograms.Load(list)
}

// write writes the windows of a series: those of its samples, and what the bases know besides.
// It advances the bases that stand on the series.
func (d *Maker) write(t *target, labels series.Labels) error {
	var known *window.Windows
	for _, b := range t.bases {
		if b.at == nil || series.Compare(b.at, labels) != 0 {
			continue
		}
		rows, err := d.unite(t, b)
		if err != nil {
			return err
		}
		if known == nil {
			known = rows
		} else {
			known.Prefer(rows)
		}
	}
	if err := d.makeOfSamples(t.width); err != nil {
		return err
	}
	if known == nil {
		known = &d.made
	} else if !d.made.Empty() {
		known.Prefer(&d.made)
	}
	if known.Empty() { // it has exemplars alone
		t.mixed = true
		return nil
	}
	return t.writer.Add(labels, known)
}

// unite returns the windows of the series on which a base stands together with its samples, at
// the target's width, and advances the base.
func (d *Maker) unite(t *target, b base) (*window.Windows, error) {
	rows := new(window.Windows)
	if err := b.windows.Read(b.ordinal, window.All, rows); err != nil {
		return nil, err
	}
	if err := d.makeOfSamples(b.width); err != nil {
		return nil, err
	}
	if d.inSamples && len(rows.Beyond(&d.made, b.apart)) > 0 {
		t.mixed = true
	}
	if !d.made.Empty() {
		rows.Unite(&d.made, b.apart)
	}
	if b.width != t.width {
		narrow := rows
		rows = new(window.Windows)
		rows.Widen(narrow, t.width.Milliseconds())
	}
	_, _, err := b.Next()
	return rows, err
}

// keepBefore writes the windows of series before one, or of all that are left if
// labels is nil, of which there are no samples any more.
func (d *Maker) keepBefore(ctx context.Context, t *target, labels series.Labels) error {
	for {
		var next series.Labels
		for _, b := range t.bases {
			if b.at != nil && (next == nil || block.CompareSealed(b.at, next) < 0) {
				next = b.at
			}
		}
		if next == nil || labels != nil && block.CompareSealed(next, labels) >= 0 {
			return nil
		}
		if err := d.write(t, slices.Clone(next)); err != nil { // the base that has it goes on
			return err
		}
		if err := d.done(ctx, int(d.Width/t.bases[0].width)); err != nil {
			return err
		}
	}
}

// finish stores what was made and switches to it.
func (d *Maker) finish(ctx context.Context) error {
	for i := range d.targets {
		if err := d.keepBefore(ctx, &d.targets[i], nil); err != nil {
			return err
		}
	}
	d.closeCursors()
	var made []block.Generation
	var all []kv.Table
	for _, t := range d.targets {
		g, tables, err := t.writer.Finish()
		if err != nil {
			return err
		}
		f := &g.Flushes[0]
		f.Derived.Mixed = t.mixed
		g.Incomplete = t.incomplete
		made, all = append(made, g), append(all, tables...)
		d.Report.Series = max(d.Report.Series, uint64(f.NewSeries))
		d.Report.Windows += f.Samples
		d.Report.BytesOut += f.ChunkBytes
	}
	if err := d.Pace.GoOn(ctx); err != nil {
		return err
	}
	return d.Commit(ctx, made, all)
}

// Report says what was made of a partition.
type Report struct {
	Tenant     series.TenantID
	Start, End int64 // of the partition, milliseconds
	Widths     []time.Duration
	Series     uint64 // that have windows
	Samples    uint64 // that were read
	Windows    uint64 // of all widths
	BytesOut   uint64 // of windows and their shapes
	Took       time.Duration
	Waited     time.Duration // of Took, for queries
}

// StoredSeries walks through the series of a sealed generation, or of one of windows.
type StoredSeries struct {
	*block.Reader
	windows *block.WindowCursor // nil for samples
	at      series.Labels       // of the series on which it stands; nil at the end
	ordinal uint32

	from   uint32 // of the block
	labels []byte // of the block's series
	ends   []int
}

// NewStoredSeries returns a walk that stands before the first series.
func NewStoredSeries(r *block.Reader) *StoredSeries { return &StoredSeries{Reader: r} }

// Next goes on to the next series and returns it, nil at the end. Its labels are valid
// until the block is over.
func (s *StoredSeries) Next() (series.Labels, uint32, error) {
	if s.at != nil {
		s.ordinal++
	}
	if s.at = nil; s.ordinal == s.Series() {
		return nil, 0, nil
	}
	if i := int(s.ordinal - s.from); i == len(s.ends) {
		if err := s.load(); err != nil {
			return nil, 0, err
		}
	}
	i, start := int(s.ordinal-s.from), 0
	if i > 0 {
		start = s.ends[i-1]
	}
	s.at = series.Labels(s.labels[start:s.ends[i]:s.ends[i]])
	return s.at, s.ordinal, nil
}

// load loads the labels of the block that begins with ordinal.
func (s *StoredSeries) load() error {
	s.from, s.labels, s.ends = s.ordinal, s.labels[:0], s.ends[:0]
	var ordinals []uint32
	for o := s.from; o < s.Series() && len(ordinals) < compact.BlockSeries; o++ {
		ordinals = append(ordinals, o)
	}
	return s.Labels(ordinals, func(_ int, ls series.Labels) error {
		s.labels = append(s.labels, ls...)
		s.ends = append(s.ends, len(s.labels))
		return nil
	})
}
