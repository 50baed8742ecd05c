package server

import (
	"context"
	"fmt"

	"github.com/prometheus/otlptranslator"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/tenant"
)

// otlpNameFindings warns while the built-in host alerts cannot see the OpenTelemetry Collector.
// They read its metrics only under the names of the default translation.
func (r *ruling) otlpNameFindings(context.Context) []health.Finding {
	known := string(otlptranslator.UnderscoreEscapingWithSuffixes)
	c := r.node.Config()
	if !c.Rules.HostAlerts || c.OTLP.Strategy == known {
		return nil
	}
	return []health.Finding{{
		Part: "alerts", Kind: "otlp-names", Severity: health.Warning, Tenant: tenant.Default,
		Text: fmt.Sprintf("The built-in host alerts cover no OpenTelemetry Collector, "+
			"because they cannot read the names of otlp.translation-strategy=%s.", c.OTLP.Strategy),
		Advice: "If Collectors send host metrics, set otlp.translation-strategy=" + known + ", or write alerts for your names. " +
			"Node exporters are covered either way. See docs/metrics/HOSTS.md#hosts-that-run-the-opentelemetry-collector",
	}}
}
