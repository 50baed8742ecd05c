package catchup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
)

const (
	adviceForget = "Then remove this gap with varve gaps forget."
	adviceBackup = "Restore a backup without region.name, export these times, and import them here."
	// retentionsDiffer is the least difference of two regions' retentions that counts, in milliseconds.
	retentionsDiffer = 2 * 60 * 60_000
)

// refills returns the gaps of the open jobs, and of those that an echo has announced.
func (t *term) refills(all []standing) (refills []gap.Gap) {
	for _, s := range all {
		t.mu.Lock()
		_, restoring := t.lookout.restoring[s.peer]
		t.mu.Unlock()
		jobs := slices.DeleteFunc(t.openJobs(s.peer), func(j job) bool { return !j.refills() || j.Parted })
		told := t.atStart.echoes[s.peer]
		if told.Echo == 0 {
			told, _ = t.echoOf(s.peer)
		}
		if restoring {
			told.Tenants = s.reader.Expected
		}
		if restoring || s.mark.Have < told.Echo {
			for _, tenant := range told.Tenants {
				if !t.parted(s.peer, tenant) { // It takes the place of an earlier job's gap.
					jobs = append(jobs, job{jobKey: jobKey{Peer: s.peer, Tenant: tenant}, After: beginning})
				}
			}
		}
		t.mu.Lock()
		fetched := t.fetched[s.peer]
		t.mu.Unlock()
		for _, j := range jobs {
			g := refill(j.Peer, j.Tenant, j.rest())
			moved := j.pace.failure.since
			if moved.IsZero() { // The jobs of a peer take turns.
				moved = slices.MaxFunc([]time.Time{t.began, j.Began, fetched}, time.Time.Compare)
			}
			if t.o.Now().Sub(moved) >= gap.StallAfter {
				g.State = gap.Away
			}
			refills = append(refills, g)
		}
	}
	return refills
}

func refill(peer, tenant string, rest span) gap.Gap {
	return gap.Gap{
		Tenant: tenant, Cause: gap.Refill, Source: peer, State: gap.Filling, Min: rest.Min, Max: rest.Max,
		Text: "a gap is being copied from region " + peer,
		Advice: fmt.Sprintf("Follow the copy with varve region status. If it cannot end, give it up with "+
			"%s --cancel. If %s is gone for good, remove it from region.peers and reload.", copyCommand(peer, tenant), peer),
	}
}

// rest covers the times that a job has yet to copy.
func (j *job) rest() span {
	if j.After != 0 {
		return span{gap.Earliest, gap.Open}
	}
	left := hull(j.Spans...)
	return span{max(left.Min, gap.Earliest), min(left.Max, gap.Open)}
}

// loss returns the gap of what a job does not bring. The losses of one job and kind are one gap.
func (j *job) loss(kind string, times span, text, advice string) gap.Gap {
	return gap.Gap{
		Tenant: j.Tenant, Cause: gap.Refill, Source: j.Peer + ", " + kind, Opened: j.Began, Min: times.Min, Max: times.Max,
		Text: "the copy from region " + j.Peer + " " + text, Advice: advice + " " + adviceForget,
	}
}

func copyCommand(peer, tenant string) string {
	return "varve region copy --from=" + peer + region.TenantFlag(tenant)
}

func (j *job) adviceCopy() string {
	return "Fetch these times with " + copyCommand(j.Peer, j.Tenant) + " --start=TIME --end=TIME."
}

func adviceLink(peer string) string {
	return "Check the link with varve region status. If " + peer + " is gone for good, remove it from region.peers and reload."
}

// lose returns nil once some lost gaps are stored. Only then may the state go from which they are known.
func (t *term) lose(lost ...gap.Gap) error {
	if len(lost) == 0 {
		return nil
	}
	for _, g := range lost {
		t.o.Gaps.Lose(g)
	}
	ctx, cancel := context.WithTimeout(t.ctx, callMax)
	defer cancel()
	return t.o.Gaps.Sync(ctx)
}

