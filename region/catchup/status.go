package catchup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/region"
)

// noticeFor is how long the status warns of what a job has not copied.
const noticeFor = 24 * time.Hour

// The states of a Copy.
const (
	StateCopying   = "copying"
	StateDone      = "done"
	StateCancelled = "cancelled"
)

// Copy is a job as the status shows it.
type Copy struct {
	Peer    string `json:"peer"`
	Tenant  string `json:"tenant"`
	History bool   `json:"history"` // It was asked for, and closes no gap.
	Cause   string `json:"cause"`
	State   string `json:"state"`
	// Progress is the share of the sample times that is copied, from 0 to 1.
	Progress  float64   `json:"progress"`
	Samples   int64     `json:"samples"`
	Refused   int64     `json:"refused"`
	Began     time.Time `json:"began"`
	Ended     time.Time `json:"ended,omitzero"`
	Notes     []string  `json:"notes,omitempty"` // what was not copied
	LastError string    `json:"lastError,omitempty"`
	// Present counts the samples that were here already, with or without the label of a copy.
	Present int64 `json:"present,omitempty"`
	// Refusal says why a cancelled copy has not begun.
	Refusal string `json:"refusal,omitempty"`
	// Omitted says what the peer could not send beside the samples.
	Omitted string `json:"omitted,omitempty"`
}

func (j *job) status() Copy {
	c := Copy{
		Peer: j.Peer, Tenant: j.Tenant, History: j.History, Cause: j.Cause, State: StateDone, Progress: 1,
		Samples: j.Samples, Refused: j.Refused, Began: j.Began, Ended: j.Ended, Present: j.Plan.Twins, Refusal: j.Plan.Refusal,
	}
	switch {
	case j.Cancelled:
		c.State = StateCancelled
		c.Progress = 0
	case j.open():
		c.State = StateCopying
		c.Progress = float64(j.Done) / float64(j.Done+length(j.Spans)+1)
		if j.Plan.Checking != "" {
			c.Progress = 0
		}
		c.LastError = j.pace.failure.text
	}
	if j.Plan.Bare {
		c.Omitted = fmt.Sprintf("exemplars and metadata, which release 0.3.0 did not send: run %s --start=TIME", copyCommand(j.Peer, j.Tenant))
		if j.Asked != nil && j.Asked.Name != "" {
			c.Omitted += " with the same --label"
		}
	}
	if j.Note != "" {
		c.Notes = append(c.Notes, j.Note)
	}
	if s := j.LeftOut; s != nil {
		c.Notes = append(c.Notes, fmt.Sprintf("%s had samples of %s before the first contact, so these times are left out: "+
			"%s --start=%s --end=%s fetches them", j.Peer, s, copyCommand(j.Peer, j.Tenant), timeText(s.Min), timeText(s.Max)))
	}
	return c
}

// Copies lists the jobs of a tenant. This node has to lead the first shard.
func (s *Service) Copies(ctx context.Context, tenant string) ([]Copy, error) {
	t, err := s.leading(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(t.copies(), func(c Copy) bool { return c.Tenant != tenant }), nil
}

// copies lists the jobs with the configured peers.
func (t *term) copies() []Copy {
	all := []Copy{}
	peers := t.o.Link.Peers()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range t.jobs {
		if slices.Contains(peers, j.Peer) {
			all = append(all, j.status())
		}
	}
	slices.SortFunc(all, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(a.Peer, b.Peer), cmp.Compare(a.Tenant, b.Tenant), a.Began.Compare(b.Began))
	})
	return all
}

// PendingDeletion says that a region has yet to carry out a deletion of a tenant.
type PendingDeletion struct {
	Region string `json:"region"`
	Tenant string `json:"tenant"`
}

// pending lists the deletions that are under way here, and the peers whose last hello differs.
func (t *term) pending() (all []PendingDeletion) {
	for _, d := range t.underWay() {
		all = append(all, PendingDeletion{t.o.Link.Name(), d.Tenant})
	}
	for _, peer := range t.o.Link.Peers() {
		theirs := t.heard(peer)
		for tenant, own := range t.digests(peer) {
			if theirs[tenant] != (digest{Sum: own.Sum}) {
				all = append(all, PendingDeletion{peer, tenant})
			}
		}
	}
	slices.SortFunc(all, func(a, b PendingDeletion) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Tenant, b.Tenant))
	})
	return slices.Compact(all)
}

// Report is a section of the status: the lists "copies" and "deletions", and warnings.
func (s *Service) Report(_ context.Context, to *region.Status) {
	t := s.term.Load()
	if t == nil {
		return
	}
	warn := func(format string, args ...any) { to.Warnings = append(to.Warnings, fmt.Sprintf(format, args...)) }
	for _, c := range t.copies() {
		to.Details["copies"] = append(to.Details["copies"], c)
		if c.State == StateCopying && !c.History {
			warn("Samples of tenant %s from %s are missing, as %s. %.0f %% are copied.",
				c.Tenant, c.Peer, c.Cause, math.Floor(100*c.Progress))
		}
		if c.LastError != "" {
			warn("The copy of tenant %s from %s is held up: %s",
				c.Tenant, c.Peer, c.LastError)
		}
		if c.State != StateCopying && s.ages.Of(c.Ended, s.o.Now()) >= noticeFor {
			continue
		}
		if c.Omitted != "" {
			warn("The copy of tenant %s from %s left out %s", c.Tenant, c.Peer, c.Omitted)
		}
		for _, note := range c.Notes {
			warn("The copy of tenant %s from %s is not complete: %s",
				c.Tenant, c.Peer, note)
		}
	}
	for _, p := range t.pending() {
		to.Details["deletions"] = append(to.Details["deletions"], p)
		warn("Region %s has yet to confirm a deletion of tenant %s. No samples pass until then.", p.Region,
			p.Tenant)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, what := range slices.Sorted(maps.Keys(t.problems)) {
		warn("A failure in %s: %s", what, t.problems[what])
	}
}

var (
	gapsDesc = prometheus.NewDesc("varve_region_open_gaps",
		"Tenants that lack samples of another region, which are being copied. The leader of shard 1 reports it.", []string{"peer"}, nil)
	pendingDesc = prometheus.NewDesc("varve_region_pending_deletions",
		"Tenants of which a region has yet to confirm a deletion. The leader of shard 1 reports it.", []string{"peer"}, nil)
)

type collector struct{ *Service }

// Describe implements prometheus.Collector.
func (c collector) Describe(to chan<- *prometheus.Desc) {
	to <- gapsDesc
	to <- pendingDesc
	c.copied.Describe(to)
}

// Collect implements prometheus.Collector.
func (c collector) Collect(to chan<- prometheus.Metric) {
	c.copied.Collect(to)
	t := c.term.Load()
	if t == nil {
		return
	}
	gaps := map[string]float64{}
	pending := map[string]float64{}
	for _, peer := range c.o.Link.Peers() {
		for _, j := range t.openJobs(peer) {
			if j.refills() {
				gaps[peer]++
			}
		}
	}
	for _, p := range t.pending() {
		pending[p.Region]++
	}
	for _, peer := range c.o.Link.Peers() {
		to <- prometheus.MustNewConstMetric(gapsDesc, prometheus.GaugeValue, gaps[peer], peer)
		to <- prometheus.MustNewConstMetric(pendingDesc, prometheus.GaugeValue, pending[peer], peer)
	}
}
