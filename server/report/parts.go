package report

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

const (
	diskProblemDays   = 3
	diskWarningDays   = 30
	backupLateSeconds = 600
	// A target or a rule group with a longer interval than awaitedMax leaves no part unknown before its first turn.
	// Else each restart would keep the status from ok for that interval.
	awaitedMax = 2 * time.Minute
)

func (l *line) server(ctx context.Context) {
	var built struct{ VarveVersion string }
	var run struct {
		StartTime, ServerTime time.Time
		DataFormat            int
	}
	if !l.read(ctx, "the version", "status/buildinfo", &built) || !l.read(ctx, "the uptime", "status/runtimeinfo", &run) {
		return
	}
	up := readable.Age(run.ServerTime.Sub(run.StartTime).Seconds())
	l.fine("Varve %s at %s, up for %s", built.VarveVersion, l.address, up).Figure = "Up for " + up
	if run.DataFormat > 0 {
		l.fine("Its directory has data format %d", run.DataFormat)
	}
}

func (l *line) reload(ctx context.Context) {
	var run struct{ ReloadConfigSuccess bool }
	if l.read(ctx, "the uptime", "status/runtimeinfo", &run) && !run.ReloadConfigSuccess {
		l.say(health.Warning, "reload-failed", "The last reload of the configuration failed; the log says why")
	}
}

func (l *line) owner() string {
	if l.tenant != "" {
		return "The tenant " + l.tenant
	}
	return "The server"
}

// sayDown names the targets that are down. The crowded ones have failed for the node's memory, and need other advice.
func (l *line) sayDown(down, crowded []health.Detail, all int) {
	list := func(targets []health.Detail, state string) *health.Finding {
		f := l.say(health.Problem, "targets-down", "%s of %s %s", readable.Count(len(targets)), readable.Counted(all, "target"), state)
		f.Figure = readable.Count(len(down)+len(crowded)) + " of " + readable.Count(all) + " down"
		f.Details = targets
		return f
	}
	if len(down) > 0 {
		list(down, "down")
	}
	if len(crowded) > 0 {
		list(crowded, "down for lack of memory").Advice = adviceMemory
	}
}

func (l *line) targets(ctx context.Context) {
	var data struct {
		ActiveTargets []struct {
			ScrapePool, Health, LastError string
			ScrapeInterval, LastErrorType string
			Labels                        struct{ Instance string }
		}
	}
	if !l.read(ctx, "the targets", "targets?state=active", &data) {
		return
	}
	states, scraped := map[string]int{}, map[string]bool{}
	var down, crowded []health.Detail
	unscraped := health.OK
	for _, t := range data.ActiveTargets {
		states[t.Health]++
		scraped[t.ScrapePool] = true
		interval, _ := model.ParseDuration(t.ScrapeInterval) // A target without one is awaited.
		if t.Health == "unknown" && time.Duration(interval) <= awaitedMax {
			unscraped = health.Unknown
		}
		if t.Health == "down" {
			// The end of an error is its cause, and its beginning repeats the address.
			cause := t.LastError[strings.LastIndex(t.LastError, `": `)+1:]
			text := t.ScrapePool + " " + t.Labels.Instance + ": " + strings.TrimPrefix(cause, ": ")
			detail := health.Detail{Text: text, Link: search("targets?health=down&", t.Labels.Instance)}
			if t.LastErrorType == "memory" {
				crowded = append(crowded, detail)
			} else {
				down = append(down, detail)
			}
		}
	}
	switch all := len(data.ActiveTargets); {
	case all == 0:
		l.off("None scraped here", l.owner()+" has no targets to scrape")
	case states["down"] > 0:
		l.sayDown(down, crowded, all)
	default:
		l.fine("%s of %s up", readable.Count(states["up"]), readable.Counted(all, "target")).Figure = readable.Count(states["up"]) + " up"
	}
	if waiting := len(data.ActiveTargets) - states["up"] - states["down"]; waiting > 0 {
		l.say(unscraped, "too-early", "%s not scraped yet", readable.Count(waiting))
	}
	l.idleJobs(ctx, scraped, l.monitors(ctx))
}

// idleJobs names the jobs without targets. They have no series up, so no alert tells of them.
// The jobs of monitors are listed with their reasons already.
func (l *line) idleJobs(ctx context.Context, scraped, ofMonitors map[string]bool) {
	var data struct{ ScrapePools []string }
	l.read(ctx, "the jobs", "scrape_pools", &data)
	idle := slices.DeleteFunc(data.ScrapePools, func(job string) bool { return scraped[job] || ofMonitors[job] })
	severity := health.OK
	if len(scraped) == 0 {
		severity = health.Warning
	}
	if len(idle) > 0 {
		l.say(severity, "jobs-fail", "%s without targets", readable.Counted(len(idle), "job")).Details = details(idle...)
	}
}

