package across

import (
	"context"
	"errors"
	"slices"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
)

// Tenant is one of those that a request reads.
type Tenant struct {
	Name string
	// Source needs Queryable, which has to be a query.Columnar whose views are exec.Windowed, Exemplars and Metadata.
	Source api.Source
	// Session is that of Source. Only NewSession uses it.
	Session api.Session
}

// tenants implements query.Columnar and storage.ExemplarQueryable. The names differ.
type tenants []Tenant

// Source returns the samples, exemplars and metadata of some tenants. Its queries are listed for nobody,
// since their text may show one tenant's labels to the readers of another.
func Source(list []Tenant, nobody series.TenantID) api.Source {
	all := tenants(list)
	return api.Source{Tenant: nobody, Unknown: true, Queryable: all, Exemplars: all, Metadata: all.metadata}
}

// metadata lists each description once. The caller applies the limits to the union.
func (all tenants) metadata(metric string, limit, limitPerMetric int) map[string][]series.Metadata {
	found := map[string][]series.Metadata{}
	for _, t := range all {
		for name, list := range t.Source.Metadata(metric, limit, limitPerMetric) {
			for _, m := range list {
				if !slices.Contains(found[name], m) {
					found[name] = append(found[name], m)
				}
			}
		}
	}
	return found
}

// ExemplarQuerier implements storage.ExemplarQueryable.
func (all tenants) ExemplarQuerier(ctx context.Context) (storage.ExemplarQuerier, error) {
	return exemplarQuerier{ctx, all}, nil
}

type exemplarQuerier struct {
	ctx context.Context
	all tenants
}

// Select implements storage.ExemplarQuerier.
func (q exemplarQuerier) Select(start, end int64, selectors ...[]*labels.Matcher) (found []exemplar.QueryResult, _ error) {
	var l labeler
	for _, t := range q.all {
		var own [][]*labels.Matcher
		for _, ms := range selectors {
			if chooses(ms, t.Name) {
				own = append(own, storedSelector(ms))
			}
		}
		if len(own) == 0 {
			continue
		}
		from, err := t.Source.Exemplars.ExemplarQuerier(q.ctx)
		if err != nil {
			return nil, err
		}
		list, err := from.Select(start, end, own...)
		if err != nil {
			return nil, err
		}
		for _, r := range list {
			r.SeriesLabels = l.label(t.Name, r.SeriesLabels)
			found = append(found, r)
		}
	}
	slices.SortFunc(found, func(a, b exemplar.QueryResult) int { return labels.Compare(a.SeriesLabels, b.SeriesLabels) })
	return found, l.charge(q.ctx)
}

// session implements api.Session.
type session struct {
	all    tenants
	nobody series.TenantID
}

// NewSession is Source for tenants that lie on several nodes. It takes over their sessions.
func NewSession(list []Tenant, nobody series.TenantID) api.Session { return session{list, nobody} }

// Source implements api.Session.
func (s session) Source() api.Source { return Source(s.all, s.nobody) }

// Settle implements api.Session.
func (s session) Settle() (lacks annotations.Annotations, _ error) {
	for _, t := range s.all {
		own, err := t.Session.Settle()
		if err != nil {
			return nil, err
		}
		lacks.Merge(own)
	}
	return lacks, nil
}

// Gaps implements api.Session.
func (s session) Gaps() (all []gap.Gap) {
	for _, t := range s.all {
		all = append(all, t.Session.Gaps()...)
	}
	return all
}

// Retry implements api.Session. The request starts again if one tenant's read does, and the other
// tenants keep their views. Each session bounds its own restarts.
func (s session) Retry(err error) error {
	again := false
	final := err
	for _, t := range s.all {
		switch own := t.Session.Retry(err); {
		case own == nil:
			again = true
		case !errors.Is(err, own):
			final = own
		}
	}
	if again {
		return nil
	}
	return final
}

// Close implements api.Session.
func (s session) Close() {
	for _, t := range s.all {
		t.Session.Close()
	}
}
