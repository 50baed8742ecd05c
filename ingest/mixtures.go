package ingest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/writers"
)

// Package otlp proves that several resources write one series. This file tells the sender, the status and the alerts.
const (
	// mixtureAgeMax is how long a report lasts. A sender that exports once a minute renews it every three minutes.
	mixtureAgeMax = 10 * time.Minute

	mixedJobsMax      = 10 // of a tenant
	mixedNameRunesMax = 200

	mixturesPage = "docs/metrics/OPENTELEMETRY.md#mixed-resources"
)

// mixtures keeps the recent mixtures of each tenant, one for each job.
type mixtures struct {
	now func() time.Time

	mu       sync.Mutex
	byTenant map[string][]mixedJob
}

// mixedJob has the first metric of a job, and all its remedies.
type mixedJob struct {
	job, metric string
	remedies    []string
	seen        time.Time
}

// mixtureFinder returns the function that hears of a request's mixed series. The reply names the first one.
func (h *Handler) mixtureFinder(ctx *fasthttp.RequestCtx, a *account) func(series.Labels, otlp.Mixture) {
	return func(ls series.Labels, m otlp.Mixture) {
		if !h.Stores(ls) {
			return
		}
		tenant := h.TenantName(ctx)
		h.mixtures.note(tenant, m)
		if m.Counter {
			h.SeveralWriters(tenant, writers.Sighting{Metric: m.Metric, Job: m.Job, At: m.At})
		}
		if a.mixture == "" {
			a.mixture = fmt.Sprintf("%s, and these samples cannot be separated later. %s. See %s",
				describeMixture(m.Metric, m.Job), m.Remedy, mixturesPage)
		}
	}
}

func describeMixture(metric, job string) string {
	text := fmt.Sprintf("%.*s", mixedNameRunesMax, metric)
	if job != "" {
		text += fmt.Sprintf("{job=%.*q}", mixedNameRunesMax, job)
	}
	return text + " gets samples from several sources"
}

func (x *mixtures) note(tenant string, m otlp.Mixture) {
	job := fmt.Sprintf("%.*s", mixedNameRunesMax, m.Job)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.expireLocked(tenant)
	jobs := x.byTenant[tenant]
	i := slices.IndexFunc(jobs, func(known mixedJob) bool { return known.job == job })
	if i < 0 {
		if len(jobs) == mixedJobsMax {
			return
		}
		i = len(jobs)
		jobs = append(jobs, mixedJob{job: job, metric: m.Metric})
		x.byTenant[strings.Clone(tenant)] = jobs
	}
	known := &jobs[i]
	known.seen = x.now()
	if !slices.Contains(known.remedies, m.Remedy) {
		known.remedies = append(known.remedies, m.Remedy)
	}
}

func (x *mixtures) expireLocked(tenant string) {
	now := x.now()
	jobs := slices.DeleteFunc(x.byTenant[tenant], func(j mixedJob) bool { return now.Sub(j.seen) > mixtureAgeMax })
	if len(jobs) == 0 {
		delete(x.byTenant, tenant)
		return
	}
	x.byTenant[strings.Clone(tenant)] = jobs
}

// each visits the tenants that have recent mixtures, in order of name. The jobs are valid until visit returns.
func (x *mixtures) each(visit func(tenant string, jobs []mixedJob)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, tenant := range slices.Sorted(maps.Keys(x.byTenant)) {
		x.expireLocked(tenant)
		if jobs := x.byTenant[tenant]; len(jobs) > 0 {
			visit(tenant, jobs)
		}
	}
}

func (x *mixtures) register(o *Options) {
	x.now, x.byTenant = o.Now, map[string][]mixedJob{}
	// The prefix varve_tenant_ keeps these names in the tenant's regions. A scrape would rename a label job.
	with := metric.In(o.Registerer, "varve_tenant_")
	mixed := with.Declare("mixed_resources",
		"1 for 10 minutes after several OpenTelemetry resources have written one series.", "tenant", "sender_job")
	with.Collect(func(to metric.Scrape) {
		x.each(func(tenant string, jobs []mixedJob) {
			for _, j := range jobs {
				mixed(to, 1, tenant, j.job)
			}
		})
	})
}

// Findings returns a warning for each tenant whose OpenTelemetry resources have lately written the same series.
func (h *Handler) Findings() (all []health.Finding) {
	h.mixtures.each(func(tenant string, jobs []mixedJob) {
		found := health.Finding{
			Part: "writes", Kind: "mixed-resources", Severity: health.Warning, Tenant: tenant,
			Text: "Several OpenTelemetry resources write the same series, and their samples cannot be separated later.",
		}
		var remedies []string
		for _, j := range jobs {
			found.Details = append(found.Details, health.Detail{Text: describeMixture(j.metric, j.job) + "."})
			remedies = append(remedies, j.remedies...)
		}
		slices.Sort(remedies)
		slices.SortFunc(found.Details, func(x, y health.Detail) int { return cmp.Compare(x.Text, y.Text) })
		found.Advice = strings.Join(slices.Compact(remedies), ". ") + ". See " + mixturesPage
		all = append(all, found)
	})
	return all
}
