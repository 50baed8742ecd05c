package tsdb

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/read"
)

// Deletion says which samples and exemplars are to go: those with times in
// [Min, Max] of the series that satisfy all matchers of one of the Selectors.
type Deletion struct {
	Tenant    series.TenantID
	Selectors [][]*labels.Matcher
	Min, Max  int64  // milliseconds
	Number    uint64 // in a cluster with shards; it only goes into the report
	// Spares only goes into the journal. Queues for other regions keep the records from this log time on; 0: none.
	Spares   int64 `json:",omitempty"`
	Progress       // only goes into the report
}

// Progress says which step of a larger request a deletion is, from 1 on. It is zero for a whole request.
type Progress struct {
	Step  int `json:"step,omitempty"`
	Steps int `json:"steps,omitempty"`
}

// DeletionState is how far a deletion is.
type DeletionState string

// The states of deletions. What failed has deleted only what its report counts.
const (
	DeletionRunning DeletionState = "running"
	DeletionDone    DeletionState = "done"
	DeletionFailed  DeletionState = "failed"
)

// DeletionReport tells of a deletion.
type DeletionReport struct {
	Number     uint64          `json:"number,omitempty"`
	Tenant     series.TenantID `json:"tenant"`
	Asked      time.Time       `json:"asked"`
	Selectors  []string        `json:"selectors"`
	Min        int64           `json:"minTime"`
	Max        int64           `json:"maxTime"`
	State      DeletionState   `json:"state"`
	Error      string          `json:"error,omitempty"`
	Affected   int             `json:"partitionsAffected"` // that have something to delete
	Partitions int             `json:"partitions"`         // that were rewritten
	Series     uint64          `json:"series"`             // that lost something; one that is in two partitions counts once
	Samples    uint64          `json:"samples"`            // those of which windows alone were left are not known
	Exemplars  uint64          `json:"exemplars"`
	Windows    uint64          `json:"windows,omitempty"` // of all widths, in partitions that have lost samples
	Warning    string          `json:"warning,omitempty"` // says from when to when whole windows went beyond the range
	BytesFreed int64           `json:"bytesFreed"`        // of chunks and timestamps
	Seconds    float64         `json:"seconds"`
	Progress
}

// Delete removes samples for good: it rewrites the generations that hold some, and
// switches to what is left of all of them in one synced batch. Until then nothing
// has changed, for readers as after a crash; afterwards no read finds what was
// deleted, and its space is free as soon as the last query that still reads it has
// ended. What is written while Delete runs may be deleted or not; what is written
// afterwards stays.
//
// If the disk has no room for all copies, Delete switches several times, the newest partitions first.
func (u *upkeep) Delete(ctx context.Context, d Deletion) (DeletionReport, error) {
	return u.delete(ctx, d, 0)
}

// DeletionReach returns the range of time that a deletion would take.
func (c *catalog) DeletionReach(ctx context.Context, d Deletion) (read.Reach, error) {
	return c.readable.Reach(ctx, d.Tenant, d.Selectors, d.Min, d.Max)
}

// DeleteBefore is Delete of what the epochs before epoch have, which is held. An error leaves
// it held: then it is tried again, or given up by PassDeletion. On a replica that repairs, it
// passes over damaged partitions and hides them.
func (u *upkeep) DeleteBefore(ctx context.Context, epoch uint64, d Deletion) (DeletionReport, error) {
	for {
		r, err := u.delete(ctx, d, epoch)
		if err == nil {
			u.endHold(ctx, epoch)
			return r, nil
		}
		if again, err := u.passOver(err); !again {
			return r, err
		}
	}
}

// PassDeletion gives up the deletion before an epoch that is held, because of cause. A replica that
// repairs hides the partitions in its range. An error leaves the epoch held.
func (u *upkeep) PassDeletion(ctx context.Context, epoch uint64, d Deletion, cause error) error {
	if err := u.flushFrozen(ctx); err != nil { // a later flush would show deleted samples
		return err
	}
	u.sealMu.Lock() // a repair in between would fetch the samples from before the deletion
	defer u.sealMu.Unlock()
	if err := u.giveUpAdoption(cause); err != nil {
		return err
	}
	if err := u.missAllLocked(d, cause); err != nil {
		return err
	}
	if err := u.deletions.pass(epoch); err != nil {
		return err
	}
	u.endHold(ctx, epoch)
	return nil
}

