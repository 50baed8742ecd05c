package otlp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/otlptranslator"
	"github.com/prometheus/prometheus/model/labels"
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
			"a_b", "job", "instance", "__name__", "..name..", "__type__", "otel_scope_version", "le", "quantile", "A", "0", "", "...", "é", "\xff", "\xc3",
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

// variedRequest has gauges, sums, histograms and summaries, mostly with usual points.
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
	switch random.IntN(6) {
	case 0:
		m.SetEmptyHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
		p := m.Histogram().DataPoints().AppendEmpty()
		p.ExplicitBounds().FromRaw([]float64{float64(random.IntN(2)), 1e200})
		p.BucketCounts().FromRaw([]uint64{1, 2, 3}[:1+random.IntN(3)])
		if random.IntN(2) == 0 {
			p.SetSum(1)
		}
		p.SetCount(6)
		putVaried(random, p.Exemplars().AppendEmpty().FilteredAttributes(), 2)
		putVaried(random, p.Attributes(), 3)
		return
	case 1:
		p := m.SetEmptySummary().DataPoints().AppendEmpty()
		p.QuantileValues().AppendEmpty().SetQuantile(0.5 * float64(random.IntN(2)))
		putVaried(random, p.Attributes(), 3)
		return
	}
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

// TestFastPathsDecodeAsTheGeneralOne compares with a decoder that takes none of them. Equal
// batches store the same, whatever relabelling, tenants and their limits do with them later.
//
//test:unraced
func TestFastPathsDecodeAsTheGeneralOne(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	forced := [][]labels.Label{nil, {{Name: "zone", Value: "z"}}, {{Name: "job", Value: ""}, {Name: "le", Value: "1"}}}
	for i, o := range []Options{
		{},
		{SeparateResources: true},
		{PromoteAll: true, ScopeLabels: true},
		{Promote: []string{"zone"}, TypeAndUnitLabels: true, CustomBuckets: true},
		{Strategy: otlptranslator.NoTranslation, PromoteAll: true},
		{LabelRules: series.LabelRules{LabelsMax: 4, NameBytesMax: 8}},
		{LabelRules: series.LabelRules{BytesMax: 50}},
		{LabelRules: series.LabelRules{ValueBytesMax: 127}},
	} {
		fast, general := NewDecoder(o), NewDecoder(o)
		general.generalOnly = true
		spared, numbered := 0, 0
		stored := newSeriesStore()
		for round := range 200 {
			body := variedRequest(t, random)
			if round%2 == 1 {
				body = keysFirst(t, body)
			}
			if round%3 == 0 {
				body[random.IntN(len(body))] ^= 1 << random.IntN(8)
			}
			for range 5 {
				set := forced[max(0, random.IntN(6)-3)]
				tenant := series.TenantID(random.IntN(8) / 7)
				b := stored.batch(tenant)
				got, want := decodeAndDescribe(fast, b, body, set), decodeAndDescribe(general, new(series.Batch), body, set)
				stored.add(tenant, b)
				if got.text != want.text {
					t.Fatalf("options %d, round %d: got\n%s\nwant\n%s", i, round, got.text, want.text)
				}
				spared += want.general - got.general
				numbered += got.numbered
			}
			if round%40 == 0 {
				stored.sweep()
			}
		}
		if spared == 0 || numbered == 0 {
			t.Errorf("options %d: both decoders took the same path", i)
		}
	}
}

// keysFirst returns a request with each key before its value, as SDKs write it. The Collector's library does the opposite.
func keysFirst(t *testing.T, body []byte) []byte {
	request := pmetricotlp.NewExportRequest()
	if err := request.UnmarshalProto(body); err != nil {
		t.Fatal(err)
	}
	text, err := request.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	d := NewDecoder(Options{})
	if err := d.DecodeJSON(new(series.Batch), text); err != nil {
		t.Fatal(err)
	}
	return d.json.out
}

// decoded is all that a caller learns from a request, and by which paths.
type decoded struct {
	text              string
	general, numbered int
}

func decodeAndDescribe(d *Decoder, b *series.Batch, body []byte, forced []labels.Label) decoded {
	var replaced []uint64
	d.Force(forced, func(_ *series.Batch, row int, hash uint64) { replaced = append(replaced, uint64(row), hash) })
	body = slices.Clone(body)
	defer clear(body) // The decoder may keep nothing of it.
	if err := d.Decode(b, body); err != nil {
		return decoded{text: err.Error()}
	}
	numbered := numberedRows(b)
	var rows []string
	for i := range b.Rows {
		rows = append(rows, string(b.Labels(i)))
	}
	text := fmt.Sprintf("%q\n%q\n%v\n%s\n%v", rows, lines(b), b.Metadata, b.Refused.String(),
		[]any{len(b.Exemplars), len(b.Histograms), len(d.deltas.rows), d.rejected, d.accepted, replaced, d.Warning()})
	return decoded{text, b.General, numbered}
}
