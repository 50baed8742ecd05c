package scrape

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/metric"
)

// metrics are this package's own; targetMetrics and those of discovery are added
// once there is something to scrape.
type metrics struct {
	unstored health.LastError // of commits

	commits *prometheus.CounterVec
	samples prometheus.Counter
	refused *prometheus.CounterVec
	late    prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	with := metric.In(r, "varve_scrape_")
	return &metrics{
		commits: with.CounterVec("commits_total", "Scrapes handed to the storage, by whether it accepted them.", "outcome"),
		samples: with.Counter("samples_total", "Samples and histograms of scrapes that were stored."),
		refused: with.CounterVec("refused_samples_total",
			"Samples, histograms and exemplars of scrapes that were refused, by reason.", "reason"),
		late: with.Counter("late_markers_total", "Stale markers left out because their series had newer samples."),
	}
}

// complaintEvery is how often a refusal is logged: targets repeat themselves.
const complaintEvery = 10 * time.Second
