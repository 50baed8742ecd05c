package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/member"
)

// The thresholds are those of the front page of the web UI.
const (
	diskProblemDays   = 3
	diskWarningDays   = 30
	backupLateSeconds = 600
)

// age writes a time span in whole units.
func age(seconds float64) string {
	for _, unit := range []struct {
		name    string
		seconds float64
	}{{"d", 86400}, {"h", 3600}, {"min", 60}} {
		if seconds >= 2*unit.seconds {
			return fmt.Sprintf("%.0f %s", math.Floor(seconds/unit.seconds), unit.name)
		}
	}
	return fmt.Sprintf("%.0f s", max(seconds, 0))
}

func (f *fact) server(ctx context.Context) {
	var built struct{ VarveVersion string }
	var run struct {
		StartTime, ServerTime time.Time
		ReloadConfigSuccess   bool
		DataFormat            int
	}
	if !f.read(ctx, "the version", "status/buildinfo", &built) || !f.read(ctx, "the uptime", "status/runtimeinfo", &run) {
		return
	}
	if built.VarveVersion == "" {
		f.failure = fmt.Errorf("the server at %s is not Varve", f.client.Server)
		return
	}
	f.add(healthOK, "Varve %s at %s, up for %s", built.VarveVersion, f.client.Server, age(run.ServerTime.Sub(run.StartTime).Seconds()))
	if run.DataFormat > 0 {
		f.add(healthOK, "Its folder has data format %d", run.DataFormat)
	}
	if !run.ReloadConfigSuccess {
		f.add(healthWarning, "The last reload of the configuration failed; the log says why")
	}
}

func (f *fact) targets(ctx context.Context) {
	var omitted struct {
		Jobs []struct{ Name, Reason string }
	}
	var data struct {
		ActiveTargets []struct {
			ScrapePool, Health, LastError string
			Labels                        struct{ Instance string }
		}
	}
	if !f.read(ctx, "the targets", "targets?state=active", &data) {
		return
	}
	states := map[string]int{}
	for _, t := range data.ActiveTargets {
		states[t.Health]++
		if t.Health == "down" {
			// The end of an error is its cause, and its beginning repeats the address.
			cause := t.LastError[strings.LastIndex(t.LastError, `": `)+1:]
			f.Details = append(f.Details, t.ScrapePool+" "+t.Labels.Instance+": "+strings.TrimPrefix(cause, ": "))
		}
	}
	switch all := len(data.ActiveTargets); {
	case all == 0:
		f.add(healthOff, "The server has no targets to scrape")
	case states["down"] > 0:
		f.add(healthProblem, "%s of %s down", readable.Count(states["down"]), readable.Counted(all, "target"))
	default:
		f.add(healthOK, "%s of %s up", readable.Count(states["up"]), readable.Counted(all, "target"))
	}
	if waiting := len(data.ActiveTargets) - states["up"] - states["down"]; waiting > 0 {
		f.add(healthUnknown, "%s not scraped yet", readable.Count(waiting))
	}
	if f.read(ctx, "the failed jobs", "status/omitted", &omitted) && len(omitted.Jobs) > 0 {
		f.add(healthWarning, "%s cannot work", readable.Counted(len(omitted.Jobs), "job"))
		for _, job := range omitted.Jobs {
			f.Details = append(f.Details, job.Name+": "+job.Reason)
		}
	}
}

// overview is the answer of /api/v1/status/overview.
type overview struct {
	Writes struct {
		Unknown                        string
		SamplesPerSecond, OwnPerSecond float64
		RefusedSamples, FailedRequests float64
	}
	Disk struct {
		Node, Outlook, Text                      string
		UsedBytes, FreeBytes, ReserveBytes, Days float64
		SetAside                                 []members.SetAside
	}
}

