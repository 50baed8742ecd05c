package scrape

import "github.com/prometheus/prometheus/config"

// Features are Prometheus's feature flags that change what a scrape stores.
type Features struct {
	// StartTimestamps stores when counters began, where targets tell, with their
	// samples; OpenMetrics' series _created are left out then.
	StartTimestamps bool
	// TypeAndUnitLabels adds the labels __type__ and __unit__.
	TypeAndUnitLabels bool
	// SynthesizeStarts gives counters without a start timestamp the time of their first scrape. See synthesis.go.
	SynthesizeStarts bool
	// ExtraMetrics is the default of extra_scrape_metrics.
	ExtraMetrics bool
	// PreferProtobuf puts protobuf first in the default of scrape_protocols.
	PreferProtobuf bool
}

// Prometheus's flags change the defaults of its library, which all nodes of a process share. So these methods
// recognize a default by its address: what a file says has memory of its own.

func (f Features) extraMetrics(c *config.ScrapeConfig) bool {
	return c.ExtraScrapeMetricsEnabled() || f.ExtraMetrics && c.ExtraScrapeMetrics == config.DefaultGlobalConfig.ExtraScrapeMetrics
}

func (f Features) protocols(c *config.ScrapeConfig) []config.ScrapeProtocol {
	if f.PreferProtobuf && len(c.ScrapeProtocols) > 0 && &c.ScrapeProtocols[0] == &config.DefaultScrapeProtocols[0] {
		return config.DefaultProtoFirstScrapeProtocols
	}
	return c.ScrapeProtocols
}
