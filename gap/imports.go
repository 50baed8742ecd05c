package gap

import (
	"slices"
	"strings"
	"time"
)

// ShortImport is how long an import may run and still be everyday work, such as a job of cron.
const ShortImport = 30 * time.Second

// Age returns how long a gap has been open. Opened is stored, so it is by a wall clock. If that clock has stepped back
// since, the step counts as age, so that no wait lasts for the size of the step.
func (g *Gap) Age(now time.Time) time.Duration { return now.Sub(g.Opened).Abs() }

// YoungImport reports whether g is the gap of a running import that has opened within ShortImport.
func (g *Gap) YoungImport(now time.Time) bool {
	return g.Cause == Import && g.Pending() && g.Age(now) < ShortImport
}

// MatchBytesMax and NamesBytesMax bound the selector and the names of an import's gap. Without them the gap covers more.
const MatchBytesMax, NamesBytesMax = 1024, 512 << 10

// NamesBytes returns the memory of some metric names.
func NamesBytes(names ...string) (n int) {
	for _, name := range names {
		n += len(name) + 16 // the header of a string
	}
	return n
}

// Seen is what an import has read of its source so far.
type Seen struct {
	Min int64 `json:"min"`
	Max int64 `json:"max"`
	// Names are the metrics. No name means any metric.
	Names []string `json:"names,omitempty"`
	// Content is the same for files that begin alike, whatever their names. It is empty for other sources.
	Content string `json:"content,omitempty"`
}

// The Source of an import's gap is NAME-RUN or Several. InRegion and a peer's name follow if the import ran in that peer.
const (
	Several  = "several" // It stands for many imports, so no single import ends the gap.
	InRegion = " in region "
)

// CorrectionRun begins the RUN of varve correct. So older nodes and other regions pass the mark on.
const CorrectionRun = "correction"

// Corrects reports whether g is the pending gap of a correction, in which samples may also be doubled.
func (g *Gap) Corrects() bool { return g.Cause == Import && g.Pending() && IsCorrection(g.Source) }

// IsCorrection reports whether the source of an import's gap is a run of varve correct.
func IsCorrection(source string) bool {
	_, run, _ := strings.Cut(source, "-")
	return strings.HasPrefix(run, CorrectionRun)
}

// Policy returns that of the gap's cause. Unlike other imports, a correction holds rules as a takeover does.
func (g *Gap) Policy() Policy {
	if g.Corrects() {
		return Policy{Recordings: Wait, Delay: WhileFilling, Keep: KeepAll, KeepPending: true, Repeatable: true}
	}
	return g.Cause.Policy()
}

// ImportSource parses the Source of an import's gap. Name is empty for Several, and peer for this region.
func (g *Gap) ImportSource() (name, peer string) {
	id, peer, _ := strings.Cut(g.Source, InRegion)
	return id[:max(strings.IndexByte(id, '-'), 0)], peer
}

// OfOwnImport reports whether g is the gap of an import into this region.
func (g *Gap) OfOwnImport() bool {
	_, peer := g.ImportSource()
	return g.Cause == Import && peer == ""
}

// Repeats reports whether the import of g reads the same source as that of another gap.
func (g *Gap) Repeats(other Gap) bool {
	own, _ := g.ImportSource()
	name, _ := other.ImportSource()
	return own == name
}

// Completes reports whether the file of g begins like that of a stopped import, and has all its metrics.
// A download that was cut may get another name when it is repeated.
func (g *Gap) Completes(other Gap) bool {
	lacks := func(name string) bool { return !g.Allows("__name__", name) }
	return g.Marks.Content != "" && g.Marks.Content == other.Marks.Content && !other.Pending() && !slices.ContainsFunc(other.Names, lacks)
}
