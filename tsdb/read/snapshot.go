package read

import (
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/view"
)

// Snapshot keeps one view for several queriers: what is rewritten or dropped later stays readable.
// It implements Opener, and must be closed after its queriers.
type Snapshot struct {
	storage *Storage
	view    *view.View
	marked  []view.Partition
}

// Snapshot takes the present view.
func (s *Storage) Snapshot() (*Snapshot, error) {
	marked := s.Damages.Marked()
	v, err := s.Views.Acquire()
	if err != nil {
		return nil, err
	}
	return &Snapshot{storage: s, view: v, marked: append(marked, s.Damages.Marked()...)}, nil
}

// Querier implements Opener.
func (s *Snapshot) Querier(tenant series.TenantID, mint, maxt int64) (*Querier, error) {
	q := s.storage.querierOf(s.view, tenant, mint, maxt)
	q.warnOfMarks(s.marked)
	q.closed = true // The snapshot releases the view.
	return q, nil
}

// Close gives back the view.
func (s *Snapshot) Close() { s.storage.Views.Release(s.view) }
