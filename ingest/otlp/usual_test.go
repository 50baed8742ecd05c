package otlp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"

	"github.com/varve-db/varve/series"
)

// mostly returns one of the usual texts, and rarely one of the odd ones.
func mostly(random *rand.Rand, usual, odd []string) string {
	if random.IntN(12) == 0 {
		return odd[random.IntN(len(odd))]
	}
	return usual[random.IntN(len(usual))]
}

// putVaried adds up to n attributes, of which some collide, are too long, or are not text.
func putVaried(random *rand.Rand, to pcommon.Map, n int) {
	for range random.IntN(n + 1) {
		key := mostly(random, []string{"a.b", "cpu", "k", "mode", "zone"}, []string{
			"a_b", "job", "instance", "__name__", "..name..", "__type__", "otel_scope_version", "A", "0", "", "...", "é", "\xff", "\xc3",
			strings.Repeat("k", 127), strings.Repeat("k", 128),
		})
		switch random.IntN(30) {
		case 0, 1, 2:
			to.PutInt(key, random.Int64()>>random.IntN(64)-5)
		case 3:
			to.PutBool(key, true)
		case 4:
			to.PutEmpty(key)
		default:
			to.PutStr(key, mostly(random, []string{"x", "idle", "größe"}, []string{"", "\xa9", strings.Repeat("v", 127), strings.Repeat("v", 128)}))
		}
	}
}

// variedRequest has gauges and sums, mostly with usual points.
func variedRequest(t testing.TB, random *rand.Rand) []byte {
	all := pmetric.NewMetrics()
	for range 2 {
		resource := all.ResourceMetrics().AppendEmpty()
		putVaried(random, resource.Resource().Attributes(), 2)
		for _, key := range []string{serviceName, serviceInstance}[:random.IntN(3)] {
			resource.Resource().Attributes().PutStr(key, mostly(random, []string{"one", "two"}, []string{"", "\xff"}))
		}
		scope := resource.ScopeMetrics().AppendEmpty()
		scope.Scope().SetName(mostly(random, []string{"scope"}, []string{""}))
		for range 3 {
			fillVaried(random, scope.Metrics().AppendEmpty())
		}
	}
	body, err := pmetricotlp.NewExportRequestFromMetrics(all).MarshalProto()
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func fillVaried(random *rand.Rand, m pmetric.Metric) {
	m.SetName(mostly(random, []string{"m", "http.requests"}, []string{"", "\xff", strings.Repeat("m", 130)}))
	m.SetUnit(mostly(random, []string{""}, []string{"s"}))
	m.SetDescription(mostly(random, []string{"help"}, []string{"", "other"}))
	points := m.SetEmptyGauge().DataPoints()
	if random.IntN(2) == 0 {
		points = m.SetEmptySum().DataPoints()
		m.Sum().SetIsMonotonic(random.IntN(2) == 0)
		m.Sum().SetAggregationTemporality(pmetric.AggregationTemporality(min(2, 1+random.IntN(8))))
	}
	for range 3 {
		p := points.AppendEmpty()
		p.SetStartTimestamp(pcommon.Timestamp(random.IntN(3) * 1e9))
		p.SetTimestamp(pcommon.Timestamp(5e9 + random.IntN(3e6)))
		putVaried(random, p.Attributes(), 3)
		switch random.IntN(12) {
		case 0: // no value
		case 1:
			p.SetFlags(pmetric.DefaultDataPointFlags.WithNoRecordedValue(true))
		case 2:
			p.Exemplars().AppendEmpty().SetIntValue(1)
			fallthrough
		case 3, 4:
			p.SetIntValue(random.Int64() - 1<<62)
		default:
			p.SetDoubleValue(random.Float64())
		}
	}
}

// TestUsualPointsDecodeAsAllOthers compares with a decoder that takes the general path. Equal
// batches store the same, whatever relabelling, tenants and their limits do with them later.
//
//test:unraced
func TestUsualPointsDecodeAsAllOthers(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	for i, o := range []Options{
		{},
		{PromoteAll: true, ScopeLabels: true},
		{Promote: []string{"zone"}, TypeAndUnitLabels: true},
		{Strategy: otlptranslator.NoTranslation, PromoteAll: true},
		{LabelRules: series.LabelRules{LabelsMax: 4, NameBytesMax: 8}},
		{LabelRules: series.LabelRules{BytesMax: 50}},
		{MemoryBytesMax: 2200},
	} {
		fast, general := NewDecoder(o), NewDecoder(o)
		general.scope.frame.off = true
		for round := range 400 {
			body := variedRequest(t, random)
			if round%4 == 0 {
				body[random.IntN(len(body))] ^= 1 << random.IntN(8)
			}
			var got, want series.Batch
			err, wantErr := fast.Decode(&got, body), general.Decode(&want, body)
			if fmt.Sprint(err) != fmt.Sprint(wantErr) {
				t.Fatalf("options %d, round %d: error %v, want %v", i, round, err, wantErr)
			}
			if err == nil && (!same(&got, &want) || !slices.Equal(got.Metadata, want.Metadata) || len(got.Exemplars) != len(want.Exemplars) ||
				fast.Allowance.Used() != general.Allowance.Used() || fast.rejected != general.rejected || !slices.Equal(fast.accepted, general.accepted)) {
				t.Fatalf("options %d, round %d: got\n%q\n%s\nwant\n%q\n%s", i, round, lines(&got), got.Refused.String(), lines(&want), want.Refused.String())
			}
		}
		if len(fast.scope.frame.row) == 0 || len(general.scope.frame.row) > 0 {
			t.Errorf("options %d: both decoders took the same path", i)
		}
	}
}
