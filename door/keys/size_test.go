package keys

import (
	"fmt"
	"testing"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/model/record"
)

func TestTheSizeOfALargeKeyspaceIsEstimated(t *testing.T) {
	h := New(memkv.New(memkv.Options{}), Options{})
	space := record.NewKeyspace([]byte("s"))
	const keys = 1000
	b := record.NewBatch(keys)
	for i := range keys {
		o := record.Operation{Action: record.Put, Space: space, Key: fmt.Appendf(nil, "%04d", i), Value: []byte("123456")}
		if err := b.Add(o); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := h.records.WriteBatch(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	for shares, accuracy := range map[int]string{1: exact, sizeRowsMax / 100: estimated} {
		size, err := h.measure(space, nil, shares)
		if err != nil || size.Accuracy != accuracy || size.Keys/50 != keys/50 || size.Bytes/500 != 10*keys/500 {
			t.Errorf("%+v, %v; want %s", size, err, accuracy)
		}
	}
}
