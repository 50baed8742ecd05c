package config

import (
	"errors"
	"net"

	"github.com/prometheus/otlptranslator"
)

// OTLP says how OpenTelemetry's metrics become series.
type OTLP struct {
	Strategy                                string
	Promote                                 string // names with commas between them; "*": all
	Ignore                                  string // names with commas between them
	SeparateResources, SeparateAuto         bool
	KeepIdentifying                         bool
	SanitizeUnderscore, PreserveUnderscores bool
	ScopeLabels                             bool
	CustomBuckets                           bool
	DeltaSeriesMax                          int
	ConvertDeltas, ConvertAuto              bool
	NativeDeltas                            bool
	GRPCListen                              string // empty: off
}

func (o *OTLP) settings() []Setting {
	strategies := []string{
		string(otlptranslator.UnderscoreEscapingWithSuffixes), string(otlptranslator.UnderscoreEscapingWithoutSuffixes),
		string(otlptranslator.NoUTF8EscapingWithSuffixes), string(otlptranslator.NoTranslation),
	}
	return []Setting{
		{Name: "otlp.grpc-listen", Default: "", Help: "Address for OTLP over gRPC, such as 127.0.0.1:4317. Empty: off.",
			value: textValue{&o.GRPCListen}},
		{Name: "otlp.translation-strategy", Default: strategies[0], Live: true, Help: "How OpenTelemetry's names are translated to metric and label names, as in Prometheus.",
			value: choiceValue{&o.Strategy, strategies}},
		{Name: "otlp.separate-resources", Default: "auto", Live: true, value: autoBoolValue{&o.SeparateResources, &o.SeparateAuto},
			Help: "Give each host, pod, container and process its own series. Resource attributes become labels, " +
				"apart from command lines and those that change at a restart. " +
				"auto is on, except with otlp.promote-resource-attributes and in varve prometheus."},
		{Name: "otlp.promote-resource-attributes", Default: "", Live: true, Help: "Resource attributes that become labels of every series, separated by commas; * promotes all. The others are labels of target_info.",
			value: textValue{&o.Promote}},
		{Name: "otlp.ignore-resource-attributes", Default: "", Live: true, value: textValue{&o.Ignore},
			Help: "Resource attributes that * and otlp.separate-resources do not promote, separated by commas."},
		{Name: "otlp.keep-identifying-resource-attributes", Default: "false", Live: true, value: boolValue{&o.KeepIdentifying},
			Help: "Keep service.name, service.namespace and service.instance.id as labels of target_info, beside job and instance."},
		{Name: "otlp.label-name-underscore-sanitization", Default: "true", Live: true, value: boolValue{&o.SanitizeUnderscore},
			Help: "Add the prefix key to a label name that begins with one underscore, if the strategy escapes names."},
		{Name: "otlp.label-name-preserve-multiple-underscores", Default: "true", Live: true, value: boolValue{&o.PreserveUnderscores},
			Help: "Keep consecutive underscores in a label name, if the strategy escapes names."},
		{Name: "otlp.promote-scope", Default: "false", Live: true, Help: "Add the instrumentation scope's name, version and attributes as the labels otel_scope_*.",
			value: boolValue{&o.ScopeLabels}},
		{Name: "otlp.convert-histograms-to-nhcb", Default: "false", Live: true, Help: "Store explicit histograms as native histograms with custom buckets.",
			value: boolValue{&o.CustomBuckets}},
		{Name: "otlp.convert-deltas", Default: "auto", value: autoBoolValue{&o.ConvertDeltas, &o.ConvertAuto},
			Help: "Convert delta temporality to cumulative counters. auto is on, except with otlp.native-deltas and in varve prometheus. " +
				"If both are off, deltas are refused."},
		{Name: "otlp.native-deltas", Default: "false", value: boolValue{&o.NativeDeltas},
			Help: "Store deltas unchanged. Query them with sum_over_time."},
		{Name: "otlp.max-delta-series", Default: "100000", value: countValue{&o.DeltaSeriesMax},
			Help: "Maximum number of delta series in memory for each tenant. More are refused, except with otlp.native-deltas. Each bucket of a classic histogram is a series."},
	}
}

func (o *OTLP) validate(*Config) error {
	_, port, err := net.SplitHostPort(o.GRPCListen)
	return errors.Join(
		check(!o.ConvertDeltas || !o.NativeDeltas, "otlp.convert-deltas and otlp.native-deltas exclude each other: set one of them"),
		check(o.DeltaSeriesMax > 0, "otlp.max-delta-series is 0: use at least 1"),
		check(o.GRPCListen == "" || err == nil && port != "",
			"otlp.grpc-listen is %q: write it as host:port, or :port for all addresses", o.GRPCListen),
	)
}

// Separates reports whether each resource gets its own series. varve prometheus continues the series of Prometheus,
// and a list of attributes names all the labels that its author wants.
func (o OTLP) Separates(asPrometheus bool) bool {
	return o.SeparateResources || o.SeparateAuto && !asPrometheus && o.Promote == ""
}

// AcceptsDeltas reports whether points of delta temporality are stored.
func (o OTLP) AcceptsDeltas(asPrometheus bool) bool {
	return o.ConvertDeltas || o.NativeDeltas || o.ConvertAuto && !asPrometheus
}
