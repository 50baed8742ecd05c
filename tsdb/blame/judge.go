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
	// The sample has the latest births of sampleAge, at most sampleMax. Together they weigh about
	// as much as the memory, but at most scaleMax: a node with much memory may have a small disk.
	sampleMax = 4096
	sampleAge = 20 * time.Minute
	scaleMax  = 512 << 20
	// A series's chance to be in the sample grows with its labels, up to this length.
	sampledBytesMax = 1024
	// The judge remembers one sampled series for so many bytes of memory. That stands for 15 million series a GiB.
	bytesPerSeen = 16 << 10

	// refusalTime after the last measurement of a harm, the refusal lapses.
	refusalTime = 3 * time.Minute
	// quietTime without growth ends a blame. So a finite set is soon stored whole, whatever it has done.
	quietTime = 10 * time.Minute
	// accountTime is how long bytes count against a suspect. Otherwise years of ordinary churn would add up to a harm.
	accountTime = 24 * time.Hour
	// suspectsMax bounds the suspects. Further ones wait for the end of a blame.
	suspectsMax = 32
)

// Judge keeps the culprits of one node. It counts nothing before its first Review.
type Judge struct {
	log     *slog.Logger
	limited func(series.TenantID) bool

	limit    atomic.Int64 // of the memory
	refusing atomic.Bool  // some culprit has done harm

	mu             sync.Mutex
	seen, seenLong map[uint32]bool // hashes of sampled series; a full seen replaces seenLong
	sample         births          // that no suspect explains
	suspects       []*suspect      // only Review changes the list, and the times in it
}

// suspect is a metric or label that brings many new series. Once it has a Since, it is named as a culprit.
type suspect struct {
	Culprit
	account
	minuteBegan  time.Time
	from, to     time.Time // of the series in the account
	grew, harmed time.Time // when that was last measured
}

// Request is what the new series of one batch have in common.
type Request struct {
	Now     time.Time
	Tenant  series.TenantID
	OfRule  bool // the series are the results of a rule
	History bool // they are imported, so they are only remembered
}

// New returns a Judge. It never blames a tenant that is limited, which has its own bound on the
// series of a metric. limited must not wait.
func New(log *slog.Logger, limited func(series.TenantID) bool) *Judge {
	return &Judge{log: log, limited: limited, seen: map[uint32]bool{}}
}

// Admit reports whether a new series may be created. If not, it sets culprit.
func (j *Judge) Admit(r Request, ls series.Labels, index Index, culprit *Culprit) bool {
	if !j.refusing.Load() || r.History {
		return true
	}
	metric, job := ls.Get(series.MetricName), ls.Get(jobLabel)
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range j.suspects {
		if s.Harm == "" || !holds(s, r.Tenant, family(metric), job) || exempt(metric, job) {
			continue
		}
		if n := examine(ls, index); explains(s, n.label, n.sharers == 0 && !r.OfRule) {
			if hash, count := j.draw(r.Tenant, ls); count > 0 && j.rememberLocked(hash) {
				s.offered = s.offered.plus(n.times(count))
			}
			s.Refusals++
			*culprit = s.Culprit
			return false
		}
	}
	return true
}

// Suspects reports whether a series is of a suspect's tenant, metrics and job.
func (j *Judge) Suspects(tenant series.TenantID, ls series.Labels) bool {
	metric, job := family(ls.Get(series.MetricName)), ls.Get(jobLabel)
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.ContainsFunc(j.suspects, func(s *suspect) bool {
		return holds(s, tenant, metric, job) && (s.Metric != "" || len(ls.Get(s.Label)) > 0)
	})
}

// holds reports whether a series is of the suspect's tenant, metrics and job.
func holds[T string | []byte](s *suspect, tenant series.TenantID, metric, job T) bool {
	ofMetric := s.Metric == "" || s.Metric == string(metric)
	ofPrefix := len(metric) >= len(s.Prefix) && s.Prefix == string(metric[:len(s.Prefix)])
	ofJob := s.Job == "" || s.Job == string(job)
	return s.Tenant == tenant && ofMetric && ofPrefix && ofJob
}

// explains reports whether a series that the suspect holds is a part of the explosion. label made the series new.
func explains[T string | []byte](s *suspect, label T, newValue bool) bool {
	if s.Metric == "" {
		return newValue && string(label) == s.Label
	}
	return len(label) > 0 && (string(label) == s.Label || !namesTarget(label))
}

// draw returns for how many series one stands in the sample, which is 0 for most. The labels alone
// decide, so that a series is drawn again when it returns.
func (j *Judge) draw(tenant series.TenantID, ls series.Labels) (hash uint32, count float64) {
	size := uint64(seriesWeight + min(len(ls), sampledBytesMax))
	stride := uint64(min(j.limit.Load(), scaleMax) / sampleMax)
	sum := xxh3.HashSeed(ls, uint64(tenant))
	if place := (sum >> 32) * stride >> 32; place >= size {
		return 0, 0
	}
	return uint32(sum), float64(stride) / float64(size)
}

// rememberLocked reports whether a drawn series is seen for the first time. A series that reports
// seldom leaves the index between its samples, and is no new one when it returns.
func (j *Judge) rememberLocked(hash uint32) (first bool) {
	first = !j.seen[hash] && !j.seenLong[hash]
	if int64(len(j.seen)) >= max(j.limit.Load(), scaleMax)/bytesPerSeen {
		j.seenLong, j.seen = j.seen, map[uint32]bool{}
	}
	j.seen[hash] = true
	return first
}

