package server

import (
	"context"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/retain"
)

// retentionStatus is what counts on this node, with what waits to be dropped.
type retentionStatus struct {
	Settings map[string]string `json:"settings"`
	Grace    []retain.Waiting  `json:"grace"`
	Warnings []string          `json:"warnings"`
}

func (k *keeping) status(ctx *fasthttp.RequestCtx) {
	h := k.forget.History()
	waiting, err := k.waiting(h)
	if err != nil {
		failAPI(ctx, kindInternal, "status of retention: "+err.Error())
		return
	}
	s := retentionStatus{Settings: retain.Settings(h.Policy), Grace: waiting, Warnings: []string{}}
	for _, f := range k.common.obeyed(k.node.Config()).Common().Flaws() {
		s.Warnings = append(s.Warnings, f.Text)
	}
	for _, other := range methodGrace.AskOthers(k.common.calls(), settingsMax, struct{}{}) {
		s.Grace = append(s.Grace, other.Reply...)
		if other.Err != nil {
			s.Warnings = append(s.Warnings, fmt.Sprintf("What waits to be dropped on shard %d is not known: %v", other.From, other.Err))
		}
	}
	succeedAPI(ctx, s)
}

// waiting returns what the formers of h hold.
func (k *keeping) waiting(h retention.History) ([]retain.Waiting, error) {
	if len(h.Formers) == 0 {
		return []retain.Waiting{}, nil
	}
	parts, err := k.db.Partitions()
	waiting := k.keeper.Waiting(h, retain.Partitions(parts, k.known), k.forget.Clocks(), k.node.options.Now())
	if k.common.directory().Sharded() {
		for i := range waiting {
			waiting[i].Shard = int(k.common.Shards().Shard())
			waiting[i].Text = fmt.Sprintf("Shard %d: %s", waiting[i].Shard, waiting[i].Text)
		}
	}
	return waiting, err
}

// dryRun takes the policies in the body, or else those in force. It adds up the reports of all shards.
func (k *keeping) dryRun(ctx *fasthttp.RequestCtx) {
	policies := ctx.PostBody()
	if _, err := k.tried(policies); err != nil {
		failAPI(ctx, kindBadData, err.Error())
		return
	}
	report, err := k.report(ctx, policies)
	if err != nil {
		failAPI(ctx, kindInternal, "dry run of retention: "+err.Error())
		return
	}
	for _, other := range methodDryRun.AskOthers(k.common.calls(), reportMax, policies) {
		if other.Err == nil {
			other.Err = report.Add(&other.Reply)
		}
		if other.Err != nil {
			comeAgain(ctx, fmt.Sprintf("dry run of retention on shard %d: %v", other.From, other.Err))
			return
		}
	}
	succeedAPI(ctx, report)
}

// tried returns the policy in force, with other rules if policies has any text.
func (k *keeping) tried(policies []byte) (p retention.Policy, err error) {
	p = k.forget.History().Policy
	if len(policies) > 0 {
		p.Rules, err = retention.ParseText(policies)
	}
	return p, err
}

// report is the dry run of this node.
func (k *keeping) report(ctx context.Context, policies []byte) (report retain.Report, err error) {
	p, err := k.tried(policies)
	if err != nil {
		return report, err
	}
	report, err = retain.ReportAt(k.forget.Clocks(), func(now time.Time) (retain.Report, error) {
		use, err := k.db.Expired(ctx, retain.Lifetimes(p, k.known), now)
		if err != nil {
			return retain.Report{}, err
		}
		parts, err := k.db.Partitions()
		return retain.NewReport(p, use, retain.Partitions(parts, k.known), now), err
	})
	if err == nil {
		report.Grace, err = k.waiting(k.forget.History().With(p, k.node.options.Now()))
	}
	return report, err
}
