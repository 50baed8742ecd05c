package tsdb

import (
	"context"
	"fmt"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/blame"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// Quota bounds the series that a tenant has in memory.
type Quota interface {
	// Admit returns why a tenant with so many series may not have the new one ls, ""
	// if it may. metricHas tells whether it has that many of the new one's metric.
	// It is called while the index is locked, and must not wait.
	Admit(tenant series.TenantID, ls series.Labels, have int, metricHas func(n int) bool) series.Reason
	// Refused is told of each series that was not created.
	Refused(tenant series.TenantID, ls series.Labels)
	// Describe says in words which limit a request met, after all its series
	// were told.
	Describe(tenant series.TenantID, reason series.Reason) string
}

// UndecidedError says that the Quota has returned series.ReasonUndecided for so many series. It is an ErrBacklog.
type UndecidedError struct{ Series int }

// Error implements error.
func (e UndecidedError) Error() string {
	return fmt.Sprintf("%d new series wait for room in their tenant's limit", e.Series)
}

// Unwrap returns ErrBacklog.
func (UndecidedError) Unwrap() error { return ErrBacklog }

// recognizer is the series.Known of one batch. It takes part in an epoch as an
// append does, from before the request is decoded: so no series that it has
// returned is forgotten until the batch is stored or given up.
type recognizer struct {
	index.Walk
	db     *DB
	tenant series.TenantID
	epoch  *view.OpenEpoch
}

// Recognize returns what tells the series of a batch that tenant sends; nil if
// nothing can be stored at present, which Append will say. The batch must be
// stored here, or reset, without waiting for anything.
func (db *DB) Recognize(tenant series.TenantID) series.Known {
	e, err := db.enterEpoch()
	if err != nil {
		return nil
	}
	return &recognizer{Walk: db.table.Walk(tenant, uint32(e.ID)), db: db, tenant: tenant, epoch: e}
}

// Close implements series.Known.
func (r *recognizer) Close() {
	r.Rest()
	if r.epoch != nil {
		r.epoch.Active.Done()
		r.epoch = nil
	}
}

// enterEpochWith takes the reference to the open epoch that batch has already, or a
// new one. What is known of another's series is spelled out first.
func (db *DB) enterEpochWith(tenant series.TenantID, batch *series.Batch) (*view.OpenEpoch, error) {
	if r, ok := batch.Known().(*recognizer); ok && r.db == db && r.tenant == tenant && r.epoch != nil {
		r.Rest()
		r.epoch.Active.Add(1)
		return r.epoch, nil
	}
	batch.Spell()
	return db.enterEpoch()
}

// admit takes out of batch what must not be stored and counts what remains. It returns
// what lies in more old partitions than an epoch has room for, or that this one is full
// because of others: then all of it is for the next.
func (db *DB) admit(e *view.OpenEpoch, tenant series.TenantID, batch *series.Batch, outcome *series.Outcome) (later *series.Batch, full bool, err error) {
	a := admission{db: db, epoch: e, tenant: tenant, bounds: db.bounds(tenant, db.admissionFloor()), batch: batch, outcome: outcome, low: 1}
	defer a.thinned.close()
	outcome.Samples, outcome.Histograms, outcome.Exemplars = 0, 0, 0
	kept := 0
	for r := range batch.Rows {
		row := &batch.Rows[r]
		onlyFloats := row.Histograms.Len()+row.Exemplars.Len() == 0
		if !onlyFloats || a.known(batch.Timestamps[row.Samples.Start:row.Samples.End]) < row.Samples.Len() {
			row.Samples.End = row.Samples.Start + a.samples(r, row.Samples)
			row.Histograms.End = row.Histograms.Start + a.histograms(r, row.Histograms)
			row.Exemplars.End = row.Exemplars.Start + a.exemplars(r, row.Exemplars)
		}
		outcome.Samples += row.Samples.Len()
		outcome.Histograms += row.Histograms.Len()
		outcome.Exemplars += row.Exemplars.Len()
		if row.Samples.Len()+row.Histograms.Len()+row.Exemplars.Len() == 0 {
			continue // nor does it make a series
		}
		if kept != r {
			batch.Rows[kept] = *row
		}
		kept++
	}
	batch.Rows = batch.Rows[:kept]
	return a.later, a.full, a.thinned.err
}

// admitNext flushes an epoch that has no room for the old partitions of a batch, and
// admits the batch to the next one: an import of many years takes as many epochs as it
// needs. One does so at a time, lest they take the room from each other.
func (db *DB) admitNext(ctx context.Context, e *view.OpenEpoch, tenant series.TenantID, batch *series.Batch, outcome *series.Outcome) (*view.OpenEpoch, *series.Batch, error) {
	batch.Spell() // which gives back its reference to the epoch
	e.Active.Done()
	db.appends.roomMu.Lock()
	defer db.appends.roomMu.Unlock()
	for {
		if err := db.Flush(ctx); err != nil {
			return nil, nil, fmt.Errorf("make room for samples of old partitions: %w", err)
		}
		e, err := db.enterEpoch()
		if err != nil {
			return nil, nil, err
		}
		later, full, err := db.admit(e, tenant, batch, outcome)
		if !full && err == nil {
			return e, later, nil
		}
		e.Active.Done()
		if err != nil {
			return nil, nil, err
		}
	}
}

// admission decides sample by sample.
type admission struct {
	db        *DB
	epoch     *view.OpenEpoch
	tenant    series.TenantID
	bounds    bounds
	batch     *series.Batch
	outcome   *series.Outcome
	low, high int64 // the window seen last, known to be admitted: [low, high)
	added     int   // old partitions that the epoch did not have
	oldMax    int   // old partitions that the epoch may have; 0 until one is met
	full      bool  // the epoch reached its partition limit, partly through other requests
	later     *series.Batch
	laterRow  int // of batch, that later has last
	thinned   thinnedDays
}

// bounds are the times between which samples are accepted.
type bounds struct {
	min, max int64 // min is that of the series that are kept the shortest
	horizon  int64
	expiry   lifetime.Expiry
	now      time.Time
}

func (db *DB) bounds(tenant series.TenantID, floor int64) bounds {
	now := db.options.Now()
	b := bounds{max: min(timeMax, now.Add(db.options.AheadMax).UnixMilli()), now: now, expiry: db.lifetimes.ExpiryAt(tenant, block.Raw, db.lifetimes.Now())}
	b.horizon = max(timeMin, floor)
	b.min = max(b.horizon, b.expiry.Last)
	return b
}

// known returns how many leading times lie within the bounds and in the window seen last. They need no closer look.
func (a *admission) known(times []int64) int {
	first, last := max(a.low, a.bounds.min), min(a.high-1, a.bounds.max)
	for i, t := range times {
		if t < first || t > last {
			return i
		}
	}
	return len(times)
}

// samples moves the admitted samples of a row to the front and returns how many
// they are; likewise the others.
func (a *admission) samples(row int, span series.Span) int {
	kept := span.Start
	for i := span.Start; i < span.End; i++ {
		t := a.batch.Timestamps[i]
		reason, room := a.reason(row, t, true)
		if reason != "" {
			a.refuse(reason, row, t, amount{samples: 1})
			continue
		}
		if !room {
			a.laterRowOf(row).AddSample(t, a.batch.StartOf(i), a.batch.Values[i])
			continue
		}
		if kept != i {
			a.batch.Timestamps[kept], a.batch.Values[kept] = t, a.batch.Values[i]
			if len(a.batch.Starts) > 0 {
				a.batch.Starts[kept] = a.batch.Starts[i]
			}
		} else {
			i += a.known(a.batch.Timestamps[i+1 : span.End])
			kept = i
		}
		kept++
	}
	return kept - span.Start
}

func (a *admission) histograms(row int, span series.Span) int {
	kept := span.Start
	for i := span.Start; i < span.End; i++ {
		h := a.batch.Histograms[i]
		reason, room := a.reason(row, h.Timestamp, true)
		if reason != "" {
			a.refuse(reason, row, h.Timestamp, amount{histograms: 1})
			continue
		}
		if !room {
			a.laterRowOf(row).AddStoredHistogram(h)
			continue
		}
		a.batch.Histograms[kept] = h
		kept++
	}
	return kept - span.Start
}

func (a *admission) exemplars(row int, span series.Span) int {
	kept := span.Start
	for i := span.Start; i < span.End; i++ {
		x := a.batch.Exemplars[i]
		reason, room := a.reason(row, x.Timestamp, false)
		if reason != "" {
			a.refuse(reason, row, x.Timestamp, amount{exemplars: 1})
			continue
		}
		if !room {
			a.laterRowOf(row).AddEncodedExemplar(x.Timestamp, x.Value, a.batch.ExemplarLabels(i))
			continue
		}
		a.batch.Exemplars[kept] = x
		kept++
	}
	return kept - span.Start
}

// reason returns why a sample at t is refused, "" if it is not, and then whether the
// epoch has room for it. Counted says that windows count it, which they do not with exemplars.
func (a *admission) reason(row int, t int64, counted bool) (reason series.Reason, room bool) {
	if t < a.bounds.min && t < a.oldest(row) {
		return series.ReasonTooOld, false
	}
	if t > a.bounds.max {
		return series.ReasonTooFarAhead, false
	}
	if t >= a.low && t < a.high {
		return "", true
	}
	start := view.StartOf(t, a.db.options.Width.Milliseconds())
	thinned := a.isThinned(start)
	if thinned && counted && a.inClosedWindow(row, start, t) {
		return series.ReasonDownsampled, false
	}
	if !a.claimPartition(start) {
		return "", false
	}
	if !thinned { // else each sample is looked at
		a.low, a.high = start, start+a.db.options.Width.Milliseconds()
	}
	return "", true
}

// oldest returns the time before which samples of a row are refused.
func (a *admission) oldest(row int) int64 {
	if a.bounds.expiry.Uniform() {
		return a.bounds.min
	}
	return max(a.bounds.horizon, a.bounds.expiry.Oldest(a.batch.Labels(row)))
}

// claimPartition makes the partition that begins at start one of the epoch's, if there
// is room. There always is for the present one and the one before it: samples of now must
// not wait because of others, nor those of many tenants. If there is none because of what
// the epoch had before, everything is taken, to be admitted to the next.
func (a *admission) claimPartition(start int64) bool {
	if a.full {
		return true
	}
	old := start+2*a.db.options.Width.Milliseconds() <= a.bounds.now.UnixMilli()
	if old && a.oldMax == 0 {
		a.oldMax = a.db.oldPartitionsMax()
	}
	added, full := a.epoch.Claim(view.Partition{Tenant: a.tenant, Start: start}, old, a.oldMax)
	if full > 0 {
		a.full = full > a.added
		return a.full
	}
	if added && old {
		a.added++
	}
	return true
}

// oldPartitionsMax returns how many old partitions the open epoch may have. While flushes lag it
// is a tenth. A wide backfill then waits for them in admitNext, and leaves the backlog to others.
func (es *epochs) oldPartitionsMax() int {
	if 2*es.backlog() >= es.options.BacklogMax {
		return max(es.options.EpochPartitionsMax/10, 1)
	}
	return es.options.EpochPartitionsMax
}

// laterRowOf returns the batch of what the epoch has no room for, whose last row is that
// of a row's series.
func (a *admission) laterRowOf(row int) *series.Batch {
	if a.later == nil {
		a.later = &series.Batch{Source: a.batch.Source, OfRule: a.batch.OfRule, Check: a.batch.Check}
		a.laterRow = -1
	}
	if a.laterRow != row {
		a.laterRow = row
		a.later.AddEncodedRow(a.batch.Labels(row))
	}
	return a.later
}

// amount is how much is refused.
type amount struct{ samples, histograms, exemplars int }

func (a *admission) refuse(reason series.Reason, row int, t int64, n amount) {
	one := series.Refusal{Reason: reason, Samples: n.samples, Histograms: n.histograms, Exemplars: n.exemplars}
	if first := a.outcome.Refused.Put(one); first != nil {
		first.Series, first.Detail = a.batch.Labels(row).String(), a.describe(reason, row, t)
		first.In1970 = time.UnixMilli(t).UTC().Year() == 1970
	}
}

func (a *admission) describe(reason series.Reason, row int, t int64) string {
	at := fmt.Sprintf("the sample's time is %d", t)
	if t > -62135596800000 && t < 253402300800000 { // years 1 to 9999
		at = "the sample's time is " + formatTime(t)
	}
	if reason == series.ReasonTooOld {
		kept := max(timeMin, a.bounds.expiry.Oldest(a.batch.Labels(row)))
		if a.db.horizon.reopener.Load() == nil {
			kept = a.oldest(row)
		}
		if t >= kept {
			return at + ", " + a.db.horizon.whyClosed(a.bounds.horizon)
		}
		return fmt.Sprintf("%s, the oldest that is kept is %s (retention)", at, formatTime(kept))
	}
	if reason == series.ReasonDownsampled {
		return at + ", and only a window is left of the series' samples of that time, so a new sample cannot be distinguished from a repeated one; " +
			"to replace the window, delete that time of the series first"
	}
	return fmt.Sprintf("%s, the limit is %s ahead of the clock, which reads %s (storage.future-bound)",
		at, a.db.options.AheadMax, formatTime(a.bounds.now.UnixMilli()))
}

// resolve finds the series of a batch, or creates them. Rows of series that cannot be
// stored, that the tenant may not have, or that are a part of a harmful explosion, leave the batch;
// those of series that are there already stay, whatever the quota.
// While the log is replayed, of which series may not be there yet, nothing is turned away because of a quota.
func (db *DB) resolve(tenant series.TenantID, batch *series.Batch, epoch uint32, refs []index.Ref, outcome *series.Outcome) (_ []index.Ref, created int, err error) {
	quota, recovering := db.options.Quota, db.recovering()
	var reasons map[int]series.Reason // by row
	beyond := false                   // some are the quota's
	check := db.appends.blame.check(tenant, batch.Source, batch.OfRule)
	entrance := db.room.entrance(batch.Source)
	refs, created = db.table.ResolveWithin(tenant, batch, epoch, refs, func(c *index.Newcomer) bool {
		reason := c.Fault
		if reason == "" && quota != nil {
			reason = quota.Admit(tenant, batch.Labels(c.Row), c.Have, c.MetricHas)
			beyond = beyond || reason != ""
		}
		if reason == "" && !check.admit(c) {
			reason = reasonBlamed
		}
		if reason == "" {
			entered := entrance.enter(batch.Labels(c.Row))
			if entered {
				check.count(c)
			}
			return entered
		}
		if reasons == nil {
			reasons = map[int]series.Reason{}
		}
		reasons[c.Row] = reason
		return false
	})
	if reasons == nil {
		return refs, created, nil
	}
	if beyond && recovering {
		return refs, created, fmt.Errorf("%w, and some series may be new ones beyond a limit", ErrRecovering)
	}
	undecided := map[uint64]struct{}{} // A series may have several rows.
	for row, reason := range reasons {
		if reason == series.ReasonUndecided {
			undecided[xxh3.Hash(batch.Labels(row))] = struct{}{}
		}
	}
	if len(undecided) > 0 {
		db.metrics.appended(&series.Outcome{}, created)
		return refs, created, UndecidedError{len(undecided)}
	}
	return db.refuseSeries(tenant, batch, refs, refusedRows{reasons, &check.culprit}, outcome), created, nil
}

// reasonBlamed tells a culprit's rows from those beyond a quota. Senders get series.ReasonTooManyOfMetric for both.
const reasonBlamed series.Reason = "blamed"

// refusedRows says why the series of some rows were not created.
type refusedRows struct {
	reasons map[int]series.Reason
	culprit *blame.Culprit // of the first row with reasonBlamed
}

// refuseSeries takes out of batch the rows without a ref.
func (db *DB) refuseSeries(tenant series.TenantID, batch *series.Batch, refs []index.Ref, why refusedRows, outcome *series.Outcome) []index.Ref {
	for row, reason := range why.reasons {
		if reason == reasonBlamed {
			continue
		}
		if reason, _ := batch.Labels(row).Fault(); reason == "" {
			db.options.Quota.Refused(tenant, batch.Labels(row))
		}
	}
	kept := 0
	for i, ref := range refs {
		row := batch.Rows[i]
		if ref != 0 || why.reasons[i] == "" { // A row without room stays for postpone.
			batch.Rows[kept], refs[kept] = row, ref
			kept++
			continue
		}
		ls := batch.Labels(i)
		outcome.Samples -= row.Samples.Len()
		outcome.Histograms -= row.Histograms.Len()
		outcome.Exemplars -= row.Exemplars.Len()
		reason := why.reasons[i]
		if reason == reasonBlamed {
			reason = series.ReasonTooManyOfMetric
		}
		outcome.Refused.Add(reason, row.Samples.Len(), row.Histograms.Len(), row.Exemplars.Len(), func() (string, string) {
			if reason, detail := ls.Fault(); reason != "" {
				return ls.String(), detail
			}
			if why.reasons[i] == reasonBlamed {
				return ls.String(), why.culprit.Refusal()
			}
			return ls.String(), db.options.Quota.Describe(tenant, reason)
		})
	}
	batch.Rows = batch.Rows[:kept]
	return refs[:kept]
}
