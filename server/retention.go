package server

import (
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
	succeedAPI(ctx, s)
}

// waiting returns what the formers of h hold.
func (k *keeping) waiting(h retention.History) ([]retain.Waiting, error) {
	if len(h.Formers) == 0 {
		return []retain.Waiting{}, nil
	}
	parts, err := k.db.Partitions()
	return k.keeper.Waiting(h, retain.Partitions(parts, k.known), k.forget.Clocks(), k.node.options.Now()), err
}

// dryRun takes the policies in the body, or else those in force.
func (k *keeping) dryRun(ctx *fasthttp.RequestCtx) {
	h := k.forget.History()
	p := h.Policy
	if body := ctx.PostBody(); len(body) > 0 {
		var err error
		if p.Rules, err = retention.ParseText(body); err != nil {
			failAPI(ctx, kindBadData, err.Error())
			return
		}
	}
	report, err := retain.ReportAt(k.forget.Clocks(), func(now time.Time) (retain.Report, error) {
		use, err := k.db.Expired(ctx, retain.Lifetimes(p, k.known), now)
		if err != nil {
			return retain.Report{}, err
		}
		parts, err := k.db.Partitions()
		return retain.NewReport(p, use, retain.Partitions(parts, k.known), now), err
	})
	if err == nil {
		report.Grace, err = k.waiting(h.With(p, k.node.options.Now()))
	}
	if err != nil {
		failAPI(ctx, kindInternal, "dry run of retention: "+err.Error())
		return
	}
	succeedAPI(ctx, report)
}
