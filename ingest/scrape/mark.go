package scrape

import (
	"context"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
)

const (
	// markMetric has a series for each target, with the labels of its up. A restart leaves no stale markers, so without
	// it the built-in alerts would take a target that was removed meanwhile for one whose agent has died (ADR 0157).
	markMetric = "varve_scraped_target"
	markEvery  = 30 * time.Second
)

// markTargets writes markMetric while Options.Marks asks for it, until ctx ends.
func (r *session) markTargets(ctx context.Context) {
	s := r.scraper
	ticker := time.NewTicker(markEvery)
	defer ticker.Stop()
	for sleep.On(ctx, ticker.C) {
		if !s.options.Marks() {
			continue
		}
		batch := r.marks(time.Now())
		if len(batch.Rows) == 0 {
			continue
		}
		// The scrapes meet the same fault, and report it.
		if _, err := s.to.Append(ctx, s.options.Tenant, batch); err != nil {
			s.options.Log.Debug("scraped targets not marked", "err", err)
		}
	}
}

func (r *session) marks(now time.Time) *series.Batch {
	batch, builder := new(series.Batch), labels.NewBuilder(labels.EmptyLabels())
	for _, job := range r.allJobs() {
		for _, target := range job.active() {
			builder.Reset(target.Labels(builder))
			if l := r.scraper.options.Label; l.Name != "" && builder.Get(l.Name) == "" {
				builder.Set(l.Name, l.Value)
			}
			if refused, _ := batch.AddSeries(builder.Set(model.MetricNameLabel, markMetric).Labels()); refused == "" {
				batch.AddSample(now.UnixMilli(), 0, 1)
			}
		}
	}
	return batch
}
