package usage

import (
	"context"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/series"
)

// Visitor receives one series. The labels are valid until it returns.
type Visitor = func(labels.Labels, series.Usage) error

// Source is the storage of one tenant.
type Source interface {
	// Usage visits each series once that has data in [mint, maxt] and matches one of the
	// selectors. No selector means all series. The warnings name damage that was left out.
	Usage(ctx context.Context, mint, maxt int64, selectors [][]*labels.Matcher, visit Visitor) (annotations.Annotations, error)
	// Days returns the disk space by UTC day, the oldest first.
	Days() ([]series.DayUsage, error)
}

// Period is one side of a comparison.
type Period int

// The periods of a Tally.
const (
	Current Period = iota
	Baseline
)

const (
	// valueBytes is the memory of one label value in a Tally, without its text.
	valueBytes = 96
	// labelBytes is that of one label name, with its empty map.
	labelBytes = 320
	// holdBytes is how much memory a Tally takes between two charges.
	holdBytes = 64 << 10
)

// Tally adds up series by label pair.
type Tally struct {
	hold   func(bytes int64) error
	owed   int64
	total  sums
	labels map[string]map[string]*sums // by name, then by value
	recent [32]recentPair              // by position in a label set

	memory Memory // see Within
	held   int64
	folded map[string]*folded // by name
}

// recentPair is a pair that was counted last.
type recentPair struct {
	name, value []byte
	sums        *sums
}

// sums has a sum for each Period.
type sums [2]sum

type sum struct {
	series, samples int64
	bytes           float64
}

func (s *sum) include(other sum) {
	s.series += other.series
	s.samples += other.samples
	s.bytes += other.bytes
}

// NewTally returns an empty tally. It charges its memory to hold, whose error ends the count.
func NewTally(hold func(bytes int64) error) *Tally {
	return &Tally{hold: hold, labels: map[string]map[string]*sums{}}
}

// pay charges the memory of new pairs, once it is worth a charge.
func (t *Tally) pay() error {
	if t.owed < holdBytes {
		return nil
	}
	owed := t.owed
	t.owed = 0
	if t.memory != nil {
		return t.holdWithin(owed)
	}
	return t.hold(owed)
}

// pairAt is pair for the label at a position of its set. The series before mostly has the same label there.
func (t *Tally) pairAt(position int, l labels.Label) *sums {
	if position >= len(t.recent) {
		return t.pair(l)
	}
	r := &t.recent[position]
	if r.sums == nil || string(r.value) != l.Value || string(r.name) != l.Name {
		*r = recentPair{append(r.name[:0], l.Name...), append(r.value[:0], l.Value...), t.pair(l)}
	}
	return r.sums
}

// pair finds or creates the sums of a label pair.
func (t *Tally) pair(l labels.Label) *sums {
	values := t.labels[l.Name]
	if values == nil {
		values = map[string]*sums{}
		t.labels[strings.Clone(l.Name)] = values
		t.owed += int64(labelBytes + len(l.Name))
	}
	found := values[l.Value]
	if found == nil {
		found = new(sums)
		values[strings.Clone(l.Value)] = found
		t.owed += int64(valueBytes + len(l.Value))
	}
	return found
}
