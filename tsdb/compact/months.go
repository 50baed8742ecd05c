package compact

import (
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

const day = int64(24 * time.Hour / time.Millisecond)

// Which days are copied into months.
const (
	// MonthWidth is the span of a month, in milliseconds. Its hourly samples fit one column.
	MonthWidth = 32 * day
	// monthStep is by how much a month must grow or shrink to be written again.
	monthStep       = 8 * day
	monthSourcesMin = 4
	// A day is sparse up to so many samples, or windows, a series.
	sparseSamples = 300
	sparseWindows = 100
	// These bound the time and the memory of one merge. A series counts once a source.
	monthSamplesMax = 1 << 27
	monthSeriesMax  = 1 << 22
)

// MonthPlan is a month to be written.
type MonthPlan struct {
	ID      block.ID // without a generation number
	Sources []*view.Generation
}

// MonthID names the month in which a generation lies, without a generation number.
func MonthID(id block.ID) block.ID {
	return block.ID{Tenant: id.Tenant, Resolution: id.Resolution, Start: view.StartOf(id.Start, MonthWidth), Shard: block.MonthShard}
}

// PlanMonths returns the months that are missing or lack days. expired returns the time
// before which all data of a tenant and resolution has expired.
func PlanMonths(v *view.View, now time.Time, expired func(block.ID) int64) (plans []MonthPlan) {
	copied := map[block.ID]int{}
	for _, m := range v.Months {
		copied[MonthID(m.ID)] = len(m.Sources)
	}
	ended := now.Add(-SealGrace).UnixMilli()
	for rest := append(withoutLate(v), v.Derived...); len(rest) > 0; {
		id, n := MonthID(rest[0].ID), 1
		for n < len(rest) && MonthID(rest[n].ID) == id {
			n++
		}
		// Days that expire soon stay out: each drop would cost the whole month.
		sources := sparseRun(rest[:n], expired(id)+monthStep, min(ended, id.Start+MonthWidth))
		rest = rest[n:]
		if len(sources) < monthSourcesMin || !withinMergeLimits(sources) {
			continue
		}
		added := int64(len(sources)-copied[id]) * sources[0].Flushes[0].Width
		if added >= monthStep || added > 0 && id.Start+MonthWidth <= ended {
			plans = append(plans, MonthPlan{id, sources})
		}
	}
	return plans
}

// sparseRun returns the longest run of sparse generations that end in (from, to]. It
// returns none while a partition of that time waits for its last seal.
func sparseRun(list []*view.Generation, from, to int64) (longest []*view.Generation) {
	start := 0
	for i, g := range list {
		within := g.End() > from && g.End() <= to
		switch {
		case within && (g.Flushes[0].Sealed == nil || i > 0 && list[i-1].ID.Start == g.ID.Start):
			return nil
		case !within || !sparse(g):
			start = i + 1
		case i+1-start > len(longest):
			longest = list[start : i+1]
		}
	}
	return longest
}

func sparse(g *view.Generation) bool {
	f, limit := &g.Flushes[0], uint64(sparseSamples)
	if f.Derived != nil {
		limit = sparseWindows
	}
	whole := !g.Incomplete && (f.Derived == nil || !f.Derived.Outdated)
	return whole && f.NewSeries > 0 && f.Samples <= limit*uint64(f.NewSeries)*uint64(min(f.Width, day))/uint64(day)
}

func withinMergeLimits(sources []*view.Generation) bool {
	var samples, members uint64
	for _, g := range sources {
		samples, members = samples+g.Flushes[0].Samples, members+uint64(g.Flushes[0].NewSeries)
	}
	return samples <= monthSamplesMax && members <= monthSeriesMax
}

// SeriesPersist reports whether at least half of some series of one source are in the next
// one too. Short-lived series also have few samples a day, but gain nothing from a month.
func (p MonthPlan) SeriesPersist(store kv.Reader) (_ bool, err error) {
	defer Guard(&err)
	const probes = 16
	middle := len(p.Sources) / 2
	first, next := block.NewReader(store, p.Sources[middle-1].Generation), block.NewReader(store, p.Sources[middle].Generation)
	var ordinals []uint32
	for i := range uint64(probes) {
		ordinals = append(ordinals, uint32(i*uint64(first.Series())/probes))
	}
	ordinals = slices.Compact(ordinals)
	found := 0
	err = first.Labels(ordinals, func(_ int, ls series.Labels) error {
		has, err := hasSeries(next, ls)
		if has {
			found++
		}
		return err
	})
	return 2*found >= len(ordinals), err
}

func hasSeries(r *block.Reader, ls series.Labels) (has bool, err error) {
	var ms []*labels.Matcher
	for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
		ms = append(ms, &labels.Matcher{Type: labels.MatchEqual, Name: string(name), Value: string(value)})
	}
	candidates, _, err := r.Match(index.Prepare(ms))
	if err != nil {
		return false, err
	}
	err = r.Labels(candidates.ToArray(), func(_ int, other series.Labels) error {
		has = has || series.Compare(ls, other) == 0
		return nil
	})
	return has, err
}