func (f *fact) writes(ctx context.Context) {
	var o overview
	if !f.read(ctx, "the writes", "status/overview", &o) {
		return
	}
	w := o.Writes
	if w.Unknown != "" {
		f.add(healthUnknown, "%s", w.Unknown)
		return
	}
	whole := func(v float64) int64 { return int64(math.Round(v)) }
	f.add(healthOK, "%s per second, of which %s are Varve's own metrics",
		readable.Counted(whole(w.SamplesPerSecond), "sample"), readable.Count(whole(w.OwnPerSecond)))
	if w.RefusedSamples > 0 {
		f.add(healthWarning, "%s refused in the last 5 minutes", readable.Counted(max(1, whole(w.RefusedSamples)), "sample"))
	}
	if w.FailedRequests > 0 {
		f.add(healthWarning, "%s got an error in the last 5 minutes", readable.Counted(max(1, whole(w.FailedRequests)), "request"))
	}
}

func (f *fact) disk(ctx context.Context) {
	var o overview
	if !f.read(ctx, "the disk", "status/overview", &o) {
		return
	}
	d, h := o.Disk, healthUnknown
	switch {
	case d.Outlook == "full" || d.Outlook == "fills" && d.Days < diskProblemDays:
		h = healthProblem
	case d.Outlook == "fills" && d.Days < diskWarningDays || d.FreeBytes >= 0 && d.FreeBytes < 2*d.ReserveBytes:
		h = healthWarning
	case d.Outlook == "fills" || d.Outlook == "lasts":
		h = healthOK
	}
	sizes := readable.Bytes.Format(d.UsedBytes) + " used"
	if d.FreeBytes >= 0 {
		sizes += ", " + readable.Bytes.Format(d.FreeBytes) + " free"
	}
	if d.Node != "" {
		sizes += " on " + d.Node
	}
	f.add(h, "%s. %s", sizes, d.Text)
	if len(d.SetAside) > 0 {
		f.add(healthWarning, "It has %s set aside", readable.Counted(len(d.SetAside), "store"))
	}
	for _, store := range d.SetAside {
		f.Details = append(f.Details, store.String())
	}
	var damage struct{ Pending []struct{ What string } }
	if f.read(ctx, "the damage", "status/damage", &damage) && len(damage.Pending) > 0 {
		f.add(healthProblem, "There is damage in %s", readable.Counted(len(damage.Pending), "place"))
		for _, place := range damage.Pending {
			f.Details = append(f.Details, place.What)
		}
	}
}

func (f *fact) backup(ctx context.Context) {
	var b struct {
		To, Error                  string
		Last                       *struct{ Bytes float64 }
		AgeSeconds, OverdueSeconds float64
		Running                    bool
		Warnings                   []string
	}
	switch {
	case !f.read(ctx, "the backups", "status/backup", &b):
		return
	case b.To == "":
		f.add(healthWarning, "The server makes no backups of its own: set backup.to")
		return
	case b.Last == nil:
		f.add(healthWarning, "No good backup is known in %s", b.To)
	default:
		f.add(healthOK, "The last one is %s old: %s in %s", age(b.AgeSeconds), readable.Bytes.Format(b.Last.Bytes), b.To)
	}
	if b.Running {
		f.add(healthOK, "One is running")
	} else if b.OverdueSeconds > backupLateSeconds {
		f.add(healthWarning, "The next one has been due for %s", age(b.OverdueSeconds))
	}
	for _, warning := range b.Warnings {
		f.add(healthProblem, "Newest backup: %s", warning)
	}
	if b.Error != "" {
		f.add(healthProblem, "Error: %s", b.Error)
	}
}

