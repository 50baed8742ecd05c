package query_test

import (
	"errors"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/across"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/spread"
)

func bothTenants(a, b storage.Queryable) query.Columnar {
	list := []across.Tenant{{Name: "b", Source: api.Source{Queryable: b}}, {Name: "a", Source: api.Source{Queryable: a}}}
	return across.Source(list, 0).Queryable.(query.Columnar)
}

func allSamples(labels.Labels, int64) (kept, stale bool) { return true, false }

// TestDifferentialAcrossTenants compares the answers of a|b, on one node and on two shards, with those of one tenant.
func TestDifferentialAcrossTenants(t *testing.T) {
	query.CompareWithOneTenant(t, func(t *testing.T, seed uint64, a, b query.World) query.Ask {
		if seed%2 == 1 {
			both := bothTenants(a.Load(t, allSamples), b.Load(t, allSamples))
			return func(e *query.Engine, r query.Request) (*query.Result, error) { return e.Run(t.Context(), both, r) }
		}
		ofA, ofB := evenCluster(t, a, 2), evenCluster(t, b, 2)
		return func(e *query.Engine, r query.Request) (*query.Result, error) {
			first := ofA.nodes[0].Source(t.Context(), spread.Request{Tenant: tenant})
			defer first.Close()
			second := ofB.nodes[1].Source(t.Context(), spread.Request{Tenant: tenant})
			defer second.Close()
			return e.Run(t.Context(), bothTenants(first, second), r)
		}
	})
}

func TestWindowsAcrossTenants(t *testing.T) {
	query.CompareWindowsOfTenants(t, func(a, b query.Columnar) query.Columnar { return bothTenants(a, b) })
}

func TestTenantsShareOneBudget(t *testing.T) {
	w, r := query.Counters(10, 20)
	one := w.Load(t, allSamples)
	for _, r.Reference = range []bool{false, true} {
		for text, refused := range map[string]bool{`c_total`: true, `c_total{__tenant_id__="a"}`: false} {
			r.Query = text
			result, err := query.New(query.Options{SeriesMax: 15}).Run(t.Context(), bothTenants(one, one), r)
			if errors.As(err, new(*query.LimitError)) != refused || !refused && err != nil {
				t.Errorf("%s, reference %t: %v", r.Query, r.Reference, err)
			}
			if err == nil {
				result.Close()
			}
		}
	}
}
