package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

const (
	// waitingMax is how long a due day may wait without a finding.
	waitingMax = 24 * time.Hour
	// shownFor is how long an expired day may still count in findings and metrics.
	shownFor   = 10 * time.Minute
	detailsMax = 20
	steps      = " See docs/operating/ARCHIVE-FAILURES.md#"
)

// troubles are the states that make a finding, the worst first.
var troubles = []struct {
	state        State
	severity     health.Severity
	text, advice string
}{
	{StateLost, health.Problem, "Queries cannot read %s of the archive.",
		"Bring the objects back, or remove the days from the catalog with varve archive forget." + steps + "archived-days-are-lost"},
	{StateUnlisted, health.Warning, "The bucket has pieces of %s that this store does not read.",
		"After a restore or a loss, run varve archive attach. Give any other store its own prefix." + steps + "days-are-unlisted"},
	{StateReplaced, health.Warning, "The bucket still has deleted samples of %s.",
		"Remove the objects that varve archive list --replaced prints, with their versions, " +
			"unless another store on this prefix still reads them. After varve correct, make a backup first." +
			steps + "replaced-objects-remain"},
	{StateWaiting, health.Warning, "The disk still has %s that became due over 24 hours ago.",
		"Remove the cause of each wait." + steps + "days-wait"},
}

// Stuck reports whether due days have stopped leaving this node's disk.
func (a *Auditor) Stuck() bool { return len(a.waiting(waitingMax)) > 0 }

// shownReport is a report with what it was made of.
type shownReport struct {
	report Report
	basis  reportBasis
}

type reportBasis struct {
	rows    *catalog.Snapshot
	survey  *survey
	failure *error
	reads   *map[string]FailedRead
	period  int64
}

// recentReport spares each scrape a walk through all rows and objects.
func (a *Auditor) recentReport() Report {
	basis := reportBasis{
		a.o.Catalog.Snapshot(), a.last.Load(), a.failure.Load(), a.failed.current.Load(), a.o.Now().Truncate(shownFor).Unix(),
	}
	shown := a.shown.Load()
	if shown == nil || shown.basis != basis {
		shown = &shownReport{a.Report(), basis}
		a.shown.Store(shown)
	}
	return shown.report
}

// own returns what this node has to report. The leader speaks for the bucket, and each node for its disk and its settings.
func (a *Auditor) own() (r Report, whole bool) {
	if whole = a.leads.Load() || a.o.Bucket == nil; whole {
		r = a.recentReport()
	}
	r.Ranges = slices.DeleteFunc(slices.Clone(r.Ranges), func(days Range) bool { return days.State == StateWaiting })
	r.Ranges = append(r.Ranges, joinRanges(a.waiting(waitingMax))...)
	return r, whole
}

// Findings returns this node's share of the line archive. A store without an archive has none.
func (a *Auditor) Findings(context.Context) []health.Finding {
	r, whole := a.own()
	all := r.troubles()
	if a.o.Bucket == nil && len(all) > 0 { // The only trouble is that all days are lost.
		all[0].Advice = "Set archive.to again, to the bucket or to a directory with a copy of its objects." + steps + "archived-days-are-lost"
	}
	if text := a.outage(r); text != "" {
		advice := "Check the S3 server, archive.to, archive.s3.* and the keys."
		if a.o.Bucket.IsDirectory() {
			advice = "Check that " + a.o.Bucket.Address("") + " is mounted, and is the same directory on all nodes."
		}
		all = append(all, health.Finding{
			Kind: "archive-away", Severity: health.Warning, Figure: "Unreachable", Text: text,
			Advice: advice + steps + "the-archive-is-unreachable",
		})
	}
	if whole && a.o.Bucket != nil {
		days := readable.Counted(r.Days, "day")
		text := fmt.Sprintf("%s in %s: %s.", days, a.o.Bucket.Address(""), readable.Bytes.Format(float64(r.Bytes)))
		for _, reason := range r.Outliving {
			text += " The lifecycle rule for " + reason + "."
		}
		all = append(all, a.hindrances(r)...)
		all = append(all, health.Finding{Kind: "summary", Severity: health.OK, Text: text, Figure: days})
	}
	for i := range all {
		all[i].Part, all[i].Link = "archive", "#/storage"
		all[i].Details = all[i].Details[:min(len(all[i].Details), detailsMax)]
	}
	return all
}

