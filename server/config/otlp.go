package config

import (
	"net"

	"github.com/prometheus/otlptranslator"
)

// OTLP says how OpenTelemetry's metrics become series.
type OTLP struct {
	Strategy      string
	Promote       string // names with commas between them; "*": all
	ScopeLabels   bool
	CustomBuckets bool
	ConvertDeltas bool
	GRPCListen    string // empty: off
}

func (o *OTLP) settings() []Setting {
	strategies := []string{
		string(otlptranslator.UnderscoreEscapingWithSuffixes), string(otlptranslator.UnderscoreEscapingWithoutSuffixes),
		string(otlptranslator.NoUTF8EscapingWithSuffixes), string(otlptranslator.NoTranslation),
	}
	return []Setting{
		{Name: "otlp.grpc-listen", Default: "", Help: "Address for OTLP over gRPC, such as 127.0.0.1:4317. Empty: off.",
			value: textValue{&o.GRPCListen}},
		{Name: "otlp.translation-strategy", Default: strategies[0], Help: "How OpenTelemetry's names become those of metrics and labels, as Prometheus's setting of that name.",
			value: choiceValue{&o.Strategy, strategies}},
		{Name: "otlp.promote-resource-attributes", Default: "", Help: "Resource attributes that become labels of every series, with commas between them; * promotes all. The others are labels of target_info.",
			value: textValue{&o.Promote}},
		{Name: "otlp.promote-scope", Default: "false", Help: "Make the instrumentation scope's name, version and attributes labels otel_scope_*.",
			value: boolValue{&o.ScopeLabels}},
		{Name: "otlp.convert-histograms-to-nhcb", Default: "false", Help: "Store explicit histograms as native histograms with custom buckets.",
			value: boolValue{&o.CustomBuckets}},
		{Name: "otlp.convert-deltas", Default: "false", Help: "Add up what senders report as differences; without it those points are refused. The sums are in memory: they begin again at a restart, with a later start timestamp.",
			value: boolValue{&o.ConvertDeltas}},
	}
}

func (o *OTLP) validate(*Config) error {
	_, port, err := net.SplitHostPort(o.GRPCListen)
	return check(o.GRPCListen == "" || err == nil && port != "",
		"otlp.grpc-listen is %q: write it as host:port, or :port for all addresses", o.GRPCListen)
}
