package remotewrite

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// countingWalk is a series.Known that counts recognized series.
type countingWalk struct {
	index.Walk
	repeated *int
}

func (w *countingWalk) Close() { w.Rest() }

func (w *countingWalk) MatchSymbols(refs []uint32, symbols *series.Symbols) uint32 {
	number := w.Walk.MatchSymbols(refs, symbols)
	if number != 0 {
		*w.repeated++
	}
	return number
}

func floatRowsText(b *series.Batch) string {
	var text strings.Builder
	for i, row := range b.Rows {
		text.Write(b.Labels(i))
		for s := row.Samples.Start; s < row.Samples.End; s++ {
			fmt.Fprintln(&text, b.Timestamps[s], b.StartOf(s), math.Float64bits(b.Values[s]))
		}
	}
	fmt.Fprint(&text, b.Metadata, b.Refused)
	return text.String()
}

// variedRequest has series of several shapes.
func variedRequest(random *rand.Rand, from *series.Batch, first, rows int) []byte {
	var b series.Batch
	for i := first; i < first+rows; i++ {
		b.AddEncodedRow(from.Labels(i))
		for s := range 1 + i%10/9 {
			b.AddSample(1700000000000+int64(s), int64(i%3/2), float64(random.IntN(3)))
		}
	}
	b.Metadata = []series.Metadata{{Metric: "container_network_receive_bytes_3_total", Type: "counter", Help: "Bytes"}}
	return AppendV2(nil, &b)
}

// TestRepeatedRequestsDecodeAsNewOnes compares with a decoder that knows no series, over
// changed bytes, two tenants and sweeps that hand references out again.
func TestRepeatedRequestsDecodeAsNewOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table, fleet := index.New(index.Options{}), scrape(t, 200)
	var d Decoder
	epoch, repeated, swept := uint32(1), 0, 0
	for round := range 1200 {
		if round%150 == 149 {
			epoch++
			swept += table.Sweep(epoch, func([]index.Ref) {})
		}
		tenant := series.TenantID(random.IntN(2))
		body := variedRequest(random, fleet, 40*random.IntN(4), 40)
		switch random.IntN(8) {
		case 0, 1:
			body[random.IntN(len(body))] ^= 1 << random.IntN(8)
		case 2:
			body = slices.Concat(body, []byte("\x22\x08__name__"))
		}
		var fast, slow series.Batch
		fast.Recognize(&countingWalk{table.Walk(tenant, epoch), &repeated})
		err, wantErr := d.V2(&fast, body, series.LabelRules{}), DecodeV2(&slow, body, series.LabelRules{})
		if fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("round %d: error %v, want %v", round, err, wantErr)
		}
		if err != nil {
			continue
		}
		refs, _ := table.Resolve(tenant, &fast, epoch, nil)
		wantRefs, _ := table.Resolve(tenant, &slow, epoch, nil)
		if got, want := floatRowsText(&fast), floatRowsText(&slow); got != want || !slices.Equal(refs, wantRefs) {
			t.Fatalf("round %d: series %v, want %v\n%s\nwant\n%s", round, refs, wantRefs, got, want)
		}
	}
	if repeated < 10_000 || swept == 0 {
		t.Errorf("only %d series were repeated and %d swept", repeated, swept)
	}
}
