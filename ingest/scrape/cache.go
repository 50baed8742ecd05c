package scrape

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync/atomic"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
)

// cache is what a loop remembers of its target's pages. It keeps and forgets series when
// Prometheus's cache does, because that decides scrape_series_added and the stale markers.
type cache struct {
	target *scrape.Target
	config *config.ScrapeConfig
	label  labels.Label // see Options.Label

	// entries are in the order of the last page that was taken whole. Those of failed
	// scrapes follow. Their indices hold until the scrape is finished.
	entries  []entry
	families families
	layout   layout
	origins  map[string]*origin // by the text of entries; nil without Features.SynthesizeStarts
	reports  [len(reports)]struct {
		ref    storage.SeriesRef
		labels labels.Labels
	}
	// freed is the count of Numbers with which the entries' numbers are valid.
	freed uint64
	// unsought says that an entry has lost its number, and the storage was not asked again.
	unsought bool
	// ownTimesOnly says that only a sample with its own timestamp keeps its series alive.
	ownTimesOnly bool
	// wholeSize is the size after the last page that was taken whole.
	wholeSize int
	scrapes   uint

	// bytes is the size of the cache, and usual follows it slowly once sized is set.
	bytes, usual footprint
	sized        bool
	labelBytes   int64 // see targetBytes
}

// entry is one spelling of a series on a target's page.
type entry struct {
	line   *line
	before *string // the comments between the sample before and this one; nil: none
	// labels are those of the series. They are nil while it has a number, and until they are needed after that.
	labels *labels.Labels
	ref    storage.SeriesRef // in the table of newest samples
	number uint32            // in the storage; 0: unknown

	seen bool // on this scrape's page
	// The series gets a stale marker when it was alive in the last scrape and is not in this one.
	alive, wasAlive bool
	marks           marks
}

// marks are the facts about an entry that a repeated page does not need.
type marks uint8

const (
	sought     marks = 1 << iota // The storage was asked for its number.
	ownsLine                     // Its cache is charged for the line.
	ownsBefore                   // Its cache is charged for the comments.
)

func (m *marks) set(mark marks, on bool) {
	*m &^= mark
	if on {
		*m |= mark
	}
}

// line is what an entry knows apart from its target, so that targets can share it.
type line struct {
	text    string        // the series as the page spells it
	exposed labels.Labels // as parsed; empty if the series is dropped
	name    string        // of the metric after relabelling; empty if that drops the series
}

// keepLabels returns the labels of an entry that has no number.
func (c *cache) keepLabels(e *entry) labels.Labels {
	if e.labels == nil {
		ls := c.relabel(e.line.exposed)
		e.labels = &ls
		e.marks &^= sought
		c.unsought = true
	}
	return *e.labels
}

// relabel adds the target's labels and applies metric_relabel_configs. The result is empty
// if they drop the series.
func (c *cache) relabel(exposed labels.Labels) labels.Labels {
	b := labels.NewBuilder(exposed)
	var displaced []labels.Label
	c.target.LabelsRange(func(l labels.Label) {
		if c.config.HonorLabels && exposed.Has(l.Name) {
			return
		}
		if own := exposed.Get(l.Name); own != "" {
			displaced = append(displaced, labels.Label{Name: l.Name, Value: own})
		}
		b.Set(l.Name, l.Value)
	})
	slices.SortStableFunc(displaced, func(a, b labels.Label) int { return cmp.Compare(len(a.Name), len(b.Name)) })
	for _, l := range displaced {
		name := model.ExportedLabelPrefix + l.Name
		for b.Get(name) != "" {
			name = model.ExportedLabelPrefix + name
		}
		b.Set(name, l.Value)
	}
	if !relabel.ProcessBuilder(b, c.config.MetricRelabelConfigs...) {
		return labels.EmptyLabels()
	}
	return c.withLabel(b.Labels())
}

// withLabel adds Options.Label to a series that lacks it.
func (c *cache) withLabel(ls labels.Labels) labels.Labels {
	if c.label.Name == "" || ls.IsEmpty() || ls.Has(c.label.Name) {
		return ls
	}
	return labels.NewBuilder(ls).Set(c.label.Name, c.label.Value).Labels()
}

// size counts series and families.
func (c *cache) size() int {
	n := len(c.entries) + c.families.LengthMetadata()
	for i := range c.reports {
		if c.reports[i].ref != 0 {
			n++
		}
	}
	return n
}

// failedGrowthMax is how many entries failing scrapes may add beyond twice the whole size.
const failedGrowthMax = 1000

// judgeSize reports whether the cache has to forget what this scrape did not see: after a
// whole page, and when failing scrapes have let it grow too much.
func (c *cache) judgeSize(whole bool) (forget bool) {
	if whole {
		c.wholeSize = c.size()
	}
	return whole || c.size() > 2*c.wholeSize+failedGrowthMax
}

// advance ends a scrape. order has the indices of the entries that stay if forget is set;
// nil means all, as they are.
func (c *cache) advance(forget bool, order []int32) {
	if forget && order != nil {
		kept := make([]entry, len(order))
		for i, from := range order {
			kept[i] = c.entries[from]
		}
		c.entries = kept
	}
	for i := range c.entries {
		e := &c.entries[i]
		e.wasAlive = e.alive
		e.alive = false
		e.seen = false
	}
	c.families.advance(forget)
	c.scrapes++
}

// finder finds things by name in a list that is mostly asked for in its order. It builds a
// map only when that guess fails, and lives for one scrape.
type finder struct {
	next   int
	byName map[string]int
}

// find returns the index of a name among count names, or -1. The list may have grown
// since the last call.
func (f *finder) find(name []byte, count int, nameAt func(int) string) int {
	if f.next < count && nameAt(f.next) == string(name) {
		f.next++
		return f.next - 1
	}
	if f.byName == nil {
		f.byName = make(map[string]int, count)
	}
	for i := len(f.byName); i < count; i++ {
		f.byName[nameAt(i)] = i
	}
	i, ok := f.byName[string(name)]
	if !ok {
		return -1
	}
	f.next = i + 1
	return i
}

// shared holds recent lines, comments and metadata, so that targets with like pages keep
// one copy of each.
type shared struct {
	lines    interner[line]
	comments interner[string]
	metadata interner[series.Metadata]
}

const (
	internSlots = 1 << 14
	// internBytesMax bounds the values that an interner keeps alive.
	internBytesMax = 512
)

// interner is a table of values by their hash, in which a new value displaces an old one.
type interner[T comparable] struct {
	seed  maphash.Seed
	slots [internSlots]atomic.Pointer[T]
}

func newShared() *shared {
	s := new(shared)
	s.lines.seed = maphash.MakeSeed()
	s.comments.seed = s.lines.seed
	s.metadata.seed = s.lines.seed
	return s
}

// intern returns a pointer to a value that equals v and must not be changed. bytes is the
// length of its texts. isNew says that nobody else has the value yet.
func (in *interner[T]) intern(v T, bytes int) (_ *T, isNew bool) {
	slot := &in.slots[maphash.Comparable(in.seed, v)%internSlots]
	if known := slot.Load(); known != nil && *known == v {
		return known, false
	}
	kept := new(T)
	*kept = v
	if bytes <= internBytesMax {
		slot.Store(kept)
	}
	return kept, true
}
