package retain

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
)

// retentionStatus is what counts on this node, with what waits to be dropped.
type retentionStatus struct {
	Settings map[string]string `json:"settings"`
	Grace    []Waiting         `json:"grace"`
	Warnings []string          `json:"warnings"`
}

// ServeStatus reports the retention of all shards.
func (r *Retention) ServeStatus(*fasthttp.RequestCtx) (any, *api.Refusal) {
	h := r.Job.History()
	waiting, err := r.waiting(h)
	if err != nil {
		return nil, api.Refuse(fasthttp.StatusInternalServerError, "internal", "status of retention: %v", err)
	}
	s := retentionStatus{Settings: Settings(h.Policy), Grace: waiting, Warnings: append([]string{}, r.o.Config().Slips()...)}
	for _, f := range r.o.Obeyed(r.o.Config()).Common().Flaws() {
		s.Warnings = append(s.Warnings, f.Text)
	}
	if text := r.forcedDrop(); text != "" {
		s.Warnings = append(s.Warnings, text)
	}
	for _, other := range methodGrace.AskOthers(r.cluster.Client, settingsMax, struct{}{}) {
		s.Grace = append(s.Grace, other.Reply...)
		if other.Err != nil {
			s.Warnings = append(s.Warnings, fmt.Sprintf("What waits to be dropped on shard %d is not known: %v", other.From, other.Err))
		}
	}
	return s, nil
}

// waiting returns what the formers of h hold.
func (r *Retention) waiting(h retention.History) ([]Waiting, error) {
	if !h.InGrace() {
		return []Waiting{}, nil
	}
	parts, err := r.keeper.DB.Partitions()
	waiting := r.keeper.Waiting(h, Partitions(parts, r.keeper.Known), r.Job.Clocks(), r.o.Now())
	if r.cluster.Directory.Sharded() {
		for i := range waiting {
			waiting[i].Shard = int(r.cluster.Directory.Shard())
			waiting[i].Text = fmt.Sprintf("Shard %d: %s", waiting[i].Shard, waiting[i].Text)
		}
	}
	return waiting, err
}

// ServeDryRun takes the policies in the body, or else those in force. It adds up the reports of all shards.
func (r *Retention) ServeDryRun(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	policies := ctx.PostBody()
	if _, err := r.tried(policies); err != nil {
		return nil, api.BadRequest("%v", err)
	}
	report, err := r.report(ctx, policies)
	if err != nil {
		return nil, api.Refuse(fasthttp.StatusInternalServerError, "internal", "dry run of retention: %v", err)
	}
	for _, other := range methodDryRun.AskOthers(r.cluster.Client, reportMax, policies) {
		if other.Err == nil {
			other.Err = report.Add(&other.Reply)
		}
		if other.Err != nil {
			return nil, api.Unavailable("dry run of retention on shard %d: %v", other.From, other.Err)
		}
	}
	return report, nil
}

// tried returns the policy of a JSON object of settings, as a reload would take them.
// A list replaces only the rules of the policy in force.
func (r *Retention) tried(policies []byte) (p retention.Policy, err error) {
	if err := checkPatterns(policies); err != nil {
		return p, err
	}
	if bytes.HasPrefix(bytes.TrimSpace(policies), []byte("{")) {
		settings, err := config.ParseStated(policies)
		return settings.Holding(r.Job.Policy()).Policy(), err
	}
	p = r.Job.History().Policy
	if len(policies) > 0 {
		p.Rules, err = retention.ParseText(policies)
	}
	return p, err
}

// report is the dry run of this node.
func (r *Retention) report(ctx context.Context, policies []byte) (report Report, err error) {
	p, err := r.tried(policies)
	if err != nil {
		return report, err
	}
	report, err = ReportAt(r.Job.Clocks(), func(now time.Time) (Report, error) {
		use, err := r.keeper.DB.Expired(ctx, Lifetimes(p, r.keeper.Known), now)
		if err != nil {
			return Report{}, err
		}
		parts, err := r.keeper.DB.Partitions()
		return NewReport(p, use, Partitions(parts, r.keeper.Known), now), err
	})
	report.NoGrace = p.Grace == 0
	if r.o.Archived != nil {
		report.ArchivedDays = hiddenDays(p, r.o.Archived(), report.AsOf)
		report.ArchivedDaysExpiring, report.LongerLifecycle = r.o.ArchiveEffect(r.Job.Policy(), p, report.AsOf)
	}
	report.addRules(r.loadedCutShort(&p))
	if err == nil {
		report.Grace, err = r.waiting(r.Job.History().With(p, r.o.Now()))
	}
	return report, err
}
