package mend

import "github.com/prometheus/client_golang/prometheus"

var (
	repairsDesc = prometheus.NewDesc("varve_mend_repairs_total",
		"Repairs of this node's data, by what was replaced: partition, keys or store. It outlasts restarts.", []string{"kind"}, nil)
	pendingDesc = prometheus.NewDesc("varve_mend_pending",
		"Damaged places of this node that await repair, by kind.", []string{"kind"}, nil)
	progressDesc = prometheus.NewDesc("varve_mend_scrub_progress_ratio",
		"Share of the present pass of the scrubber that is done; 1 between passes.", nil, nil)
	finishedDesc = prometheus.NewDesc("varve_mend_scrub_finished_timestamp_seconds",
		"When the scrubber last finished a pass; 0 before the first.", nil, nil)
)

// collector reads the metrics off the queue.
type collector struct{ q *Queue }

func (collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{repairsDesc, pendingDesc, progressDesc, finishedDesc} {
		to <- d
	}
}

func (c collector) Collect(to chan<- prometheus.Metric) {
	s := c.q.Status()
	for i, kind := range kinds {
		to <- prometheus.MustNewConstMetric(repairsDesc, prometheus.CounterValue, float64(s.Repaired[kind]), string(kind))
		to <- prometheus.MustNewConstMetric(pendingDesc, prometheus.GaugeValue, float64(c.q.counts[i].Load()), string(kind))
	}
	done := 1.0
	if s.Scrub.Running {
		done = min(float64(s.Scrub.Bytes)/float64(max(s.Scrub.TotalBytes, 1)), 0.99)
	}
	finished := 0.0
	if !s.Scrub.Finished.IsZero() {
		finished = float64(s.Scrub.Finished.Unix())
	}
	to <- prometheus.MustNewConstMetric(progressDesc, prometheus.GaugeValue, done)
	to <- prometheus.MustNewConstMetric(finishedDesc, prometheus.GaugeValue, finished)
}