// endHold lets the epochs behind a deletion be flushed. It flushes a full backlog itself, because
// Step may wait behind an entry of the log that waits for this flush.
func (u *upkeep) endHold(ctx context.Context, epoch uint64) {
	u.epochs.letGo(epoch)
	if !u.epochs.turnWaits() {
		return
	}
	if err := u.flushFrozen(ctx); err != nil && ctx.Err() == nil {
		u.log.Error("flush failed", "error", err)
	}
}

// delete is Delete of what lies before an epoch of a shared log; 0: of all there is.
func (u *upkeep) delete(ctx context.Context, d Deletion, before uint64) (DeletionReport, error) {
	u.jobs.Wanted.Add(1)
	defer u.jobs.Wanted.Add(-1)
	e := erasure{Deletion: d, upkeep: u, before: before, report: DeletionReport{
		Tenant: d.Tenant, Asked: u.now().UTC(), Min: d.Min, Max: d.Max, State: DeletionRunning, Number: d.Number, Progress: d.Progress,
	}}
	for _, ms := range d.Selectors {
		e.report.Selectors = append(e.report.Selectors, SelectorText(ms))
	}
	e.switched = e.report
	e.tell = u.deletions.begin(e.report)
	err := e.run(ctx)
	took := u.now().Sub(e.report.Asked)
	if err != nil {
		e.switched.Affected = e.report.Affected
		e.report = e.switched
		if e.record > 0 {
			err = fmt.Errorf("%s: %w", e.report.Error, err)
			u.log.Warn("deletion stopped halfway", "tenant", d.Tenant, "selectors", e.report.Selectors, "error", err)
		}
		e.report.State, e.report.Error = DeletionFailed, err.Error()
		err = fmt.Errorf("delete series: %w", err)
	}
	e.report.Seconds = took.Seconds()
	e.tell(e.report, err == nil && e.record > 0)
	if err == nil {
		u.metrics.deleted(&e.report)
		u.log.Info("series deleted", "tenant", d.Tenant, "selectors", e.report.Selectors, "from", formatTime(d.Min), "to", formatTime(d.Max),
			"partitions", e.report.Partitions, "series", e.report.Series, "samples", e.report.Samples, "windows", e.report.Windows,
			"bytes_freed", e.report.BytesFreed, "seconds", took.Seconds())
		if e.report.Warning != "" {
			u.log.Warn("deletion removed more than its range", "tenant", d.Tenant, "selectors", e.report.Selectors,
				"detail", e.report.Warning)
		}
		e.sealCrowding(ctx)
	}
	return e.report, err
}

// SelectorText writes matchers in PromQL's notation.
func SelectorText(ms []*labels.Matcher) string {
	text := "{"
	for i, m := range ms {
		if i > 0 {
			text += ","
		}
		text += m.String()
	}
	return text + "}"
}

// run rewrites every partition that has something to delete, and switches.
func (e *erasure) run(ctx context.Context) error {
	flush := e.upkeep.Flush
	if e.before > 0 { // all before it are closed
		flush = e.upkeep.flushFrozen
	}
	if err := flush(ctx); err != nil {
		return err
	}
	e.upkeep.sealMu.Lock() // no seal may take the inputs meanwhile
	defer e.upkeep.sealMu.Unlock()
	e.upkeep.noteErasing(true)
	defer e.upkeep.noteErasing(false)
	defer e.borrowReserve(ctx)()
	defer e.release()
	if e.Step <= 1 {
		e.upkeep.deletions.expected = math.MinInt64
	}
	parts, windows, err := e.find(ctx)
	if err != nil {
		return err
	}
	if err := e.foresee(ctx, parts, windows); err != nil {
		return err
	}
	if len(parts)+len(windows) > 1 || len(parts) == 1 && len(parts[0].Of(e.views[0].Generations)) > 1 {
		e.touched = newDistinctSeries(e.upkeep.jobs.Budget.Part(deletionPart), ctx.Err)
	}
	e.upkeep.deletions.job.Begin(e.upkeep.now(), len(parts)+len(windows), 0)
	defer e.upkeep.deletions.job.End()
	if err := e.rewriteAll(ctx, parts, windows); err != nil {
		e.abandon()
		return err
	}
	e.countSeries()
	e.report.State = DeletionDone
	foundNothing := len(e.results)+len(e.windows) == 0 && e.record == 0
	endsRequest := e.Steps > 0 && e.Step == e.Steps // Without its record, the request would seem interrupted after a restart.
	if foundNothing && !endsRequest {
		return e.upkeep.deletions.pass(e.before)
	}
	return e.commit()
}