func (l *line) omitted(ctx context.Context) {
	var data struct {
		Jobs, Sections []struct{ Name, Reason string }
	}
	if l.read(ctx, "the failed jobs", "status/omitted", &data) && len(data.Jobs) > 0 {
		f := l.say(health.Warning, "jobs-fail", "%s cannot work", readable.Counted(len(data.Jobs), "job"))
		for _, job := range data.Jobs {
			f.Details = append(f.Details, health.Detail{Text: job.Name + ": " + job.Reason})
		}
	}
	for _, section := range data.Sections {
		if section.Name == "templates" { // Otherwise only a real page would show the fault, by being lost.
			f := l.say(health.Warning, "receiver-fails", "A template of the Alertmanager cannot work")
			f.Part, f.Link = "notifications", "#/alerts"
			f.Details = details(section.Reason)
		}
	}
}

// refused stands in for writes, whose figures are of all tenants.
func (l *line) refused(ctx context.Context) {
	var data struct {
		Senders []struct {
			Reason string
			Last   time.Time
		}
	}
	l.read(ctx, "the refused samples", "status/refused", &data)
	var reasons []string
	for _, s := range data.Senders {
		if time.Since(s.Last).Abs() < 5*time.Minute { // The clock may have stepped back.
			reasons = append(reasons, strings.ReplaceAll(s.Reason, "_", " "))
		}
	}
	if len(reasons) > 0 {
		f := l.say(health.Warning, "refused", "Samples were refused in the last 5 minutes")
		f.Figure = "Samples refused"
		f.Details = details(union(reasons)...)
	}
}

// readOverview reads the writes or the disk.
func (l *line) readOverview(ctx context.Context, half string, o *overview) bool {
	return l.read(ctx, "the "+half, "status/overview?only="+half, o)
}

// overview is the answer of /api/v1/status/overview.
type overview struct {
	Writes struct {
		Unknown                        string
		Early                          bool
		SamplesPerSecond, OwnPerSecond float64
		RefusedSamples, FailedRequests float64
	}
	Disk struct {
		Node, Outlook, Text                      string
		UsedBytes, FreeBytes, ReserveBytes, Days float64
		Early, RetentionHelps                    bool
		SetAside                                 []members.SetAside
	}
}

func (l *line) writes(ctx context.Context) {
	var o overview
	if !l.readOverview(ctx, "writes", &o) {
		return
	}
	w := o.Writes
	if w.Early {
		l.fine("%s", w.Unknown).Figure = "Just started"
		return
	}
	if w.Unknown != "" {
		l.say(health.Unknown, "writes-unknown", "%s", w.Unknown).Figure = notKnown
		return
	}
	whole := func(v float64) int64 { return int64(math.Round(v)) }
	f := l.fine("%s per second, of which %s are Varve's own metrics",
		readable.Counted(whole(w.SamplesPerSecond), "sample"), readable.Count(whole(w.OwnPerSecond)))
	f.Figure = readable.Count(whole(w.SamplesPerSecond)) + " samples/s"
	if w.RefusedSamples > 0 {
		l.say(health.Warning, "refused", "%s refused in the last 5 minutes", readable.Counted(max(1, whole(w.RefusedSamples)), "sample"))
	}
	if w.FailedRequests > 0 {
		l.say(health.Warning, "writes-fail", "%s got an error in the last 5 minutes",
			readable.Counted(max(1, whole(w.FailedRequests)), "request"))
	}
}

func (l *line) disk(ctx context.Context) {
	var o overview
	if !l.readOverview(ctx, "disk", &o) {
		return
	}
	d, h := o.Disk, health.Unknown
	switch {
	case d.Outlook == "full" || d.Outlook == "fills" && d.Days < diskProblemDays:
		h = health.Problem
	case d.Outlook == "fills" && d.Days < diskWarningDays || d.FreeBytes >= 0 && d.FreeBytes < 2*d.ReserveBytes:
		h = health.Warning
	case d.Outlook == "fills" || d.Outlook == "lasts" || d.Early:
		h = health.OK
	}
	sizes := readable.Bytes.Format(d.UsedBytes) + " used"
	if d.FreeBytes >= 0 {
		sizes += ", " + readable.Bytes.Format(d.FreeBytes) + " free"
	}
	if d.Node != "" {
		sizes += " on " + d.Node
	}
	kind := "disk-outlook"
	if h >= health.Warning {
		kind = "disk-fills"
	}
	f := l.say(h, kind, "%s. %s", sizes, d.Text)
	if h >= health.Warning && d.RetentionHelps {
		f.Advice = adviceRetention
	}
	if d.FreeBytes >= 0 {
		f.Figure = readable.Bytes.Format(d.FreeBytes) + " free"
	}
	l.setAside(cmp.Or(d.Node, "It"), d.SetAside)
}