// Count is told of each series just before the index creates it.
func (j *Judge) Count(r Request, ls series.Labels, index Index) {
	hash, count := j.draw(r.Tenant, ls)
	if count == 0 {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.rememberLocked(hash) || r.History {
		return
	}
	n := examine(ls, index)
	b := &birth{at: r.Now, tenant: r.Tenant, amount: n.times(count)}
	if metric, job := ls.Get(series.MetricName), ls.Get(jobLabel); n.label != nil && !exempt(metric, job) {
		b.metric = sampledName(family(metric))
		b.job = sampledName(job)
		b.label = sampledName(n.label)
		b.rare = n.sharers < rareSeries
	}
	if !j.chargeLocked(b) {
		j.sample = append(j.sample[len(j.sample)/sampleMax:], b) // A full sample loses its oldest birth.
	}
}

// chargeLocked adds a birth to the account of the suspect that explains it, if there is one.
// Such births leave the sample, or they would hide the next suspect.
func (j *Judge) chargeLocked(b *birth) bool {
	for _, s := range j.suspects {
		if holds(s, b.tenant, b.metric, b.job) && explains(s, b.label, b.rare) {
			s.stored = s.stored.plus(b.amount)
			if !b.at.Before(s.minuteBegan) {
				s.offered = s.offered.plus(b.amount)
			}
			return true
		}
	}
	return false
}

// Review begins and ends blames and refusals. Call it about once a second, and one call at a time.
func (j *Judge) Review(now time.Time, n Node) {
	j.limit.Store(n.Limit)
	for _, s := range j.currentSuspects(now, min(n.Limit, scaleMax)) {
		j.judge(s, now, n, n.Free()) // Free may read the disk, so it runs outside the lock.
	}
	j.refusing.Store(slices.ContainsFunc(j.suspects, func(s *suspect) bool { return s.Harm != "" }))
}

// currentSuspects forgets the suspects that have stopped growing, and adds those of the sample.
func (j *Judge) currentSuspects(now time.Time, scale int64) []*suspect {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.suspects = slices.DeleteFunc(j.suspects, func(s *suspect) bool { return now.Sub(s.grew).Abs() >= quietTime || j.limited(s.Tenant) })
	j.sample = slices.DeleteFunc(j.sample, func(b *birth) bool { return now.Sub(b.at).Abs() > sampleAge })
	for _, c := range j.sample.suspects(scale) {
		known := slices.ContainsFunc(j.suspects, func(s *suspect) bool { return s.Tenant == c.Tenant && s.String() == c.String() })
		if !known && !j.limited(c.Tenant) && len(j.suspects) < suspectsMax {
			j.suspects = append(j.suspects, &suspect{Culprit: c, minuteBegan: now.Add(-time.Minute), from: now, to: now, grew: now})
			j.sample = slices.DeleteFunc(j.sample, j.chargeLocked)
		}
	}
	return j.suspects
}

// judge brings a suspect's account up to date, and acts on it.
func (j *Judge) judge(s *suspect, now time.Time, n Node, free int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s.measure(now, free)
	if s.growing(min(n.Limit, scaleMax)) {
		s.grew = s.minuteBegan
	}
	harm := s.harm(n)
	if harm != "" {
		s.harmed = now
	}
	if s.Since.IsZero() && (harm != "" || s.conspicuous(n)) {
		s.Since = now
		j.log.Warn("series grow fast", "tenant", s.Tenant, "culprit", s.String())
	}
	switch {
	case harm != "" && harm != s.Harm:
		s.Harm = harm
		j.log.Warn("explosion of series does harm", "tenant", s.Tenant, "culprit", s.String(), "harm", string(harm), "rule", s.Rule())
	case s.Harm != "" && now.Sub(s.harmed).Abs() >= refusalTime:
		s.Harm = ""
		j.log.Info("refusal of new series has lapsed", "tenant", s.Tenant, "culprit", s.String(), "refusals", s.Refusals)
	case s.Harm != HarmDisk && now.Sub(s.from).Abs() >= accountTime:
		// Bytes that do harm stay in the account, or a flood would take its share of the disk each day.
		s.account, s.from, s.to = account{minute: s.minute}, now, now
	}
}

// measure enters the state of the disk into the account, and ends a minute that is over.
func (s *suspect) measure(now time.Time, free int64) {
	s.freeBefore = max(s.freeBefore, free) // Someone may have made space.
	s.free = free
	if s.Harm == "" {
		s.to = now
	}
	if passed := now.Sub(s.minuteBegan).Abs(); passed >= time.Minute {
		s.minute, s.offered, s.minuteBegan = s.offered, amount{}, now
		s.SeriesPerSecond = s.minute.series / passed.Seconds()
	}
}

// Culprits returns the suspects that are named. No two have the same tenant, metrics, label and job.
func (j *Judge) Culprits() (all []Culprit) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range j.suspects {
		if !s.Since.IsZero() {
			all = append(all, s.Culprit)
		}
	}
	return all
}

// Growth returns the disk space that the suspects have taken in a second of their accounts. It leaves out
// those that are refused, or that have brought nothing for a minute.
func (j *Judge) Growth() (bytesPerSecond float64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, s := range j.suspects {
		if s.Harm == "" && s.minute.series > 0 {
			bytesPerSecond += float64(s.diskBytes()) / max(s.to.Sub(s.from), time.Minute).Seconds()
		}
	}
	return bytesPerSecond
}
