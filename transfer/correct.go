package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/series"
)

// A correction changes stored history by reads, writes and deletions: see rename.go and replace.go.
// Each run plans anew from what the server has, so a run may end at any point.
// correctgap.go has rules wait meanwhile. correctedges.go covers the retention, correctspace.go the disk,
// correctarchive.go archived days, and correctwrites.go other refusals.

// Correction is a change of history that has been checked, and has changed nothing yet.
type Correction interface {
	// Preview tells what Apply would do.
	Preview() Preview
	// Apply returns the warnings of the server, also with an error. Without series it only ends the gap of an earlier run.
	Apply(ctx context.Context) (warnings []string, err error)
}

// Reasons for which a correction is refused.
var (
	ErrCollision  = errors.New("series would collide")
	ErrIncomplete = errors.New("not all samples can be read")
	ErrNoSpace    = errors.New("too little free disk space")
)

const (
	// correctedSeriesMax bounds the label sets that a correction holds in memory.
	correctedSeriesMax = 500_000
	previewSeriesMax   = 10
)

// Preview describes a Correction.
type Preview struct {
	Series           int // that change
	times            reach
	removed, written tallied
	changes          []string // of the first previewSeriesMax series
	notes            []string
}

// tallied counts samples other than stale markers.
type tallied struct{ floats, histograms int }

func (c *tallied) include(p point) {
	switch {
	case p.stale:
	case p.histogram:
		c.histograms++
	default:
		c.floats++
	}
}

func (c tallied) weight() int { return c.floats + histogramWeight*c.histograms }

func (c tallied) String() string {
	return readable.Plural(c.floats, "sample") + ", " + readable.Plural(c.histograms, "histogram")
}

// WriteText writes the preview for a reader.
func (p Preview) WriteText(w io.Writer) error {
	var s strings.Builder
	fmt.Fprintf(&s, "  series      %d\n", p.Series)
	for _, change := range p.changes {
		fmt.Fprintf(&s, "              %s\n", change)
	}
	if more := p.Series - previewSeriesMax; more > 0 {
		fmt.Fprintf(&s, "              and %d more\n", more)
	}
	if p.Series > 0 {
		fmt.Fprintf(&s, "  times       %s to %s\n", timeText(p.times.min), timeText(p.times.max))
		fmt.Fprintf(&s, "  deletes     %s\n  writes      %s\n", p.removed, p.written)
	}
	for _, note := range p.notes {
		fmt.Fprintf(&s, "  note        %s\n", note)
	}
	_, err := io.WriteString(w, s.String())
	return err
}

// corrector has the steps that all corrections share.
type corrector struct {
	server  *Target
	options Options
	preview Preview
	edges   edges
	gap     *announcer
	load    writeLoad
	// deletions select exactly the series that change.
	deletions []string
	// interrupted are the times that an earlier run has left half changed.
	interrupted reach
	warnings    []string
	// archived are the days of the last turn's preview, or else of the plan's.
	archived archivedDays
	// copiesWait says that this run has written into archived days.
	copiesWait bool
	// holdsAll says that the gap keeps all written samples on the disks until the end.
	holdsAll bool
	// mayBeRefused says that the tenant has limits, or that a disk has been full.
	mayBeRefused bool
}

// Preview implements Correction.
func (c *corrector) Preview() Preview { return c.preview }

// show replaces the line of progress.
func (c *corrector) show(text string) {
	if c.options.Progress != nil {
		fmt.Fprint(c.options.Progress, "\r\x1b[K", text)
	}
}

// eachDay calls do for the days of a range, oldest first.
func (c *corrector) eachDay(times reach, doing string, do func(day Part) error) error {
	defer c.show("")
	days := daysOf(times.min, times.max)
	for i, day := range days {
		c.show(fmt.Sprintf("%s day %d of %d, %s", doing, i+1, len(days), day.Name))
		if err := do(day); err != nil {
			return fmt.Errorf("%s %s: %w", doing, day.Name, err)
		}
	}
	return nil
}

// stored reads the server's series with the labels and start timestamps that they have in the storage.
func (c *corrector) stored(selector []*labels.Matcher) Source {
	return &remoteRead{
		url: c.server.route("read?stored=1"), http: c.server.HTTP, filter: Filter{Selectors: [][]*labels.Matcher{selector}}, stored: true,
	}
}

// errUnwritten means that the server has refused samples for good.
var errUnwritten = errors.New("could not write")

// write imports a source, and fails if the server has not taken all that it keeps.
func (c *corrector) write(ctx context.Context, from Source) error {
	report, err := Import(ctx, from, c.server, c.options)
	expiring := c.preview.times.min < c.edges.lasting(c.edges.newest) // The comparison misses a sample that has not expired.
	report.Lost = slices.DeleteFunc(report.Lost, func(l Loss) bool { return expiring && l.Reason == string(series.ReasonTooOld) })
	if err == nil && len(report.Lost) > 0 {
		first := report.Lost[0]
		return fmt.Errorf("%w %s (%s): %s", errUnwritten, readable.Plural(report.LostTotal(), "sample"), first.Reason, first.Example)
	}
	return err
}

// checkStored fails unless the server returns all that was written.
func checkStored(ctx context.Context, written, stored reading, anyValue reach) error {
	example, err := firstAbsent(ctx, written, stored, anyValue)
	if example != "" {
		return fmt.Errorf("the server does not return the sample of %s: "+
			"its write_relabel_configs may change the series, or another client writes to the series", example)
	}
	return err
}

// reading gives samples to a sink.
type reading func(Sink) error

// firstAbsent names a sample of part that whole lacks, or has with another value. It returns "" if there is none.
// At the times of anyValue, the values may differ.
func firstAbsent(ctx context.Context, part, whole reading, anyValue reach) (string, error) {
	wanted, present := newLedger(), newLedger()
	defer wanted.close()
	defer present.close()
	left, err := wanted.sorted(part)
	if err != nil || len(left) == 0 {
		return "", err
	}
	right, err := present.sorted(whole)
	for err == nil && len(left) > 0 {
		switch e := left[0].at; {
		case len(right) > 0 && anyValue.has(e.t) && e.meets(right[0].at):
			err = left.advance()
		case len(right) == 0 || compareEntries(e, right[0].at) < 0:
			name := "a series"
			if ls, named := wanted.names[e.series|1]; named {
				name = ls.String()
			}
			return name + " at " + timeText(e.t), nil
		case e == right[0].at:
			err = left.advance()
		default:
			err = cmp.Or(right.advance(), ctx.Err())
		}
	}
	return "", err
}

// decodeAll returns label sets that were encoded as keys, in order.
func decodeAll[V any](byLabels map[string]V) ([]labels.Labels, error) {
	var builder labels.ScratchBuilder
	all := make([]labels.Labels, 0, len(byLabels))
	for key := range byLabels {
		ls, err := series.Labels(key).Decode(&builder)
		if err != nil {
			return nil, err
		}
		all = append(all, ls)
	}
	slices.SortFunc(all, labels.Compare)
	return all, nil
}

func labelsKey(ls labels.Labels) string { return string(series.AppendLabels(nil, ls)) }

// checkRoom fails if a correction that knows some series may not learn of another.
func checkRoom(known int) error {
	if known < correctedSeriesMax {
		return nil
	}
	return fmt.Errorf("a correction reads at most %d series: correct fewer series or a shorter range at a time", correctedSeriesMax)
}
