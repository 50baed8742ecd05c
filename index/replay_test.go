package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func TestReplayFindsWhatRestoreFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	fast, slow := New(Options{}), New(Options{})
	for epoch := uint32(1); epoch < 12; epoch++ {
		var sets []series.Labels
		var batch series.Batch
		for range 1500 {
			pairs := map[string]string{"__name__": "m"}
			for range random.IntN(4) + 90*(random.IntN(100)/99) {
				pairs[fmt.Sprint("l", random.IntN(300))] = fmt.Sprint(random.IntN(12))
			}
			sets = append(sets, series.AppendLabels(nil, labels.FromMap(pairs)))
			batch.AddEncodedRow(sets[len(sets)-1])
		}
		tenant := series.TenantID(epoch % 2)
		refs := fast.Replay(tenant, sets, epoch, nil)
		if !slices.Equal(refs, slow.Restore(tenant, &batch, epoch, nil)) {
			t.Fatalf("epoch %d: the references differ", epoch)
		}
		for i, ref := range refs {
			if got := fast.AppendLabels(nil, ref); !slices.Equal(got, sets[i]) {
				t.Fatalf("labels %s, want %s", got, sets[i])
			}
		}
		if got, want := fast.Sweep(epoch-1, func([]Ref) {}), slow.Sweep(epoch-1, func([]Ref) {}); got != want {
			t.Fatalf("%d series swept, want %d", got, want)
		}
	}
}

func TestRequestCacheIsBounded(t *testing.T) {
	var c requestCache
	r := &request{packed: make([]byte, 100_000)}
	for hash := range uint64(3 * requestsMax) {
		c.get(hash)
		c.put(hash, r)
		if len(c.byHash) > requestsMax || c.bytes > requestsBytesMax || c.bytes == 0 {
			t.Fatalf("%d requests of %d bytes", len(c.byHash), c.bytes)
		}
	}
}
