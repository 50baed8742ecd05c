package shardtest

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/varve-db/varve/cluster/placement"
)

func TestReadsAcrossTenantsEqualOneNodes(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true, flags: []string{"--cluster.detour-after=0"}}, func(f *fleet) {
		at := time.Now().Add(-time.Minute)
		compare := func() {
			for _, names := range []string{"*", "a|b|unknown"} {
				for _, path := range []string{
					instant(`{__name__=~".+"}`, at), instant(`sum by (__tenant_id__) (m)`, at) + "&executor=reference",
					"/api/v1/label/__tenant_id__/values", `/api/v1/series?match[]={__tenant_id__="b"}`,
				} {
					for i := 2; i >= 1; i-- {
						f.contains(path, f.same(i, path, "X-Scope-OrgID", names), `"b"`)
					}
				}
			}
		}
		f.write(1, fortySeries("m", at), "X-Scope-OrgID", "b")
		f.write(1, fortySeries("m", at), "X-Scope-OrgID", "early") // Shard 2 never hears of it.
		compare()
		// Shard 2 has not logged the switch, so each tenant's read starts again.
		f.change(func(next *placement.Map) error {
			return next.Switch(placement.Range(0, placement.Slots/2), 2, placement.Unbounded)
		})
		compare()
		for _, name := range []string{"a", "c", "d"} {
			f.write(2, fortySeries("m", at), "X-Scope-OrgID", name)
		}
		compare()

		f.kill(2)
		f.contains("without shard 2", f.get(1, instant("m", at), "X-Scope-OrgID", "*"), "503 ", "shard 2 is unavailable")
		began := time.Now()
		f.contains("partial", f.get(1, instant("m", at)+"&partial=allow", "X-Scope-OrgID", "*"), "200 ", "partial answer: shard 2")
		if waited := time.Since(began); waited > 7*time.Second {
			t.Errorf("six tenants have waited %s of virtual time for one shard", waited)
		}
	})
}

// exportOverGRPC sends 40 series to a node, for the tenant "otel".
func (f *fleet) exportOverGRPC(i int, metric string, deltas bool) *status.Status {
	host := f.network.Host("client", "127.0.0.250")
	conn, err := grpc.NewClient("passthrough:///"+f.nodes[i].address+":4317", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return host.Dial(ctx, address) }))
	f.must(err)
	defer conn.Close()
	request := pmetricotlp.NewExportRequest()
	m := request.Metrics().ResourceMetrics().AppendEmpty().ScopeMetrics().AppendEmpty().Metrics().AppendEmpty()
	m.SetName(metric)
	points := m.SetEmptyGauge().DataPoints()
	if deltas {
		m.SetEmptySum().SetAggregationTemporality(pmetric.AggregationTemporalityDelta)
		points = m.Sum().DataPoints()
	}
	for n := range int64(40) {
		p := points.AppendEmpty()
		p.SetTimestamp(pcommon.NewTimestampFromTime(time.Now()))
		p.SetIntValue(1)
		p.Attributes().PutInt("n", n)
	}
	ctx := metadata.AppendToOutgoingContext(f.t.Context(), "x-scope-orgid", "otel")
	_, err = pmetricotlp.NewGRPCClient(conn).Export(ctx, request, grpc.UseCompressor(gzip.Name))
	return status.Convert(err)
}

// TestOTLPOverGRPCAtEveryNode has followers forward calls, and shard 2 route them or, with deltas, relay them.
func TestOTLPOverGRPCAtEveryNode(t *testing.T) {
	for _, deltas := range []bool{false, true} {
		l := layout{shards: []int{3, 1}, flagsOf: map[int][]string{}}
		for i := 1; i <= 4; i++ {
			l.flagsOf[i] = []string{fmt.Sprintf("--otlp.grpc-listen=127.0.0.%d:4317", i)}
		}
		withFleet(t, l, func(f *fleet) {
			for round := range 2 {
				for i := 1; i <= 4; i++ {
					f.must(f.exportOverGRPC(i, fmt.Sprintf("m_%d_%d", round, i), deltas).Err())
				}
				f.share(false)
			}
			f.wantValue(4, `count({__name__=~"m_.+"})`, 8*40, "X-Scope-OrgID", "otel")
			f.kill(1, 2)
			time.Sleep(5 * time.Second)
			for i := 3; i <= 4; i++ {
				s := f.exportOverGRPC(i, "lost", deltas)
				f.contains("without a majority", fmt.Sprint(s.Code(), s.Details()), "Unavailable", "retry_delay")
			}
		})
	}
}
