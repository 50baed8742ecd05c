package usage

import (
	"context"
	"math"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/series"
)

// PairSource is a Source that can sum series by label pair without visiting each.
type PairSource interface {
	// CountUsage counts the series that Source.Usage visits.
	CountUsage(ctx context.Context, mint, maxt int64, selectors [][]*labels.Matcher, to Counter) (annotations.Annotations, error)
}

// Counter adds to one period of a Tally.
type Counter struct {
	tally  *Tally
	period Period
}

// Counter returns the counter of a period.
func (t *Tally) Counter(p Period) Counter { return Counter{t, p} }

// Count counts the series that Source.Usage visits, in the fastest way that the source has.
func (c Counter) Count(ctx context.Context, from Source, mint, maxt int64, selectors [][]*labels.Matcher) (annotations.Annotations, error) {
	if pairs, ok := from.(PairSource); ok {
		return pairs.CountUsage(ctx, mint, maxt, selectors, c)
	}
	return from.Usage(ctx, mint, maxt, selectors, c.AddSeries)
}

// AddSeries counts one series in the total and in each of its pairs.
func (c Counter) AddSeries(ls labels.Labels, use series.Usage) error {
	one, position := sum{1, use.Samples, use.DiskBytes}, 0
	c.tally.total[c.period].include(one)
	ls.Range(func(l labels.Label) {
		c.tally.pairAt(position, l)[c.period].include(one)
		position++
	})
	return c.tally.pay()
}

// AddTotal counts several series in the total alone.
func (c Counter) AddTotal(count, samples int64, bytes float64) {
	c.tally.total[c.period].include(sum{count, samples, bytes})
}

// AddPair counts several series in one pair alone.
func (c Counter) AddPair(name, value []byte, count, samples int64, bytes float64) error {
	// The tally copies the texts that it keeps.
	l := labels.Label{Name: unsafe.String(unsafe.SliceData(name), len(name)), Value: unsafe.String(unsafe.SliceData(value), len(value))}
	c.tally.pair(l)[c.period].include(sum{count, samples, bytes})
	return c.tally.pay()
}

// Room returns how many bytes the source may hold beside the tally.
func (c Counter) Room() int64 {
	if c.tally.memory == nil {
		return math.MaxInt64
	}
	return c.tally.memory.Room() / roomShare
}
