package otlp

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/varve-db/varve/series"
)

// FuzzDecode decodes any bytes as protobuf and as JSON: neither panics, takes
// more memory than the length allows, or decodes the same differently later, or
// differently on the fast paths.
func FuzzDecode(f *testing.F) {
	for _, kind := range []string{
		`"gauge":{"dataPoints":[{"timeUnixNano":"5000000","asInt":"3","flags":1}]}`,
		`"sum":{"isMonotonic":true,"aggregationTemporality":2,"dataPoints":[{"startTimeUnixNano":1000000,"asDouble":1.5,"exemplars":[{"asInt":1,"traceId":"0102030405060708090a0b0c0d0e0f10","filteredAttributes":[{"key":"a","value":{"boolValue":true}}]}]}]}`,
		`"histogram":{"aggregationTemporality":2,"dataPoints":[{"count":3,"sum":1,"bucketCounts":[1,2],"explicitBounds":[5]}]}`,
		`"exponentialHistogram":{"aggregationTemporality":2,"dataPoints":[{"count":3,"scale":9,"positive":{"offset":-1,"bucketCounts":[1,2]},"zeroThreshold":0.1}]}`,
		`"summary":{"dataPoints":[{"count":3,"sum":1,"quantileValues":[{"quantile":0.5,"value":2}]}]}`,
	} {
		inJSON := request(`{"name":"a.b","unit":"s","description":"h",` + kind + `}`)
		f.Add(inJSON)
		f.Add(protobufOf(f, inJSON))
	}
	f.Add(request(`{"name":"a","gauge":{"dataPoints":[{"asDouble":"Infinity","attributes":[{"key":"a","value":{"kvlistValue":{"values":[{"key":"k"}]}}}]}]}}`))
	f.Add(variedRequest(f, rand.New(rand.NewPCG(1, 2))))
	f.Add([]byte("\x0a\x04\x12\x02\x12\x00"))
	decoders := []*Decoder{
		NewDecoder(Options{PromoteAll: true, ScopeLabels: true, TypeAndUnitLabels: true, CustomBuckets: true}),
		NewDecoder(Options{SeparateResources: true}),
	}
	stored := newSeriesStore()
	f.Fuzz(func(t *testing.T, body []byte) {
		kept := decoders[len(body)%len(decoders)]
		for _, decode := range []func(*Decoder, *series.Batch) error{
			func(d *Decoder, b *series.Batch) error { return d.Decode(b, body) },
			func(d *Decoder, b *series.Batch) error { return d.DecodeJSON(b, body) },
		} {
			var fresh series.Batch
			general := NewDecoder(kept.options)
			general.generalOnly = true
			freshErr := decode(general, &fresh)
			if stored.table.Len() > 1<<16 {
				stored.sweep()
			}
			for range 2 { // The passes create the series and fill the caches.
				b := stored.batch(0)
				_ = decode(kept, b) // The third pass has the same error.
				stored.add(0, b)
			}
			again := stored.batch(0)
			err := decode(kept, again)
			if (err == nil) != (freshErr == nil) || err == nil && !same(&fresh, again) {
				t.Fatalf("a decoder that was used before: %v and %v, %d rows and %d", freshErr, err, len(fresh.Rows), len(again.Rows))
			}
			for i := range fresh.Rows {
				if err := fresh.Labels(i).Check(); err != nil {
					t.Fatal(err)
				}
			}
			for _, h := range fresh.Histograms {
				if h.Int == nil {
					t.Fatal("an empty histogram")
				}
			}
		}
	})
}

// same reports whether two batches hold the same, floats by their bits.
func same(x, y *series.Batch) bool {
	if len(x.Rows) != len(y.Rows) || len(x.Metadata) != len(y.Metadata) || x.Refused.String() != y.Refused.String() || len(x.Histograms) != len(y.Histograms) {
		return false
	}
	for i := range x.Rows {
		if !bytes.Equal(x.Labels(i), y.Labels(i)) {
			return false
		}
	}
	return slices.Equal(lines(x), lines(y))
}

// FuzzFields compares the short steps of a walk with those of the library.
func FuzzFields(f *testing.F) {
	f.Add(variedRequest(f, rand.New(rand.NewPCG(1, 2))))
	f.Add([]byte("\x08\x01\x10\x81\x01\x1912345678\x22\x81\x00a\x82\x01\x01b\x2d1234\x00\x00\x0a\x00"))
	f.Fuzz(func(t *testing.T, m []byte) {
		for own := (fields{rest: m}); len(own.rest) > 0 && own.err == nil; {
			library := own
			own.step()
			library.stepAny()
			if got, want := fmt.Sprint(own.err), fmt.Sprint(library.err); got != want || own.err == nil && !reflect.DeepEqual(own, library) {
				t.Fatalf("got %+v, want %+v", own, library)
			}
		}
	})
}
