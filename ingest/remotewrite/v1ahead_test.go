package remotewrite

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// passingWalk is a series.Known that counts the series found by lookahead.
type passingWalk struct {
	index.Walk
	passed *int
}

func (w *passingWalk) Close() { w.Rest() }

func (w *passingWalk) Pass(number uint32, learn bool) {
	*w.passed++
	w.Walk.Pass(number, learn)
}

// lengthsRequest has the given series, whose names and values have lengths on both sides of
// each bound. Some have two samples, and some the labels of another with one more.
func lengthsRequest(t *testing.T, numbers []int) []byte {
	var b series.Batch
	for _, i := range numbers {
		b.BeginLabels()
		b.AddLabel([]byte("__name__"), fmt.Append(nil, "m", i/2))
		if i%2 == 1 {
			b.AddLabel([]byte(strings.Repeat("n", 14+i/2%4)), []byte(strings.Repeat("v", []int{1, 15, 16, 47, 48, 49, 108, 127, 128}[i/2%9])))
		}
		if reason, detail := b.BeginRow(series.LabelRules{}); reason != "" {
			t.Fatal(detail)
		}
		for s := range 1 + i%7/6 {
			b.AddSample(1700000000000+int64(s), 0, float64(i))
		}
	}
	return slices.Grow(AppendV1(nil, &b), labelWindow)
}

// TestShuffledRequestsDecodeAsNewOnes compares with a decoder that knows no series, over changed
// bytes, two tenants and sweeps that hand references out again.
func TestShuffledRequestsDecodeAsNewOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table := index.New(index.Options{})
	var d Decoder
	passed, rows := 0, 0
	for round := range 200 {
		tenant, epoch := series.TenantID(round%2), uint32(1+round/40)
		numbers := random.Perm(200)[:150]
		for i := range numbers {
			numbers[i] += 150 * int(epoch)
		}
		body := lengthsRequest(t, numbers)
		if round%3 == 0 {
			body[random.IntN(len(body))] ^= 1 << random.IntN(8)
		}
		var got, want series.Batch
		got.Recognize(&passingWalk{table.Walk(tenant, epoch), &passed})
		err, wantErr := d.V1(&got, body, series.LabelRules{}), DecodeV1(&want, body, series.LabelRules{})
		if fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("round %d: error %v, want %v", round, err, wantErr)
		}
		if err != nil {
			continue
		}
		refs, _ := table.Resolve(tenant, &got, epoch, nil)
		table.Sweep(epoch, func([]index.Ref) {})
		for i, ref := range refs {
			if table.Find(tenant, want.Labels(i)) != ref {
				t.Fatalf("round %d: %s is not the series of its tenant, or was swept", round, want.Labels(i))
			}
		}
		if floatRowsText(&got) != floatRowsText(&want) {
			t.Fatalf("round %d: got\n%s\nwant\n%s", round, dump(&got), dump(&want))
		}
		rows += len(refs)
	}
	if passed < rows/2 {
		t.Errorf("%d of %d series were found ahead", passed, rows)
	}
}

// TestAnOrderIsLearntAhead has a sender settle on a new order: then only its first series is
// looked up.
func TestAnOrderIsLearntAhead(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table := index.New(index.Options{})
	var d Decoder
	send := func(body []byte) (passed int) {
		var b series.Batch
		b.Recognize(&passingWalk{table.Walk(0, 1), &passed})
		if err := d.V1(&b, body, series.LabelRules{}); err != nil {
			t.Fatal(err)
		}
		table.Resolve(0, &b, 1, nil)
		return passed
	}
	send(lengthsRequest(t, random.Perm(12)))
	settled := lengthsRequest(t, random.Perm(12))
	if first, second := send(settled), send(settled); first < 6 || second != 1 {
		t.Errorf("%d series were looked up, and then %d", first, second)
	}
}

// TestLoggedSeriesAreHeldToTheRules sends series that a log has named, from a time with other
// limits.
func TestLoggedSeriesAreHeldToTheRules(t *testing.T) {
	table, body := index.New(index.Options{}), lengthsRequest(t, []int{1, 3, 5})
	var logged, b series.Batch
	if err := DecodeV1(&logged, body, series.LabelRules{}); err != nil {
		t.Fatal(err)
	}
	table.Restore(0, &logged, 1, nil)
	b.Recognize(&passingWalk{table.Walk(0, 1), new(int)})
	if err := DecodeV1(&b, body, series.LabelRules{LabelsMax: 1}); err != nil || len(b.Rows) > 0 {
		t.Errorf("%d rows, error %v", len(b.Rows), err)
	}
}

// TestLongLabelsTakeTheFastPaths sends values of 127 and 128 bytes in a new order, and then again.
func TestLongLabelsTakeTheFastPaths(t *testing.T) {
	table := index.New(index.Options{})
	send := func(numbers ...int) (passed int) {
		var b series.Batch
		b.Recognize(&passingWalk{table.Walk(0, 1), &passed})
		if err := DecodeV1(&b, lengthsRequest(t, numbers), series.LabelRules{}); err != nil {
			t.Fatal(err)
		}
		table.Resolve(0, &b, 1, nil)
		return passed
	}
	send(15, 17, 33, 35, 0)
	if first, second := send(35, 33, 17, 15), send(35, 33, 17, 15); first != 4 || second != 1 {
		t.Errorf("%d series were found ahead, and then %d; want 4 and 1", first, second)
	}
}