// loseRest stores the rest of an open job as lost, once.
func (t *term) loseRest(j *job) error {
	if !j.refills() || j.Parted || !j.open() {
		return nil
	}
	rest := j.rest()
	if j.After != 0 {
		rest.Max = t.o.Now().UnixMilli()
	}
	g := j.loss("rest", rest, "was given up", j.adviceCopy())
	g.Ordered = true
	return t.lose(g)
}

// settleJobs gives up the refills of tenants that a peer no longer shares. They go on if it does so again.
func (t *term) settleJobs(peer string) error {
	for _, j := range t.openJobs(peer) {
		parted := t.parted(peer, j.Tenant)
		if j.History || parted == j.Parted || !parted && t.o.Sharing.Shares(peer, j.Tenant) != nil {
			continue
		}
		err := t.change(j.jobKey, func(now *job) (err error) {
			if parted {
				err = t.loseRest(now)
			}
			now.Parted = parted
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// lossOf returns the gap of some samples, if there are any.
func (j *job) lossOf(kind string, e extent, text, advice string) []gap.Gap {
	if e.metrics == nil {
		return nil
	}
	g := j.loss(kind, e.times, text, advice)
	g.Ordered = true
	if kind == sourceEqual { // It is the same in both directions.
		g.Source = kind
	}
	if len(e.metrics) <= metricsMax {
		g.Names = e.metrics
	}
	return []gap.Gap{g}
}

// doubts returns the gaps of results. They are stored before the samples, since a second try would not find them again.
func (j *job) doubts(found findings) []gap.Gap {
	var inherited []gap.Gap
	for _, g := range j.Plan.Doubted {
		g.Min = max(g.Min, found.results.times.Min)
		g.Max = min(g.Max, found.results.times.Max)
		named := func(metric string) bool { return g.Allows(series.MetricName, metric) }
		if copied := found.results.metrics; g.Min <= g.Max && (len(copied) > metricsMax || slices.ContainsFunc(copied, named)) {
			inherited = append(inherited, g)
		}
	}
	return slices.Concat(inherited,
		j.lossOf("rounds", found.repeats, "left out samples that may repeat a rule's results",
			"If a rule has recorded these series, this region has its own results. If clients have sent them, run "+
				copyCommand(j.Peer, j.Tenant)+" --force --start=TIME --end=TIME, or export them from "+j.Peer+" and import them."),
		j.lossOf("seams", found.seams, "may lack one round of a rule wherever the results of two regions meet",
			"If each round counts, as in sum_over_time, delete these times, and run varve rules backfill."))
}

// losses returns what a slice has left out.
func (j *job) losses(slice span, got fetched) (lost []gap.Gap) {
	add := func(kind string, e extent, text, advice string) {
		lost = append(lost, j.lossOf(kind, e, text, advice)...)
	}
	if !j.Plan.Salvage {
		add(sourceEqual, got.found.doubtful,
			"has counted equal samples of two histories once, as regions have exchanged samples of those times",
			"If both installations had these series before they met, export them from "+j.Peer+", and import them with a label of their own.")
		add("withheld", got.withheld, "left out series that name a tenant which this region may not have, as a rule may have recorded them",
			"If these series may be here, export them from "+j.Peer+", and import them.")
	}
	if j.History {
		return lost
	}
	add("label", got.found.relabelled, "may have put the label of its history on samples that were imported later",
		"Look at the series that you have imported for these times. Delete those that have got the label, and import them again.")
	if j.Plan.Salvage {
		return lost
	}
	add("deleted", got.found.erased, "left out series that were deleted while it did not share the tenant",
		"Repeat that deletion, so that it reaches "+j.Peer+", and then repeat later imports of these series.")
	if got.lost {
		lost = append(lost, j.loss("refused", slice, "had samples that this region refused",
			"Raise the limit that varve region status names. "+j.adviceCopy()))
	}
	if got.gone {
		lost = append(lost, j.loss("downsampled", slice, "left out days that are downsampled there", "Query these days in "+j.Peer+"."))
	}
	return lost
}
