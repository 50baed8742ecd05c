package otlp

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/series"
)

func bytesField(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

func fixedField(tag byte, bits uint64) []byte {
	return binary.LittleEndian.AppendUint64([]byte{tag}, bits)
}

func attributeField(value string) []byte {
	return bytesField(7, bytesField(1, []byte("k")), bytesField(2, bytesField(1, []byte(value))))
}

func TestPlainNumbersHaveTheirFieldsInAnyOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	attribute := attributeField("a112345678") // Its last nine bytes look like a value.
	fields := [][]byte{fixedField(startTag, 1), fixedField(timeTag, 2), fixedField(asIntTag, 3), attribute}
	for range 200 {
		random.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
		p, rest, hasValue := readPlainNumber(slices.Concat(fields...))
		if p != (plainNumber{start: 1, at: 2, value: 3}) || !slices.Equal(rest, attribute) || !hasValue {
			t.Fatalf("%q gives %+v, %q and %v", fields, p, rest, hasValue)
		}
	}
}

// Fields are missing or repeated, and some attributes end with bytes that look like a time or a value.
func TestKnownNumbersDecodeAsTheGeneralPath(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	fields := [][]byte{
		fixedField(startTag, 1e9), fixedField(startTag, 2e9), fixedField(timeTag, 5e9), fixedField(timeTag, 6e9),
		fixedField(asIntTag, 3), fixedField(asIntTag, 1<<60+1), fixedField(asDoubleTag, math.Float64bits(0.5)),
		attributeField("a"), attributeField("a112345678"), attributeField("a!12345678"), attributeField("a\x1112345678"),
		{8<<3 | wireVarint, 1},
	}
	fast, general, stored := NewDecoder(Options{}), NewDecoder(Options{}), newSeriesStore()
	general.generalOnly = true
	numbered := 0
	for range 5000 {
		var point []byte
		for range 1 + random.IntN(5) {
			point = append(point, fields[random.IntN(len(fields))]...)
		}
		counter := bytesField(dataSum, bytesField(1, point), []byte{2<<3 | wireVarint, temporalityCumulative, 3<<3 | wireVarint, 1})
		body := bytesField(1, bytesField(2, bytesField(2, bytesField(1, []byte("m")), counter)))
		b := stored.batch(0)
		got, want := decodeAndDescribe(fast, b, body, nil), decodeAndDescribe(general, new(series.Batch), body, nil)
		stored.add(0, b)
		if got.text != want.text {
			t.Fatalf("point %q: got\n%s\nwant\n%s", point, got.text, want.text)
		}
		numbered += got.numbered
	}
	if numbered < 1000 {
		t.Errorf("only %d points were recognized", numbered)
	}
}
