package scrape

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/series"
)

// refusalMessages are what Prometheus's loop logs for each sample that it leaves out.
var refusalMessages = map[string]series.Reason{
	"Duplicate sample for timestamp": reasonDuplicate,
	"Out of order sample":            reasonOutOfOrder,
	"Out of bounds metric":           series.ReasonTooFarAhead,
}

// jobKey is the attribute that names a job.
const jobKey = "scrape_pool"

// events is the log handler of Prometheus's scraper, which tells only its log
// about the samples that it leaves out and the jobs that fail. All records go on to next.
type events struct {
	next    slog.Handler
	scraper *Scraper
	job     string         // empty outside a job
	target  *scrape.Target // nil outside a loop
}

// Enabled implements slog.Handler. A loop reports refusals at the level debug.
func (e events) Enabled(ctx context.Context, level slog.Level) bool {
	return e.target != nil || level >= slog.LevelError || e.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (e events) Handle(ctx context.Context, r slog.Record) error {
	if reason, ok := refusalMessages[r.Message]; ok && e.target != nil {
		e.scraper.refusals.count(e.target, reason, attribute(r, "series"))
	}
	if r.Level >= slog.LevelError && e.target == nil {
		e.scraper.jobErrors.logged(cmp.Or(e.job, attribute(r, jobKey)), r.Message, attribute(r, "err"))
	}
	if !e.next.Enabled(ctx, r.Level) {
		return nil
	}
	return e.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (e events) WithAttrs(attrs []slog.Attr) slog.Handler {
	for _, a := range attrs {
		if target, ok := a.Value.Any().(*scrape.Target); ok {
			e.target = target
		} else if a.Key == jobKey {
			e.job = a.Value.String()
		}
	}
	e.next = e.next.WithAttrs(attrs)
	return e
}

// WithGroup implements slog.Handler.
func (e events) WithGroup(name string) slog.Handler {
	e.next = e.next.WithGroup(name)
	return e
}

func attribute(r slog.Record, key string) (text string) {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == key {
			text = a.Value.String()
		}
		return a.Key != key
	})
	return text
}