// hindrances returns what keeps the whole archive from working.
func (a *Auditor) hindrances(r Report) (all []health.Finding) {
	outlasts := func(rule lifecycleRule) bool {
		return rule.Expiration.Days == 0 || time.Duration(rule.Expiration.Days)*lifecycleDay > a.o.After
	}
	if a.o.Writes && !slices.ContainsFunc(r.Lifecycle.Rules, outlasts) {
		all = append(all, health.Finding{
			Kind: "archive-idle", Severity: health.Warning, Figure: "Idle",
			Text:   "The retention drops each day before it is due for the archive.",
			Advice: "Make retention.time longer than archive.after.",
		})
	}
	return all
}

func (r Report) troubles() (all []health.Finding) {
	if len(r.Expiring) > 0 {
		f := health.Finding{
			Kind: "archive-expiring", Severity: health.Problem, Figure: "Expires early",
			Text:   "A lifecycle rule of the bucket removes days that the retention keeps.",
			Advice: "Give the bucket the rules that varve archive list prints." + steps + "a-lifecycle-rule-is-too-short",
		}
		for _, text := range r.Expiring {
			f.Details = append(f.Details, health.Detail{Text: text})
		}
		all = append(all, f)
	}
	for _, t := range troubles {
		days := readable.Counted(r.count(t.state), "day")
		f := health.Finding{
			Kind: "archive-" + string(t.state), Severity: t.severity, Figure: days + " " + string(t.state),
			Text: fmt.Sprintf(t.text, days), Advice: t.advice,
		}
		for _, one := range r.Ranges {
			if one.State == t.state {
				text := fmt.Sprintf("tenant %s, %s: %s", one.Tenant, one.Times(), one.Remark())
				f.Details = append(f.Details, health.Detail{Text: strings.TrimSuffix(text, ": ")})
			}
		}
		if len(f.Details) > 0 {
			all = append(all, f)
		}
	}
	return all
}

// count returns the days in a state. A day of several tenants or stores counts once.
func (r Report) count(state State) int {
	starts := map[int64]bool{}
	for _, one := range r.Ranges {
		for i := 0; i < one.Days && one.State == state; i++ {
			starts[one.Start+(one.End-one.Start)/int64(one.Days)*int64(i)] = true
		}
	}
	return len(starts)
}

var (
	daysDesc = prometheus.NewDesc("varve_archive_days",
		"Days that are archived, lost, unlisted or replaced, at the leader. Each node counts those that are waiting for over 24 hours.",
		[]string{"state"}, nil)
	bytesDesc    = prometheus.NewDesc("varve_archive_bytes", "Size of the objects that queries may read, at the leader.", nil, nil)
	expiringDesc = prometheus.NewDesc("varve_archive_expiring_folders",
		"Folders of the archive whose lifecycle rule is shorter than the retention, at the leader.", nil, nil)
	unreachableDesc = prometheus.NewDesc("varve_archive_unreachable", "1 while this node cannot read archive.to.", nil, nil)
)

// Describe implements prometheus.Collector.
func (a *Auditor) Describe(to chan<- *prometheus.Desc) {
	to <- daysDesc
	to <- bytesDesc
	to <- expiringDesc
	to <- unreachableDesc
}

// Collect implements prometheus.Collector. A store without an archive has no series.
func (a *Auditor) Collect(to chan<- prometheus.Metric) {
	r, whole := a.own()
	if a.o.Bucket == nil && len(r.Ranges) == 0 {
		return
	}
	unreachable := 0.0
	if a.outage(r) != "" {
		unreachable = 1
	}
	to <- prometheus.MustNewConstMetric(unreachableDesc, prometheus.GaugeValue, unreachable)
	states := []State{StateWaiting}
	if whole {
		states = append(states, StateArchived, StateLost, StateUnlisted, StateReplaced)
		to <- prometheus.MustNewConstMetric(bytesDesc, prometheus.GaugeValue, float64(r.Bytes))
		to <- prometheus.MustNewConstMetric(expiringDesc, prometheus.GaugeValue, float64(len(r.Expiring)))
	}
	for _, state := range states {
		to <- prometheus.MustNewConstMetric(daysDesc, prometheus.GaugeValue, float64(r.count(state)), string(state))
	}
}
