package blame

import (
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

const (
	// The sample has the latest births of sampleAge, at most sampleMax. They stand for about half of the memory.
	sampleMax = 4096
	sampleAge = 20 * time.Minute
	// A series's chance to be in the sample grows with its labels, up to this length.
	sampledBytesMax = 1024

	// fullPercent is the weight of all series, in percent of the memory, from which memory is short.
	fullPercent = 55
	// A suspect with less than this fraction of the last minute's new series is large, but does not explode.
	growingFraction = 10
	// quietTime without a refusal or a new blame ends a blame.
	quietTime = 10 * time.Minute
	// For burstTime a culprit may be a large target's first scrape. So its pace is projected for burstAhead, not for a day.
	burstTime  = 2 * time.Minute
	burstAhead = 5 * time.Minute
	// A refused culprit may add allowancePercent of the memory in quietTime. It gets a part of that
	// each minute: a steady trickle would admit a few buckets of many histograms.
	allowancePercent = 1
	// culpritsMax bounds the culprits. Further ones wait for the end of a blame.
	culpritsMax = 32
)

// Judge keeps the culprits of one node. It counts nothing before its first Review.
type Judge struct {
	log     *slog.Logger
	limited func(series.TenantID) bool

	stride   atomic.Int64 // mean bytes between two births of the sample
	passed   atomic.Int64 // bytes beyond the place of the next one
	refusing atomic.Bool  // some culprit does harm

	mu     sync.Mutex
	sample births
	blamed []*blamed
	full   bool // memory is short, so no allowance is spent
}

// blamed is a culprit with the state of its blame.
type blamed struct {
	Culprit
	last      time.Time // of its blames and refusals
	together  pace      // of all that were blamed with it
	allowance int64     // weight that it may still add
	allowed   time.Time // when the allowance last grew
}

// Request is what the new series of one batch have in common.
type Request struct {
	Now    time.Time
	Tenant series.TenantID
	OfRule bool // the series are the results of a rule
}

// New returns a Judge. It never blames a tenant that is limited, which has its own bound on the
// series of a metric. limited must not wait.
func New(log *slog.Logger, limited func(series.TenantID) bool) *Judge {
	return &Judge{log: log, limited: limited}
}

// Admit reports whether a new series may be created. If not, it sets culprit.
func (j *Judge) Admit(r Request, ls series.Labels, index Index, culprit *Culprit) bool {
	if !j.refusing.Load() {
		return true
	}
	metric, job := ls.Get(series.MetricName), ls.Get(jobLabel)
	if exempt(metric, job) {
		return true
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.blamed {
		if c.Harm == "" || !holds(c, r.Tenant, family(metric), job) {
			continue
		}
		n := examine(ls, index)
		if !explains(c, n.label, n.sharers == 0 && !r.OfRule) {
			continue
		}
		if !j.full && c.allowance > 0 {
			c.allowance -= int64(n.weight)
			return true
		}
		c.Refusals++
		c.last = r.Now
		*culprit = c.Culprit
		return false
	}
	return true
}

// holds reports whether a series is of the culprit's tenant, metrics and job.
func holds[T string | []byte](c *blamed, tenant series.TenantID, metric, job T) bool {
	ofMetric := c.Metric == "" || c.Metric == string(metric)
	ofPrefix := len(metric) >= len(c.Prefix) && c.Prefix == string(metric[:len(c.Prefix)])
	ofJob := c.Job == "" || c.Job == string(job)
	return c.Tenant == tenant && ofMetric && ofPrefix && ofJob
}

// explains reports whether a series that the culprit holds is a part of the explosion. label made the series new.
func explains[T string | []byte](c *blamed, label T, newValue bool) bool {
	if c.Metric == "" {
		return newValue && string(label) == c.Label
	}
	return len(label) > 0 && (string(label) == c.Label || !namesTarget(label))
}

// Count is told of each series just before the index creates it.
func (j *Judge) Count(r Request, ls series.Labels, index Index) {
	stride := j.stride.Load()
	size := int64(seriesWeight + min(len(ls), sampledBytesMax))
	if stride == 0 || j.passed.Add(size) < 0 {
		return
	}
	// Strides vary, or the sample could meet the same series of every target.
	stride = max(stride, 2*size)
	j.passed.Add(-stride/2 - int64(xxh3.Hash(ls)%uint64(stride)))

	n := examine(ls, index)
	count := float64(stride) / float64(size)
	b := &birth{at: r.Now, tenant: r.Tenant, series: count, weight: count * float64(n.weight), diskBytes: count * float64(n.diskBytes)}
	if metric, job := ls.Get(series.MetricName), ls.Get(jobLabel); n.label != nil && !exempt(metric, job) {
		b.metric = sampledName(family(metric))
		b.job = sampledName(job)
		b.label = sampledName(n.label)
		b.rare = n.sharers < rareSeries
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.sample) == sampleMax {
		j.sample = j.sample[1:]
	}
	j.sample = append(j.sample, b)
}

// Review begins and ends blames and refusals. Call it about once a second, and one call at a time.
func (j *Judge) Review(now time.Time, n Node) {
	j.stride.Store(n.Limit / sampleMax)
	growing, together := j.growingSuspects(now, n.Limit)
	var space Space
	if growing != nil || j.refusing.Load() {
		space = n.Space()
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.full = n.Weight > n.Limit*fullPercent/100
	j.relentLocked(now, n, space)
	short := j.full || now.Sub(n.EndedEarly) < quietTime
	fillsDisk := together.harm(space, n.Width, day) == HarmDisk
	for _, s := range growing {
		if short || fillsDisk && s.births.lasting(now) {
			j.blameLocked(now, s.Culprit, together, n, space)
		}
	}
	j.refusing.Store(slices.ContainsFunc(j.blamed, func(c *blamed) bool { return c.Harm != "" }))
}

// growingSuspects returns the suspects that grew much in the last minute, and their pace.
func (j *Judge) growingSuspects(now time.Time, limit int64) (growing []suspect, together pace) {
	all, unexplained := j.evidence(now)
	span := time.Minute
	if len(all) == sampleMax { // A fast flood fills the sample sooner.
		span = min(span, max(now.Sub(all[0].at), time.Second))
	}
	for _, s := range unexplained.suspects(limit) {
		p := s.births.pace(now, span)
		if p.weight <= all.pace(now, span).weight/growingFraction || j.limited(s.Tenant) {
			continue
		}
		s.SeriesPerSecond = p.series
		together.series += p.series
		together.weight += p.weight
		together.diskBytes += p.diskBytes
		growing = append(growing, s)
	}
	if together.weight*sampleAge.Seconds() < float64(limit)*newPercentMin/100 {
		return nil, pace{} // A large metric has arrived, and only a trickle follows.
	}
	return growing, together
}

// evidence returns the recent births. unexplained lacks those of refused culprits, which would hide the next culprit.
func (j *Judge) evidence(now time.Time) (all, unexplained births) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.sample = slices.DeleteFunc(j.sample, func(b *birth) bool { return now.Sub(b.at).Abs() > sampleAge })
	return slices.Clone(j.sample), j.sample.where(func(b *birth) bool {
		return !slices.ContainsFunc(j.blamed, func(c *blamed) bool {
			return c.Harm != "" && holds(c, b.tenant, b.metric, b.job) && explains(c, b.label, b.rare)
		})
	})
}

// relentLocked ends the blames and refusals that have lost their cause, and adds to the allowances.
func (j *Judge) relentLocked(now time.Time, n Node, space Space) {
	j.blamed = slices.DeleteFunc(j.blamed, func(c *blamed) bool {
		ended := now.Sub(c.last).Abs() >= quietTime || j.limited(c.Tenant)
		if ended {
			j.log.Info("explosion of series is no longer blamed", "tenant", c.Tenant, "culprit", c.String(), "refusals", c.Refusals)
			// A new blame needs new evidence.
			j.sample = slices.DeleteFunc(j.sample, func(b *birth) bool { return c.Harm != "" && holds(c, b.tenant, b.metric, b.job) })
		}
		return ended
	})
	whole := n.Limit * allowancePercent / 100
	for _, c := range j.blamed {
		if c.Harm == "" {
			continue
		}
		if passed := now.Sub(c.allowed).Abs(); passed >= time.Minute {
			c.allowance = min(whole, c.allowance+int64(float64(whole)*passed.Seconds()/quietTime.Seconds()))
			c.allowed = now
		}
		// Someone may have made space. It must last two days, or each compaction would end the refusal.
		if c.Harm != HarmWaits && c.together.harm(space, n.Width, 2*day) == "" {
			c.Harm = ""
		}
	}
}

// blameLocked begins or renews a blame, and begins the refusal if the culprit does harm.
func (j *Judge) blameLocked(now time.Time, found Culprit, together pace, n Node, space Space) {
	at := slices.IndexFunc(j.blamed, func(c *blamed) bool {
		sameSource := c.Tenant == found.Tenant && c.Metric == found.Metric && c.Job == found.Job
		return sameSource && (c.Label == found.Label || c.Metric != "" && c.Harm == "")
	})
	if at < 0 {
		if len(j.blamed) == culpritsMax {
			return
		}
		at = len(j.blamed)
		found.Since = now
		j.blamed = append(j.blamed, &blamed{Culprit: found})
		j.log.Warn("series explode", "tenant", found.Tenant, "culprit", found.String(), "rule", found.Rule())
	}
	c := j.blamed[at]
	c.last = now
	if c.Harm != "" { // Names with another prefix explode too.
		c.Prefix = births{{metric: c.Prefix}, {metric: found.Prefix}}.namePrefix()
		return
	}
	c.Label = found.Label
	c.Prefix = found.Prefix
	c.SeriesPerSecond = found.SeriesPerSecond
	c.together = together
	c.allowed = now
	switch {
	case n.Waited >= waitedMax:
		c.Harm = HarmWaits
	case now.Sub(c.Since) < burstTime:
		c.Harm = together.harm(space, n.Width, burstAhead)
	default:
		c.Harm = together.harm(space, n.Width, day)
	}
	if c.Harm != "" {
		j.log.Warn("explosion of series does harm", "tenant", c.Tenant, "culprit", c.String(), "harm", string(c.Harm))
	}
}

// Culprits returns who is blamed, oldest first. No two have the same tenant, metric, label and job.
func (j *Judge) Culprits() (all []Culprit) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range j.blamed {
		all = append(all, c.Culprit)
	}
	return all
}