func (f *fact) cluster(ctx context.Context) {
	var data json.RawMessage
	var s struct {
		Alone bool
		member.Status
		Sharding *struct{ Shards []json.RawMessage }
		Copies   []server.Copies
	}
	if !f.read(ctx, "the cluster", "status/cluster", &data) {
		return
	}
	if err := json.Unmarshal(data, &s); err != nil {
		f.fail("the cluster", err)
		return
	}
	if s.Alone {
		f.add(healthOff, "This is a single node")
		f.copies(s.Copies)
		return
	}
	leader := ""
	for _, g := range s.Groups {
		leader = cmp.Or(leader, g.Leader)
	}
	where := ""
	if s.Sharding != nil && len(s.Sharding.Shards) > 1 {
		where = fmt.Sprintf("%d shards. This one has ", len(s.Sharding.Shards))
	}
	f.add(healthOK, "%s%s, and %s leads", where, readable.Counted(len(s.Nodes), "node"), cmp.Or(leader, "none"))
	if err := judgeCluster(data); err != nil {
		text := err.Error()
		f.add(healthProblem, "%s%s; see varve cluster status", strings.ToUpper(text[:1]), text[1:])
	} else if len(s.Problems) > 0 {
		f.add(healthWarning, "varve cluster status has %s", readable.Counted(len(s.Problems), "warning"))
	}
	f.copies(s.Copies)
}

// copies adds the keyspaces whose copies are not in order. What needs a decision has a detail.
func (f *fact) copies(all []server.Copies) {
	states, failing := map[string]int{}, 0
	for _, k := range all {
		states[k.State]++
		if k.Fails != "" {
			failing++
		}
		if warning := k.Warning(); warning != "" {
			f.Details = append(f.Details, warning)
		}
	}
	if n := states["lost"]; n > 0 {
		f.add(healthProblem, "The keys of %s are lost", readable.Counted(n, "keyspace"))
	}
	if failing > 0 {
		f.add(healthProblem, "Requests for %s fail", readable.Counted(failing, "keyspace"))
	}
	if n := states["no policy"]; n > 0 {
		f.add(healthWarning, "The copies of %s have no policy", readable.Counted(n, "keyspace"))
	}
	if n := states["degraded"]; n > 0 {
		f.add(healthWarning, "The copies of %s are degraded", readable.Counted(n, "keyspace"))
	}
}

func (f *fact) regions(ctx context.Context) {
	var s region.Status
	if !f.read(ctx, "the regions", "status/regions", &s) || s.Name == "" {
		return
	}
	for _, peer := range s.Peers {
		if peer.State != region.StateUp {
			f.Details = append(f.Details, strings.TrimSuffix(fmt.Sprintf("%s is %s: %s", peer.Name, peer.State, peer.LastError), ": "))
		}
	}
	f.add(healthOK, "This is %s; %d of %s up", s.Name, len(s.Peers)-len(f.Details), readable.Counted(len(s.Peers), "peer"))
	switch err := regionTrouble(&s); {
	case errors.Is(err, errPeerDown):
		f.Health = healthProblem
	case err != nil:
		f.add(healthProblem, "See varve region status: %v", err)
	case len(s.Warnings) > 0:
		f.Health = healthWarning
	}
	f.Details = append(f.Details, s.Warnings...)
}

func (f *fact) forward(ctx context.Context) {
	var data struct {
		Destinations []struct {
			Name, State  string
			DelaySeconds float64
			Problems     []string
			Gaps         []struct{ Found int64 }
		}
		Warnings []string
	}
	if !f.read(ctx, "the destinations", "status/forward", &data) || len(data.Destinations)+len(data.Warnings) == 0 {
		return
	}
	h, delay := healthOK, 0.0
	var losing []string
	for _, d := range data.Destinations {
		if slices.ContainsFunc(d.Gaps, func(g struct{ Found int64 }) bool { return time.Since(time.UnixMilli(g.Found)) < time.Hour }) {
			losing = append(losing, d.Name)
		}
		delay = max(delay, d.DelaySeconds)
		for _, problem := range d.Problems {
			h = max(h, healthWarning)
			f.Details = append(f.Details, d.Name+": "+problem)
		}
		if d.State == "failing" {
			h = healthProblem
		}
	}
	f.add(h, "%s, at most %s behind", readable.Counted(len(data.Destinations), "destination"), age(delay))
	if slices.Sort(losing); len(losing) > 0 {
		f.add(healthProblem, "These have missed samples in the last hour: %s", strings.Join(slices.Compact(losing), ", "))
	}
	for _, warning := range data.Warnings {
		f.add(healthWarning, "%s", warning)
	}
}
