package read

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
)

// SelectWindows returns windows of the series that satisfy ms, each with all its
// samples as far as they lie in the querier's range. The budget in ctx is charged
// for what is read later.
func (q *Querier) SelectWindows(ctx context.Context, r WindowRange, ms ...*labels.Matcher) (*WindowSet, error) {
	s := &WindowSet{}
	stored, late, rest := q.windowParts(&r)
	if len(stored) > 0 {
		source, err := q.selectStored(ctx, q.windowMonths(stored, &r), ms)
		if err != nil {
			return nil, err
		}
		source.want(r)
		s.sources = append(s.sources, source)
	}
	for _, part := range late {
		source, err := q.selectLate(ctx, part, r, ms)
		if err != nil {
			return nil, err
		}
		s.sources = append(s.sources, source)
	}
	for _, part := range rest {
		set, err := q.SelectColumns(ctx, part.min, part.max, ms...)
		if err != nil {
			return nil, err
		}
		s.sources = append(s.sources, rawWindows{set, r.Width.Milliseconds()})
	}
	s.unite()
	return s, nil
}
