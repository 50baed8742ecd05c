package remotewrite

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// nestedLabels has the labels of the series before, and one more. Some names begin alike.
func nestedLabels(number int) [][2]string {
	return [][2]string{
		{"__name__", fmt.Sprint("m", number/6)}, {"job", "node"}, {"kubernetes_name", "a"},
		{"kubernetes_namespace", strings.Repeat("v", 200)}, {"kubernetes_node", "b"}, {"A", "c"},
	}[:1+number%6]
}

// disorderedRequest has the fields of each series and each label in a random order.
func disorderedRequest(random *rand.Rand, numbers []int) (body []byte) {
	message := func(number protowire.Number, fields ...[]byte) []byte {
		random.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(fields...))
	}
	for _, number := range numbers {
		var fields [][]byte
		for s := range 1 + number%5 {
			fields = append(fields, message(2, protowire.AppendVarint([]byte{2 << 3}, 1700000000000+uint64(s))))
		}
		for _, l := range nestedLabels(number) {
			fields = append(fields, message(1, message(1, []byte(l[0])), message(2, []byte(l[1]))))
		}
		body = append(body, message(1, fields...)...)
	}
	return body
}

func disorderedRequestV2(t *testing.T, random *rand.Rand, numbers []int) []byte {
	symbols := writev2.NewSymbolTable()
	var request writev2.Request
	for _, number := range numbers {
		one := writev2.TimeSeries{Samples: []writev2.Sample{{Value: float64(number), Timestamp: 1700000000000}}}
		pairs := nestedLabels(number)
		for _, i := range random.Perm(len(pairs)) {
			one.LabelsRefs = append(one.LabelsRefs, symbols.Symbolize(pairs[i][0]), symbols.Symbolize(pairs[i][1]))
		}
		request.Timeseries = append(request.Timeseries, one)
	}
	request.Symbols = symbols.Symbols()
	body, err := request.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// TestSeriesAreRecognizedInAnyOrderOfFields compares with a decoder that knows no series, also over changed bytes.
func TestSeriesAreRecognizedInAnyOrderOfFields(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	table := index.New(index.Options{})
	var d Decoder
	missed, all := 0, 0
	for round := range 600 {
		numbers := random.Perm(18)
		if round%20 > 4 { // A series is left out, so that the expected one has the first labels of the next.
			slices.Sort(numbers)
			gap := random.IntN(len(numbers))
			numbers = slices.Delete(numbers, gap, gap+1)
		}
		body := disorderedRequest(random, numbers)
		decode := (*Decoder).V1
		if round%3 == 2 {
			body = disorderedRequestV2(t, random, numbers)
			decode = (*Decoder).V2
		}
		damaged := round%2 == 1
		if damaged {
			body[random.IntN(len(body))] ^= 1 << random.IntN(8)
		}
		var got, want series.Batch
		got.Recognize(&walker{table.Walk(0, 1)})
		err := decode(&d, &got, slices.Clip(body), series.LabelRules{})
		if wantErr := decode(new(Decoder), &want, body, series.LabelRules{}); fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("round %d: error %v, want %v", round, err, wantErr)
		}
		if err != nil {
			continue
		}
		table.Resolve(0, &got, 1, nil)
		if floatRowsText(&got) != floatRowsText(&want) {
			t.Fatalf("round %d: got\n%s\nwant\n%s", round, dump(&got), dump(&want))
		}
		if round > 4 && !damaged {
			missed += got.General
			all += want.General
		}
	}
	// The first series of a request is missed if it happens to begin with the sorted labels of another.
	if missed >= all/500 {
		t.Errorf("%d of %d samples took the general path", missed, all)
	}
}

func TestRepeatedMetadataIsLeftOut(t *testing.T) {
	var d Decoder
	for _, c := range []struct{ sent, want string }{ // A letter is a metric, and a digit its help.
		{"a1 b1 c1 d1 e1 f1 a1 b1", "a1 b1 c1 d1 e1 f1"},
		{"b1 a1 b1", "b1 a1"},
		{"a1 a2 a1 a1", "a1 a2 a1"},
	} {
		var request prompb.WriteRequest
		for word := range strings.FieldsSeq(c.sent) {
			request.Metadata = append(request.Metadata, prompb.MetricMetadata{MetricFamilyName: word[:1], Help: word[1:]})
		}
		body, err := request.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		var b series.Batch
		err = d.V1(&b, body, series.LabelRules{})
		var got []string
		for _, m := range b.Metadata {
			got = append(got, m.Metric+m.Help)
		}
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, %v", c.sent, got, err)
		}
	}
}
