package query

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/series/writers"
)

// falseResetAgeMax is how long after its sample a false reset is a finding. So a query of old history raises none.
const falseResetAgeMax = 10 * time.Minute

// sharedJobsMax bounds the jobs with several writers that a tenant's finding names.
const sharedJobsMax = 10

// FalseResets keeps each tenant's newest false counter resets that a node's queries and writes have met. The zero value works.
type FalseResets struct {
	mu     sync.Mutex
	newest map[string]falseReset
	shared map[string][]writers.Sighting // one for each job, the newest first
}

type falseReset struct {
	metric string
	at     int64
}

// ForTenant returns a context whose queries report false resets as a tenant's. A read of all or several tenants reports none.
func (e *Engine) ForTenant(ctx context.Context, tenant string) context.Context {
	f := e.options.FalseResets
	if f == nil || tenant == "" || strings.Contains(tenant, "|") {
		return ctx
	}
	return exec.WithWitness(ctx, tenantWitness{f, tenant})
}

type tenantWitness struct {
	resets *FalseResets
	tenant string
}

// Burst implements exec.Witness.
func (w tenantWitness) Burst(metric string, at int64) {
	f := w.resets
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.newest == nil {
		f.newest = map[string]falseReset{}
	}
	if at > f.newest[w.tenant].at {
		f.newest[strings.Clone(w.tenant)] = falseReset{strings.Clone(metric), at}
	}
}

// Writers implements exec.Witness.
func (w tenantWitness) Writers(s writers.Sighting) { w.resets.NoteWriters(w.tenant, s) }

// NoteWriters records that several processes write a series of a tenant.
func (f *FalseResets) NoteWriters(tenant string, s writers.Sighting) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.shared == nil {
		f.shared = map[string][]writers.Sighting{}
	}
	s.Metric = strings.Clone(s.Metric)
	jobs := f.shared[tenant]
	switch i := slices.IndexFunc(jobs, func(known writers.Sighting) bool { return known.Job == s.Job }); {
	case i < 0:
		jobs = append(jobs, s)
	case s.At > jobs[i].At:
		jobs[i] = s
	}
	slices.SortStableFunc(jobs, func(x, y writers.Sighting) int { return cmp.Compare(y.At, x.At) })
	f.shared[strings.Clone(tenant)] = jobs[:min(len(jobs), sharedJobsMax)]
}

// Findings returns a warning for each tenant with a recent false reset.
func (f *FalseResets) Findings(now time.Time) (all []health.Finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.newest, func(_ string, r falseReset) bool { return now.Sub(time.UnixMilli(r.at)) > falseResetAgeMax })
	for _, tenant := range slices.Sorted(maps.Keys(f.newest)) {
		all = append(all, health.Finding{
			Part: "writes", Kind: "false-resets", Severity: health.Warning, Tenant: tenant,
			Text:    "Several senders seem to write the same series, so rates can be far too high.",
			Details: []health.Detail{{Text: f.newest[tenant].metric + " falls slightly between samples less than a second apart."}},
			Advice: "Set ha.replica-label=replica, and set ha.pair-labels to a label that these senders share, such as cluster or job. " +
				"Then give each sender its own value of replica. See docs/metrics/FROM-VICTORIAMETRICS.md#several-agents",
		})
	}
	isOld := func(s writers.Sighting) bool { return now.Sub(time.UnixMilli(s.At)) > falseResetAgeMax }
	for _, tenant := range slices.Sorted(maps.Keys(f.shared)) {
		jobs := slices.DeleteFunc(f.shared[tenant], isOld)
		if len(jobs) == 0 {
			delete(f.shared, tenant)
			continue
		}
		f.shared[tenant] = jobs
		all = append(all, writersFinding(tenant, jobs))
	}
	return all
}

func writersFinding(tenant string, jobs []writers.Sighting) health.Finding {
	found := health.Finding{
		Part: "writes", Kind: "false-resets", Severity: health.Warning, Tenant: tenant,
		Text: "Several processes write the same series, so rates are wrong.",
		Advice: "Give each OpenTelemetry process its own service.instance.id. For the workers of one server, send deltas. " +
			"See docs/metrics/OPENTELEMETRY.md#mixed-resources",
	}
	for _, s := range jobs {
		if s.Job != "" || len(jobs) == 1 { // The executor knows no job, and mostly repeats another entry.
			found.Details = append(found.Details, health.Detail{Text: describeWriters(s) + "."})
		}
	}
	slices.SortFunc(found.Details, func(x, y health.Detail) int { return cmp.Compare(x.Text, y.Text) })
	return found
}

func describeWriters(s writers.Sighting) string {
	text := s.Metric
	if s.Job != "" {
		text += fmt.Sprintf("{job=%q}", s.Job)
	}
	return text + " has several senders"
}