// commit records the deletion and switches to what is left, in one batch. Before the end, the record is
// what a crash would make true.
func (e *erasure) commit() error {
	report := e.report
	if report.State != DeletionDone {
		report.State = DeletionFailed
		report.Error = fmt.Sprintf("stopped after %d samples, with the newest %d of %d partitions done, and can be repeated",
			report.Samples, report.Partitions, report.Affected)
	}
	record, err := json.Marshal(report)
	if err != nil {
		return err
	}
	recorded, err := e.upkeep.deletions.recorded()
	if err != nil {
		return err
	}
	number := max(e.record, 1)
	if n := len(recorded); n > 0 && e.record == 0 {
		number = recorded[n-1].number + 1
	}
	expected := int64(math.MinInt64)
	if bytes := e.replaced(); bytes >= switchBytesMin {
		expected = e.spare() + bytes/2
	}
	err = e.upkeep.switchTo(e.results, func(batch *kv.Batch) {
		batch.UseReserve()
		batch.Set(deletionKey(number), record)
		if report.State == DeletionDone {
			markDeleted(batch, e.before)
		}
		e.switchWindows(batch)
		for i := 0; i <= len(recorded)-recordsMax; i++ {
			batch.Delete(deletionKey(recorded[i].number))
		}
	}, e.showWindows)
	if err != nil {
		e.abandon()
		return err
	}
	e.switched, e.record = report, number
	e.results, e.windows = nil, nil
	e.upkeep.deletions.expected = expected
	e.upkeep.metadata.Forget()
	e.upkeep.changes.Changes(e.Tenant).note(e.Min)
	e.upkeep.flushMu.Lock()
	defer e.upkeep.flushMu.Unlock()
	grace := e.upkeep.graceOfLimited()
	if grace.Recent && grace.Only(e.Tenant) { // Only the deleted series give up their places within the limit.
		for _, selector := range e.Selectors {
			grace.Except = e.upkeep.table.Match(e.Tenant, selector, 0, grace.Except)
			slices.Sort(grace.Except)
			grace.Except = slices.Compact(grace.Except)
		}
	}
	e.upkeep.table.SweepExcept(uint32(e.upkeep.current.OldestEpoch()), grace, e.upkeep.generations.forget)
	return nil
}

// Deletions lists the deletions of a tenant, the oldest first: those that were
// carried out, and what runs, has failed or found nothing since the start.
func (u *upkeep) Deletions(tenant series.TenantID) ([]DeletionReport, error) {
	list := u.deletions.others() // first, or a deletion that ends meanwhile would seem to have stopped
	recorded, err := u.deletions.recorded()
	if err != nil {
		return nil, err
	}
	for _, r := range recorded {
		newer := func(other DeletionReport) bool {
			return other.State != DeletionDone && other.Asked.Equal(r.report.Asked)
		}
		if r.report.State == DeletionDone || !slices.ContainsFunc(list, newer) {
			list = append(list, r.report)
		}
	}
	slices.SortStableFunc(list, func(a, b DeletionReport) int { return a.Asked.Compare(b.Asked) })
	return slices.DeleteFunc(list, func(r DeletionReport) bool { return r.Tenant != tenant }), nil
}
