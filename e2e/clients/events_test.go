package clients

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
)

// shortRun is a process that counts five orders and ends.
func shortRun(ctx context.Context, base, instance string, temporality sdk.TemporalitySelector) error {
	exporter, err := otlpmetrichttp.New(ctx, otlpmetrichttp.WithEndpointURL(base+"/api/v1/otlp/v1/metrics"),
		otlpmetrichttp.WithTemporalitySelector(temporality))
	if err != nil {
		return err
	}
	provider := sdk.NewMeterProvider(sdk.WithReader(sdk.NewPeriodicReader(exporter)),
		sdk.WithResource(resource.NewSchemaless(attribute.String("service.name", "shop"), attribute.String("service.instance.id", instance))))
	orders, err := provider.Meter("test").Int64Counter("orders")
	if err != nil {
		return err
	}
	orders.Add(ctx, 5)
	time.Sleep(2 * time.Millisecond) // A start in the millisecond of its sample counts as unknown.
	return provider.Shutdown(ctx)
}

func TestShortRunsOfTheSDKAddUp(t *testing.T) {
	for _, c := range []struct {
		flag, total string
		deltas      bool
	}{
		{"--log.level=info", "sum(increase(orders_total[1h] anchored))", false}, // no setting
		{"--query.use-start-timestamps", "sum(increase(orders_total[1h]))", false},
		{"--ingest.start-timestamp-zeros", "sum(increase(orders_total[1h] anchored))", false},
		{"--otlp.native-deltas", "sum_over_time(orders_total[1h] offset -1m)", true},
		{"--otlp.convert-deltas", "orders_total offset -1m", true},
	} {
		t.Run(c.flag, func(t *testing.T) {
			base := startVarve(t, c.flag)
			var senders sync.WaitGroup
			for sender := range 4 {
				senders.Go(func() {
					for run := range 50 {
						instance, temporality := fmt.Sprint(sender, "-", run), sdk.DefaultTemporalitySelector
						if c.deltas { // All runs share one series.
							instance = ""
							temporality = sdk.DeltaTemporalitySelector
						}
						if err := shortRun(t.Context(), base, instance, temporality); err != nil {
							t.Error(err)
						}
					}
				})
			}
			senders.Wait()
			want(t, base, c.total, 1000)
		})
	}
}
