package ha

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
)

// backlogWait is how long after the end of an entry the elected replica may still bring the samples of that time.
// Its request to a suspended node first has to time out.
const backlogWait = 75 * time.Second

// coverage is what the stored series say of the time of a lost buffer. A buffer only fills holes, so its loss
// costs nothing where the series have none.
type coverage int

const (
	undecided coverage = iota // Samples may still come.
	unbroken
	holed
)

// coverageOf reads the series that have the labels of a pair. What it cannot show to be unbroken is holed in the end.
func (t *Tracker) coverageOf(ctx context.Context, k key, l lease, now int64) (found coverage) {
	matchers := t.storedLabels(k.Pair, false) // The series up stands for the guests of its scrape.
	owner, _ := t.options.Tenants.Find(k.Tenant)
	if owner == nil || len(matchers) == 0 || !watchable(l.From, now) {
		return holed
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
	witnessed, waits := false, false
	for set.Next() {
		it = set.At().Iterator(it)
		stored = appendStored(stored[:0], it, l.From-lookbackMillis, now)
		if err := it.Err(); err != nil {
			return undecided, err
		}
		one := l.coverageOfSeries(stored, now)
		if one == holed {
			return holed, nil
		}
		waits = waits || one == undecided
		// Three samples show an interval. Without such a series, a pair that has stored nothing would seem unbroken.
		spans := len(stored) >= 3 && stored[0].at < l.Until && stored[len(stored)-1].at > l.From
		witnessed = witnessed || spans
	}
	if err := errors.Join(append(set.Warnings().AsErrors(), set.Err())...); err != nil || waits {
		return undecided, err
	}
	if !witnessed {
		return l.unproven(now), nil
	}
	return unbroken, nil
}

func (l lease) coverageOfSeries(stored []sample, now int64) coverage {
	if len(stored) < 2 {
		return unbroken
	}
	interval := usualInterval(stored)
	// An earlier fill leaves two samples up to 1.55 intervals apart.
	skips := func(from, to int64) bool { return isHole(to-from-interval/10, interval) }
	for i, after := range stored[1:] {
		if before := stored[i]; after.at > l.From && before.at < l.Until && skips(before.at, after.at) {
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
	return l.unproven(now)
}

// usualInterval returns the lower median of the distances between two or more samples.
func usualInterval(stored []sample) int64 {
	distances := make([]int64, len(stored)-1)
	for i := range distances {
		distances[i] = stored[i+1].at - stored[i].at
	}
	slices.Sort(distances)
	return distances[(len(distances)-1)/2]
}
