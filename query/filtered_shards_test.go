package query_test

import (
	"math/rand/v2"
	"testing"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/spread"
	"github.com/varve-db/varve/series/restrict"
)

// TestDifferentialThroughFilters filters one node, shards at rest and shards during a move.
func TestDifferentialThroughFilters(t *testing.T) {
	query.CompareWithAllowedSeries(t, func(t *testing.T, seed uint64, w query.World, filter *restrict.Filter) (_ query.Ask, split bool) {
		var c *cluster
		switch seed % 3 {
		case 0:
			c = evenCluster(t, w, 3)
		case 1:
			from := query.Filtered(w.Load(t, allSamples), filter)
			return func(e *query.Engine, r query.Request) (*query.Result, error) { return e.Run(t.Context(), from, r) }, false
		default:
			split = true
			c = movingCluster(t, w, 2, rand.New(rand.NewPCG(seed, 3)))
		}
		pushed := false
		t.Cleanup(func() {
			if !pushed {
				t.Error("no shard has evaluated a part of a query")
			}
		})
		return func(e *query.Engine, r query.Request) (*query.Result, error) {
			source := c.nodes[0].Source(t.Context(), spread.Request{Tenant: tenant})
			defer source.Close()
			result, err := e.Run(t.Context(), query.Filtered(source, filter), r)
			pushed = pushed || err == nil && len(result.Shards) > 0
			return result, err
		}, split
	})
}
