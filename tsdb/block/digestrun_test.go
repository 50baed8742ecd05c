package block

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/varve-db/varve/chunks"
)

// TestDigestOfRuns digests the same floats again with starts of 0, which takes them one by one.
func TestDigestOfRuns(t *testing.T) {
	var quick, plain digester
	r := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		var c chunks.Columns
		at := int64(-3 * digestWidth)
		for range r.IntN(200) {
			at += (1 + r.Int64N(1<<r.IntN(6))) * digestWidth / 20
			c.Times, c.Values = append(c.Times, at), append(c.Values, r.Float64())
		}
		quick.add(encoded("__name__", "m"), &c)
		c.Starts = make([]int64, len(c.Times))
		plain.add(encoded("__name__", "m"), &c)
	}
	if got, want := quick.list(), plain.list(); !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
