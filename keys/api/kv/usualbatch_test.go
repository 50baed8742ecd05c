package kv

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/keys/record"
)

var usualBatches = []string{
	`{"operations":[{"op":"put","key":"a","value":"a value of several wörds","ttl":"30s","if_match":"\"1-2\""}]}`,
	`{"operations":[{"op":"put","key64":"AP8=","value64":"AP8=","if_none_match":"*","content_type":"a/b"}]}`,
	` { "operations" : [ { "op" : "delete" , "key" : "a" , "ttl" : "" } ,` + "\r\n\t" + `{"op":"put","key":"b","value":""} ] } `,
	`{"operations":[{"op":"put","k\u0065y":"\u00e4\u0000\ud7ff","value":"\"\\\/\b\f\n\r\t."}]}`,
	`{"operations":[{"op":"check","key":"a","value64":"","content_type":"a/b"}]}`,
	`{"operations":[{"op":"put","key":"\ud83d\ud83d\ude00\ude00","value":{"a":1,"a":"\ud83d"}}]}`,
	`{"operations":[{"op":"put","key":"a","value":-10.0E+1},{"op":"put","key":"b","value":null}]}`,
	// Python's json.dumps, JSON.stringify and jq wrote these.
	`{"operations": [{"value": {"\u00e4": [-1.5e-07, 1e+21, 0, true], "b": {}}, "ttl": null, "key": "\ud83d\ude00\n", "op": "put"}, {"key": "b", "op": "put", "value": ["\"/", false, null, []]}]}`,
	`{"operations":[{"value":{"ä":[-1.5e-7,1e+21,0,true],"b":{}},"ttl":null,"key":"😀\n","op":"put"},{"key":"b","op":"put","value":["\"/",false,null,[]]}]}`,
	`{
  "operations": [
    {
      "value": {
        "a": [
          1
        ]
      },
      "ttl": null,
      "key": "😀\n",
      "op": "put"
    }
  ]
}`,
}

var unusualBatches = []string{
	`{"operations":[]}`,
	`{"operations":[{"op":"put","key":1,"value":NaN}]}`,
	`{"operations":[{"op":"put","key":"a","value":1,"tll":null}]}`,
	`{"operations":[{"op":"put","key":"a","value":1,"value":null}]}`,
	`{"operations":[{"OP":"put","key":"a","value":"1"}]}`,
	`{"operations":[{"op":"put","key":"a","value":"","value64":""}]}`,
	`{"operations":[{"op":"put","key":"a","decoded":"AP8="}]}`,
	`{"operations":[{"op":"delete","key":"a","k\u0065y":"b"}]}`,
	`{"operations":[{"op":"a"},{"op":"b"},{"op":"c"}]}`,
}

// compareDecoders returns a check that a body gives the operations, error and warnings that encoding/json does.
func compareDecoders() func(*testing.T, []byte) {
	h := New(nil, Options{ValueBytesMax: 64, BatchOperationsMax: 2})
	outcome := func(decode func(*Handler, []byte, target) (*record.Batch, error), body []byte) []any {
		to := target{space: record.NewKeyspace([]byte("ks")), request: new(fasthttp.RequestCtx)}
		body = bytes.Clone(body)
		defer clear(body) // Nothing may refer to it.
		batch, err := decode(h, body, to)
		return []any{batch, fmt.Sprint(err), string(to.request.Response.Header.Peek(strict.WarningHeader))}
	}
	return func(t *testing.T, body []byte) {
		if got, want := outcome((*Handler).decodeBatch, body), outcome((*Handler).decodeAnyBatch, body); !reflect.DeepEqual(got, want) {
			t.Fatalf("%q gives %+v %q, want %+v %q", body, got[0], got[1:], want[0], want[1:])
		}
	}
}

func TestBothDecodersOfBatchesAgree(t *testing.T) {
	compare := compareDecoders()
	for _, body := range slices.Concat(usualBatches, unusualBatches) {
		if _, ok := decodeUsual([]byte(body), 2); ok != slices.Contains(usualBatches, body) {
			t.Errorf("%s counts as usual: %v", body, ok)
		}
		for i := range len(body) {
			compare(t, []byte(body[:i+1]))
			compare(t, []byte(body[:i]+body[i+1:]))
			for _, b := range []byte("\x00\n\x1f \"\\,:{}]=+-.08eu\x7f\xff") {
				compare(t, slices.Insert([]byte(body), i+1, b))
				compare(t, slices.Replace([]byte(body), i, i+1, b))
			}
		}
	}
}

func TestDeepValuesOfBatches(t *testing.T) {
	for _, depth := range []int{rawDepthMax, rawDepthMax + 1, 20_000} {
		body := []byte(`{"operations":[{"op":"put","key":"a","value":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + `}]}`)
		if _, ok := decodeUsual(body, 1); ok != (depth <= rawDepthMax) {
			t.Errorf("a depth of %d counts as usual: %v", depth, ok)
		}
		compareDecoders()(t, body)
	}
}

func FuzzUsualBatch(f *testing.F) {
	for _, body := range slices.Concat(usualBatches, unusualBatches) {
		f.Add([]byte(body))
	}
	f.Fuzz(compareDecoders())
}
