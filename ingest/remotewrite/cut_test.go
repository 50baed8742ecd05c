package remotewrite

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/series"
)

var cutRules = series.LabelRules{LabelsMax: 6, NameBytesMax: 10, ValueBytesMax: 150, BytesMax: 200}

// cutAgrees holds the Cutter to the Decoder. It returns whether each accepts all of body.
func cutAgrees(t *testing.T, c *Cutter, version int, body []byte) (cut, decoded bool) {
	t.Helper()
	var whole, joined, one series.Batch
	err := map[int]func(*series.Batch, []byte, series.LabelRules) error{1: DecodeV1, 2: DecodeV2}[version](&whole, body, cutRules)
	decoded = err == nil && whole.Refused.Empty()
	symbols := body[:c.SymbolBytes(body)*(version-1)]
	part := slices.Clone(symbols)
	var fields [][]byte
	var slots []placement.Slot
	layouts := []placement.Layout{{}, {By: []string{"a", "job"}}, {}, {By: []string{"z"}}, {Whole: true}}
	m := &placement.Map{Layouts: placement.Layouts{New: layouts[len(body)%len(layouts)]}}
	c.Begin("a", m.Layout("a"), cutRules, math.MinInt64, math.MaxInt64)
	samples, cut := c.Cut(version, body, func(slot placement.Slot, start, end int) {
		part = append(part, body[start:end]...)
		fields = append(fields, slices.Concat(symbols, body[start:end]))
		slots = append(slots, slot)
	})
	if !cut {
		return false, decoded
	}
	if !decoded || samples != len(whole.Timestamps)+len(whole.Histograms) {
		t.Fatalf("%x: cut into %d samples, but the decoder says %v and %s", body, samples, err, dump(&whole))
	}
	var leader Cutter
	if err := leader.DecodePart(version, &joined, part); err != nil || rowsText(joined) != rowsText(whole) {
		t.Fatalf("%x: the fields give %v and\n%s\nwant\n%s", body, err, dump(&joined), dump(&whole))
	}
	for i, field := range fields {
		one.Reset()
		err := leader.DecodePart(version, &one, field)
		want := placement.Slot(placement.Slots)
		if len(one.Rows) > 0 {
			want = m.Hasher("a").Encoded(one.Labels(0))
		}
		if err != nil || slots[i] != want {
			t.Fatalf("%x: %s has the slot %d, want %d: %v", body, dump(&one), slots[i], want, err)
		}
	}
	return true, true
}

// neighbours returns a request of both versions whose series each differ a little from the one before.
func neighbours(random *rand.Rand) (v1, v2 []byte) {
	names := []string{"A", "__name__", "__type__", "a", "ab", "job", "le", "z", "", "\xff", "rather_long"}
	values := []string{"1", "2", "10", "é", "a value of more than eight bytes", "", string(slices.Repeat([]byte("x"), 140)), "\xc3"}
	pick := func(from []string, harmless int) string {
		if random.IntN(40) > 0 {
			from = from[:harmless]
		}
		return from[random.IntN(len(from))]
	}
	var first prompb.WriteRequest
	var second writev2.Request
	table := writev2.NewSymbolTable()
	set := []prompb.Label{{Name: "__name__", Value: "m"}, {Name: "a", Value: "1"}, {Name: "job", Value: "j"}, {Name: "z", Value: "1"}}
	for i := range 8 {
		set = slices.Clone(set)
		switch at := random.IntN(len(set)); random.IntN(12) {
		case 0:
			set[at].Name = pick(names, 8)
		case 1:
			set = slices.Insert(set, at, prompb.Label{Name: pick(names, 8), Value: pick(values, 6)})
		case 2:
			set = slices.Delete(set, at, min(at+1, max(len(set)-1, at)))
		default:
			set[at].Value = pick(values, 6)
		}
		first.Timeseries = append(first.Timeseries, prompb.TimeSeries{Labels: set, Samples: []prompb.Sample{{Value: 1, Timestamp: int64(i)}}})
		s := writev2.TimeSeries{Samples: []writev2.Sample{{Value: 1, Timestamp: int64(i)}}}
		s.Metadata.HelpRef = table.Symbolize(pick(values, 2))
		for _, l := range set {
			s.LabelsRefs = append(s.LabelsRefs, table.Symbolize(l.Name), table.Symbolize(l.Value))
		}
		second.Timeseries = append(second.Timeseries, s)
	}
	second.Symbols = table.Symbols()
	v1, _ = first.Marshal()
	v2, _ = second.Marshal()
	return v1, v2
}

