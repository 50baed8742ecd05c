package monitors

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/operator"
)

// State says whether a node knows the objects of a kind.
type State string

// The states of a Watch.
const (
	Starting State = "starting"
	Watched  State = "watched"
	Absent   State = "absent" // The cluster has no such CRD.
	Failing  State = "failing"
)

// Report is the data of GET /api/v1/targets/monitors.
type Report struct {
	// Watches is empty while the setting is off.
	Watches []Watch        `json:"watches"`
	Objects []ObjectReport `json:"objects"`
}

// Watch is the state of one kind.
type Watch struct {
	Kind  operator.Kind `json:"kind"`
	State State         `json:"state"`
	Error string        `json:"error,omitempty"`
}

// ObjectReport describes an object. The jobs and rules of a refused one are those of its last good version.
type ObjectReport struct {
	Kind          operator.Kind `json:"kind"`
	Namespace     string        `json:"namespace"`
	Name          string        `json:"name"`
	Refusal       string        `json:"refusal,omitempty"`
	LastGoodInUse bool          `json:"lastGoodInUse,omitempty"`
	Jobs          []JobReport   `json:"jobs,omitempty"`
	Rules         int           `json:"rules,omitempty"`
}

// JobReport describes one endpoint of a monitor.
type JobReport struct {
	ScrapePool string `json:"scrapePool"`
	Targets    int    `json:"targets"` // of all shards
	// Reason says why it has no targets, or lacks some.
	Reason string `json:"reason,omitempty"`
}

// Report lists the objects by namespace and name. Only a node that scrapes knows their targets.
func (s *Set) Report() Report {
	r := Report{Objects: s.listObjects()}
	for _, kind := range s.kinds {
		r.Watches = append(r.Watches, s.inbox.state(kind))
	}
	// A reason may take a relabeling of all targets, for which no change shall wait.
	for _, o := range r.Objects {
		for i := range o.Jobs {
			job := &o.Jobs[i]
			job.Targets, job.Reason = s.scraper.AddedTargets(job.ScrapePool)
		}
	}
	return r
}

func (s *Set) listObjects() []ObjectReport {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]ObjectReport, 0, len(s.objects))
	for _, id := range slices.SortedFunc(maps.Keys(s.objects), objectID.compare) {
		o := s.objects[id]
		one := ObjectReport{Kind: id.kind, Namespace: id.namespace, Name: id.name, Rules: o.inForce.Usage.Rules}
		if o.refusal != nil {
			one.Refusal = o.refusal.Error()
			one.LastGoodInUse = o.good != nil
		}
		for _, job := range o.inForce.Jobs {
			one.Jobs = append(one.Jobs, JobReport{ScrapePool: job.Config.JobName})
		}
		all = append(all, one)
	}
	return all
}

// Failures counts the refused monitors as jobs, and the failing watches as discoveries. The ruler counts refused PrometheusRules.
func (s *Set) Failures(cause scrape.Cause) (n int) {
	if cause == scrape.CauseDiscovery {
		return len(s.failingWatches())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, o := range s.objects {
		if cause == scrape.CauseJob && o.refusal != nil && id.kind != operator.PrometheusRule {
			n++
		}
	}
	return n
}

// Findings names the kinds that this node cannot watch. A follower's count too, since it may lead soon.
func (s *Set) Findings(context.Context) []health.Finding {
	finding := health.Finding{
		Part: "targets", Kind: "monitors-unwatched", Severity: health.Warning, Link: "#/targets",
		Text:   "Changes of monitors or PrometheusRules are not seen, and their last versions stay in force.",
		Advice: "Check the API server and the rights of the service account. See docs/metrics/KUBERNETES-MONITORS.md#the-api-server-is-away",
	}
	for _, w := range s.failingWatches() {
		finding.Details = append(finding.Details, health.Detail{Text: fmt.Sprintf("%ss: %s", w.Kind, w.Error)})
	}
	if len(finding.Details) == 0 {
		return nil
	}
	return []health.Finding{finding}
}

func (s *Set) failingWatches() (all []Watch) {
	for _, kind := range s.kinds {
		if w := s.inbox.state(kind); w.State == Failing {
			all = append(all, w)
		}
	}
	return all
}
