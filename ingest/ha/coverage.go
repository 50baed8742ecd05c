package ha

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/series"
)

// backlogWait is how long after the end of an entry the elected replica may still bring the samples of that time.
// Its request to a suspended node first has to time out.
const backlogWait = 75 * time.Second

// silentWait is how long after the end of an entry a silent series may still go on, which would show a hole.
// A new home is slow to fill a series that only the standby sends.
const silentWait = 10 * time.Minute

// coverage is what the stored series say of the time of a lost buffer. A buffer only fills holes, so its loss
// costs nothing where the series have none.
type coverage int

const (
	undecided coverage = iota // Samples may still come.
	unbroken
	holed
	silent // A series stops without a stale marker. A pair has no such coverage.
)

// coverageOf reads the series that have the labels of a pair. What it cannot show to be unbroken is holed in the end.
func (t *Tracker) coverageOf(ctx context.Context, k key, l lease, now int64) (found coverage) {
	matchers := t.storedLabels(k.Pair, false) // The series up stands for the guests of its scrape.
	owner, _ := t.options.Tenants.Find(k.Tenant)
	if owner == nil || len(matchers) == 0 || !watchable(l.From, now) {
		return holed
	}
	if recorded := t.Recorded.Load(); recorded != nil {
		for _, name := range (*recorded)(owner.ID) {
			matchers = append(matchers, labels.MustNewMatcher(labels.MatchNotEqual, series.MetricName, name))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, roundWait)
	defer cancel()
	err := t.options.Storage.Read(ctx, owner.ID, func(all storage.Queryable) error {
		q, err := all.Querier(l.From-lookbackMillis, now)
		if err != nil {
			return err
		}
		defer func() { _ = q.Close() }() // it was only read
		found, err = l.coverageOfAll(q.Select(ctx, false, nil, matchers...), now)
		return err
	})
	if err != nil {
		return l.unproven(now)
	}
	return found
}

// unproven is the coverage of an entry for which samples are lacking.
func (l lease) unproven(now int64) coverage {
	if now-l.Until < backlogWait.Milliseconds() {
		return undecided
	}
	return holed
}

func (l lease) coverageOfAll(set storage.SeriesSet, now int64) (coverage, error) {
	var it chunkenc.Iterator
	var stored []sample
	targets := byTarget{}
	witnessed, goesOn := false, false
	for set.Next() {
		it = set.At().Iterator(it)
		stored = appendStored(stored[:0], it, l.From-lookbackMillis, now)
		if err := it.Err(); err != nil {
			return undecided, err
		}
		targets.add(set.At().Labels(), stored, l.coverageOfSeries(stored, now))
		// Three samples show an interval. Without such a series, a pair that has stored nothing would seem unbroken.
		if len(stored) >= 3 && stored[0].at < l.Until {
			witnessed = witnessed || stored[len(stored)-1].at > l.From
			goesOn = goesOn || stored[len(stored)-1].at > l.Until
		}
	}
	switch err := errors.Join(append(set.Warnings().AsErrors(), set.Err())...); {
	case err != nil:
		return undecided, err
	case targets.have(holed):
		return holed, nil
	case targets.have(silent) && !goesOn:
		return l.unproven(now), nil
	case targets.have(undecided), targets.have(silent) && now-l.Until < silentWait.Milliseconds():
		return undecided, nil
	case !witnessed:
		return l.unproven(now), nil
	}
	return unbroken, nil
}

// byTarget has what the series of each job and instance show, by the hash of these labels.
type byTarget map[uint64]struct {
	found [silent + 1]bool
	// scraped says that the target has a series up, and failed that a scrape has failed or lacks.
	scraped, failed bool
}

func (all byTarget) add(ls labels.Labels, stored []sample, found coverage) {
	hash, _ := ls.HashForLabels(nil, "instance", "job")
	one := all[hash]
	one.found[found] = true
	if ls.Get(series.MetricName) == "up" && ls.Has("instance") && len(stored) >= 3 {
		one.scraped = true
		one.failed = one.failed || found != unbroken || slices.ContainsFunc(stored, func(s sample) bool { return s.value != 1 })
	}
	all[hash] = one
}

// have passes over the targets of which every scrape is stored. Their series may have timestamps of their own, as
// cAdvisor's do. Such series are irregular, and end without a stale marker.
func (all byTarget) have(c coverage) bool {
	for _, one := range all {
		if one.found[c] && (!one.scraped || one.failed) {
			return true
		}
	}
	return false
}

func (l lease) coverageOfSeries(stored []sample, now int64) coverage {
	interval := usualInterval(stored)
	if interval == 0 {
		return unbroken
	}
	// An earlier fill leaves two samples up to 1.55 intervals apart.
	skips := func(from, to int64) bool { return isHole(to-from-interval/10, interval) }
	for i, after := range stored[1:] {
		before := stored[i]
		inLease := after.at > l.From && before.at < l.Until
		if inLease && !before.stale() && skips(before.at, after.at) {
			return holed
		}
	}
	switch last := stored[len(stored)-1]; {
	case last.stale(), skips(last.at, l.From): // The series has ended.
		return unbroken
	case !farAfter(l.Until-last.at, interval): // No buffered sample would have been stored after it.
		return unbroken
	case !skips(last.at, now): // The next sample of a slow series is not due yet.
		return undecided
	}
	return silent
}

// usualInterval returns the lower median of the distances between samples, or 0. Stale markers keep no interval.
func usualInterval(stored []sample) int64 {
	distances := make([]int64, 0, len(stored))
	for i := 1; i < len(stored); i++ {
		if !stored[i-1].stale() && !stored[i].stale() {
			distances = append(distances, stored[i].at-stored[i-1].at)
		}
	}
	if len(distances) == 0 {
		return 0
	}
	slices.Sort(distances)
	return distances[(len(distances)-1)/2]
}
