package spread

import (
	"errors"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/exec"
)

// A read asks only the shards that have slots of its series, by the tenant's layout. A query names all its
// selectors before it opens a view: the result cache needs a report of each such shard, and cached steps
// select nothing. A lookup has no cache, so each of its questions names its own slots.

var _ query.Pruned = (*Source)(nil)

// errUnnamed is a defect of the reader. The cache would miss the changes of a shard.
var errUnnamed = errors.New("the query reads series that none of its selectors has named")

// ColumnsOf implements query.Pruned.
func (s *Source) ColumnsOf(mint, maxt int64, selectors [][]*labels.Matcher) (exec.Querier, error) {
	q := s.views.querier(nil, times{mint, maxt})
	q.needed = s.views.selected(nil, selectors...)
	_, err := q.extentOfAll()
	return q, err
}

// selected returns the slots whose shards a read has to ask; nil means all. An evaluator is given its slots.
func (v *Views) selected(given *placement.Set, selectors ...[]*labels.Matcher) *placement.Set {
	if v.fixed {
		return given
	}
	return v.Map.Selected(v.Tenant, selectors...)
}

// neededBy returns the slots whose shards have to answer a question.
func (q *Querier) neededBy(asked question) (*placement.Set, error) {
	slots := q.views.selected(q.slots, asked.named...)
	if q.needed != nil && (slots == nil || !slots.Without(*q.needed).Empty()) {
		return nil, errUnnamed
	}
	return slots, nil
}
