package config

import (
	"slices"
	"strings"
)

// featureSettings are the settings that each of Prometheus's feature flags turns on.
var featureSettings = map[string][]string{
	"auto-reload-config":               {autoReloadSetting},
	"created-timestamp-zero-ingestion": {"ingest.start-timestamp-zeros", "scrape.start-timestamps", "scrape.prefer-protobuf"},
	"extra-scrape-metrics":             {"scrape.extra-metrics"},
	"otlp-deltatocumulative":           {"otlp.convert-deltas"},
	"otlp-native-delta-ingestion":      {"otlp.native-deltas"},
	"promql-binop-fill-modifiers":      {"query.fill-modifiers"},
	"promql-delayed-name-removal":      {"query.delayed-name-removal"},
	"promql-unquoted-utf8-names":       {"query.unquoted-utf8-names"},
	"st-storage":                       {"scrape.start-timestamps", "scrape.prefer-protobuf"},
	"st-synthesis":                     {"scrape.synthesize-start-timestamps"},
	"type-and-unit-labels":             {typeAndUnitSetting},
	"use-start-timestamps":             {"query.use-start-timestamps"},
}

const typeAndUnitSetting = "ingest.type-and-unit-labels"

// standingFeatures are Prometheus's features that Varve has without a flag.
var standingFeatures = strings.Fields(`exemplar-storage native-histograms ooo-native-histograms openmetrics2
	promql-experimental-functions promql-duration-expr promql-extended-range-selectors promql-per-step-stats`)

// featureAdvice returns what replaces a value of --enable-feature; "" if no setting does.
func featureAdvice(features string) string {
	var names []string
	for feature := range strings.SplitSeq(features, ",") {
		names = append(names, featureSettings[feature]...)
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "use --" + strings.Join(slices.Compact(names), " --")
}

// Flags returns Values, and the flags of Prometheus by which tools learn the retention and the features.
func (c Config) Flags() map[string]string {
	values := c.Values()
	features := slices.Clone(standingFeatures)
	for feature, names := range featureSettings {
		if !slices.ContainsFunc(names, func(name string) bool { return values[name] != "true" }) {
			features = append(features, feature)
		}
	}
	slices.Sort(features)
	values["enable-feature"] = strings.Join(features, ",")
	values["storage.tsdb.retention.time"] = values[retentionSetting]
	if c.Retention.Time == 0 { // Tools take 0 for Prometheus's default of 15 days.
		values["storage.tsdb.retention.time"] = "100y"
	}
	return values
}
