package clients

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/metric"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"

	"github.com/varve-db/varve/e2e/processtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// collected returns a counter, a gauge and both kinds of histogram, each with 500 series.
func collected(t *testing.T) *metricdata.ResourceMetrics {
	reader := sdk.NewManualReader()
	exponential := sdk.Stream{Aggregation: sdk.AggregationBase2ExponentialHistogram{MaxSize: 160, MaxScale: 20}}
	meter := sdk.NewMeterProvider(sdk.WithReader(reader), sdk.WithView(sdk.NewView(sdk.Instrument{Name: "payload"}, exponential)),
		sdk.WithResource(resource.NewSchemaless(attribute.String("service.name", "shop"), attribute.String("host.name", "h")))).Meter("test")
	requests := must(meter.Int64Counter("requests", metric.WithDescription("Requests.")))
	temperature := must(meter.Float64Gauge("temperature"))
	duration := must(meter.Float64Histogram("duration", metric.WithUnit("s")))
	payload := must(meter.Int64Histogram("payload", metric.WithUnit("By")))
	for i := range 2000 {
		with := metric.WithAttributes(attribute.Int("n", i%500))
		requests.Add(t.Context(), int64(i), with)
		temperature.Record(t.Context(), float64(i)/7, with)
		duration.Record(t.Context(), float64(i)/3, with)
		payload.Record(t.Context(), int64(100*i), with)
	}
	data := new(metricdata.ResourceMetrics)
	if err := reader.Collect(t.Context(), data); err != nil {
		t.Fatal(err)
	}
	return data
}

func TestOpenTelemetrySDKStoresTheSameOverGRPC(t *testing.T) {
	address, ctx := processtest.FreeAddress(t), t.Context()
	base, data := startVarve(t, "--otlp.grpc-listen", address), collected(t)
	as := func(tenant string) map[string]string { return map[string]string{"X-Scope-OrgID": tenant} }
	overGRPC := func(tenant string, more ...otlpmetricgrpc.Option) sdk.Exporter {
		more = append(more, otlpmetricgrpc.WithEndpointURL("http://"+address), otlpmetricgrpc.WithHeaders(as(tenant)))
		return must(otlpmetricgrpc.New(ctx, more...))
	}
	stored := map[string]string{}
	for tenant, exporter := range map[string]sdk.Exporter{
		// This one uses the SDK's default path.
		"http": must(otlpmetrichttp.New(ctx, otlpmetrichttp.WithEndpoint(strings.TrimPrefix(base, "http://")), otlpmetrichttp.WithInsecure(),
			otlpmetrichttp.WithHeaders(as("http")))),
		"grpc": overGRPC("grpc"),
		"gzip": overGRPC("gzip", otlpmetricgrpc.WithCompressor("gzip")),
	} {
		if err := exporter.Export(ctx, data); err != nil {
			t.Fatalf("%s: %v", tenant, err)
		}
		for _, path := range []string{"query?query=" + url.QueryEscape(`{__name__=~".+"}[1h]`), "metadata"} {
			request := must(http.NewRequestWithContext(ctx, http.MethodGet, base+"/api/v1/"+path, nil))
			request.Header.Set("X-Scope-OrgID", tenant)
			response := must(http.DefaultClient.Do(request))
			stored[tenant] += string(must(io.ReadAll(response.Body)))
			response.Body.Close()
		}
	}
	for _, want := range []string{`"requests_total"`, `"duration_seconds_bucket"`, `"histograms"`, `"target_info"`, `"n":"499"`, "Requests."} {
		if !strings.Contains(stored["http"], want) {
			t.Errorf("what came over HTTP lacks %s", want)
		}
	}
	for tenant, got := range stored {
		if got != stored["http"] {
			t.Errorf("%s has stored other samples:\n got %.500s\nwant %.500s", tenant, got, stored["http"])
		}
	}
}
