package server

import (
	"context"
	"fmt"

	"github.com/prometheus/otlptranslator"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/tenant"
)

// otlpNameFindings warns the user of a setting that leaves some hosts without alerts. A health.Finding is a warning
// with advice that varve status shows. ruling is the part of the server that evaluates rules.
//
// The built-in host alerts also cover hosts that send their metrics through the OpenTelemetry Collector. But they know
// those metrics only by the names that the default otlp.translation-strategy gives them. With another strategy, the
// alerts match no series of those hosts, and never fire for them.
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