func (l *line) setAside(node string, stores []members.SetAside) {
	if len(stores) > 0 {
		f := l.say(health.Warning, "set-aside", "%s has %s set aside", node, readable.Counted(len(stores), "store"))
		for _, store := range stores {
			f.Details = append(f.Details, health.Detail{Text: store.String()})
		}
	}
}

func (l *line) damage(ctx context.Context) {
	var data struct{ Pending []struct{ What string } }
	if l.read(ctx, "the damage", "status/damage", &data) && len(data.Pending) > 0 {
		f := l.say(health.Problem, "damage", "There is damage in %s", readable.Counted(len(data.Pending), "place"))
		f.Figure = "Damaged data"
		for _, place := range data.Pending {
			f.Details = append(f.Details, health.Detail{Text: place.What})
		}
	}
}

func (l *line) backup(ctx context.Context) {
	var b struct {
		To, Error                  string
		Last                       *struct{ Bytes float64 }
		AgeSeconds, OverdueSeconds float64
		Running                    bool
		Warnings                   []string
	}
	switch {
	case !l.read(ctx, "the backups", "status/backup", &b):
		return
	case b.To == "":
		l.say(health.Off, "no-backup", "The server makes no backups of its own: set backup.to").Figure = "Not set up"
		return
	case b.Last == nil && b.Error == "" && len(b.Warnings) == 0 && b.OverdueSeconds <= backupLateSeconds:
		l.fine("The first backup to %s is not made yet", b.To).Figure = "None yet"
	case b.Last == nil:
		l.say(health.Warning, "no-backup", "No good backup is known in %s", b.To).Figure = "None yet"
	default:
		f := l.fine("The last one is %s old: %s in %s", readable.Age(b.AgeSeconds), readable.Bytes.Format(b.Last.Bytes), b.To)
		f.Figure = readable.Age(b.AgeSeconds) + " ago"
	}
	if b.Running {
		l.fine("One is running")
	} else if b.OverdueSeconds > backupLateSeconds {
		l.say(health.Warning, "backup-fails", "The next one has been due for %s", readable.Age(b.OverdueSeconds))
	}
	for _, warning := range b.Warnings {
		l.say(health.Problem, "backup-fails", "Newest backup: %s", strings.ReplaceAll(warning, "\n", "; "))
	}
	if b.Error != "" {
		l.say(health.Problem, "backup-fails", "Error: %s", b.Error)
	}
}

func (l *line) forward(ctx context.Context) {
	var data struct {
		Destinations []struct {
			Name, State  string
			DelaySeconds float64
			Problems     []string
			LastError    struct{ Text string }
			Gaps         []struct{ Found int64 }
		}
		Warnings []string
	}
	if !l.read(ctx, "the destinations", "status/forward", &data) || len(data.Destinations)+len(data.Warnings) == 0 {
		return
	}
	h, delay := health.OK, 0.0
	var losing, problems []string
	for _, d := range data.Destinations {
		if slices.ContainsFunc(d.Gaps, func(g struct{ Found int64 }) bool { return time.Since(time.UnixMilli(g.Found)) < time.Hour }) {
			losing = append(losing, d.Name)
		}
		delay = max(delay, d.DelaySeconds)
		for _, problem := range d.Problems {
			h = max(h, health.Warning)
			problems = append(problems, d.Name+": "+problem)
		}
		if d.State == "failing" && len(d.Problems) == 0 {
			problems = append(problems, d.Name+": "+cmp.Or(d.LastError.Text, d.State))
		}
		if d.State == "failing" {
			h = health.Problem
		}
	}
	f := l.say(h, "forward", "%s, at most %s behind", readable.Counted(len(data.Destinations), "destination"), readable.Age(delay))
	f.Figure = readable.Counted(len(data.Destinations), "destination")
	f.Details = details(problems...)
	if slices.Sort(losing); len(losing) > 0 {
		l.say(health.Problem, "forward-missed", "These have missed samples in the last hour: %s",
			strings.Join(slices.Compact(losing), ", "))
	}
	for _, warning := range data.Warnings {
		l.say(health.Warning, "forward", "%s", warning)
	}
}
