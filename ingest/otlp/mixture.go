package otlp

import "github.com/varve-db/varve/series"

// Mixture is a series that several resources write.
type Mixture struct {
	Metric, Job string
	// Remedy is a sentence without its full stop.
	Remedy string
	// Counter says that the series has false counter resets. At is the time of its sample, in milliseconds.
	Counter bool
	At      int64
}

// mixture describes a series with the samples p and peer, and says what would separate their sources.
func (d *Decoder) mixture(ls series.Labels, p, peer sourced, counter bool) Mixture {
	m := Mixture{Metric: string(ls.Get(series.MetricName)), Job: string(ls.Get("job")), Counter: counter, At: p.at}
	switch {
	case p.resource != peer.resource && !d.options.SeparateResources:
		m.Remedy = "Set otlp.separate-resources"
	case p.resource != peer.resource:
		m.Remedy = "The resources differ only in attributes that are no labels. Give each sender its own service.instance.id"
	case p.scope != peer.scope && !d.options.ScopeLabels:
		m.Remedy = "The resources are equal, and their instrumentation scopes differ. Set otlp.promote-scope"
	default:
		m.Remedy = "The resources are equal. Give each sender its own service.instance.id. For the workers of one server, send deltas"
	}
	return m
}