func TestCutterTakesWhatTheDecoderTakes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var c Cutter
	taken := 0
	for range 1500 {
		v1, v2 := neighbours(random)
		for i, body := range [][]byte{v1, v2} {
			cut, decoded := cutAgrees(t, &c, i+1, body)
			if cut != decoded {
				t.Fatalf("version %d: the decoder takes %x, and the cutter does not", i+1, body)
			}
			if cut {
				taken++
			}
		}
	}
	if taken < 500 || taken > 2500 {
		t.Errorf("%d of 3000 requests were valid", taken)
	}
}

func TestCutterKeepsToTheTimes(t *testing.T) {
	for kind, s := range map[string]prompb.TimeSeries{
		"sample":    {Samples: []prompb.Sample{{Timestamp: 5}}},
		"samples":   {Samples: []prompb.Sample{{Timestamp: 5}, {Timestamp: 5}}},
		"histogram": {Histograms: []prompb.Histogram{prompb.FromIntHistogram(5, intHistogram())}},
		"exemplar":  {Exemplars: []prompb.Exemplar{{Timestamp: 5}}},
	} {
		s.Labels = []prompb.Label{{Name: series.MetricName, Value: "m"}}
		body, _ := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{s}}).Marshal()
		var got []bool
		for _, times := range [][2]int64{{5, 5}, {6, 9}, {0, 4}} {
			var c Cutter
			c.Begin("a", placement.Layout{}, series.LabelRules{}, times[0], times[1])
			_, ok := c.Cut(1, body, func(placement.Slot, int, int) {})
			got = append(got, ok)
		}
		if fmt.Sprint(got) != "[true false false]" {
			t.Errorf("%s within, before and after the times: %v", kind, got)
		}
	}
}

// TestTheCutterDecodesNoRealSeries looks at the batch into which the general path decodes.
func TestTheCutterDecodesNoRealSeries(t *testing.T) {
	for _, recording := range []recorded.Recording{recorded.CollectorRemoteWrite, recorded.Prometheus1, recorded.VMAgent} {
		requests := recorded.Load(t, time.Now(), recording)
		body := requests[len(requests)-1].Body
		var whole series.Batch
		if err := DecodeV1(&whole, body, series.LabelRules{}); err != nil {
			t.Fatal(err)
		}
		var got, want []placement.Slot
		for row := range whole.Rows {
			want = append(want, new(placement.Map).Hasher("a").Encoded(whole.Labels(row)))
		}
		var c Cutter
		c.Begin("a", placement.Layout{}, series.LabelRules{}, math.MinInt64, math.MaxInt64)
		c.Cut(1, body, func(slot placement.Slot, _, _ int) { got = append(got, slot) })
		if decoded := cap(c.scratch.Rows) > 0; decoded || !slices.Equal(got, want) {
			t.Errorf("%s: decoded a series: %v; the slots agree: %v", recording, decoded, slices.Equal(got, want))
		}
	}
}

func FuzzCut(f *testing.F) {
	random := rand.New(rand.NewPCG(3, 4))
	for range 8 {
		v1, v2 := neighbours(random)
		f.Add(v1)
		f.Add(v2)
	}
	f.Add(disorderedRequest(random, []int{0, 1, 7}))
	v1, _ := requestV1().Marshal()
	v2, _ := requestV2().Marshal()
	f.Add(v1)
	f.Add(v2)
	f.Fuzz(func(t *testing.T, body []byte) {
		var c Cutter
		cutAgrees(t, &c, 1, body)
		cutAgrees(t, &c, 2, body)
	})
}
