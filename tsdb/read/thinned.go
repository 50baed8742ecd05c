package read

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/view"
)

// Thinned are a tenant's days that have windows of samples which are gone. One goroutine uses
// it, and it must be closed.
type Thinned struct {
	storage *Storage
	view    *view.View
	tenant  series.TenantID
	days    map[int64][]*comparison // by start; nil until Closed has asked
	builder labels.ScratchBuilder
}

// Thinned returns the thinned days of a tenant.
func (s *Storage) Thinned(tenant series.TenantID) (*Thinned, error) {
	v, err := s.Views.Acquire()
	if err != nil {
		return nil, err
	}
	t := &Thinned{storage: s, view: v, tenant: tenant}
	for _, g := range view.OfTenant(tenant, v.Derived) {
		if !g.Derivation().Partial {
			continue
		}
		if t.days == nil {
			t.days = map[int64][]*comparison{}
		}
		t.days[g.ID.Start] = nil
	}
	return t, nil
}

// Has reports whether the day that begins at start is thinned.
func (t *Thinned) Has(start int64) bool {
	_, has := t.days[start]
	return has
}

// Closed returns the windows of a series, in a thinned day, whose samples are gone.
func (t *Thinned) Closed(start int64, encoded series.Labels) (closed ClosedWindows, err error) {
	if t.days[start] == nil {
		d := t.view.Day(view.Partition{Tenant: t.tenant, Start: start}, start+t.storage.Width)
		for _, g := range d.Windows {
			if g.Derivation().Partial && g.ID.WindowWidth() > 0 {
				t.days[start] = append(t.days[start], newComparison(t.storage, d, g))
			}
		}
	}
	if reason, _ := encoded.Fault(); reason != "" {
		return nil, nil // the series is refused for that
	}
	ls, err := encoded.Decode(&t.builder)
	if err != nil {
		return nil, err
	}
	for _, c := range t.days[start] {
		more, err := c.closed(ls)
		if err != nil {
			return nil, err
		}
		closed = append(closed, more...)
	}
	return closed, nil
}

// Close gives back the view.
func (t *Thinned) Close() { t.storage.Views.Release(t.view) }

// ClosedWindows are the times that windows cover whose samples are gone.
type ClosedWindows []span

// Contain reports whether t lies in one of the windows.
func (c ClosedWindows) Contain(t int64) bool {
	return slices.ContainsFunc(c, func(s span) bool { return s.min <= t && t <= s.max })
}

// closed returns the base's windows of a series whose samples are gone. Most series are
// settled by one count for their metric.
func (c *comparison) closed(ls labels.Labels) (ClosedWindows, error) {
	name := ls.Get(series.MetricName)
	v, err := cached(c, "metric "+name, func() (verdict, int, error) {
		v, err := c.countSeries([]*labels.Matcher{{Type: labels.MatchEqual, Name: series.MetricName, Value: name}})
		return v, 0, err
	})
	if err != nil || v == noneGone {
		return nil, err
	}
	return cached(c, "series "+ls.String(), func() (closed ClosedWindows, bytes int, err error) {
		var ms []*labels.Matcher
		ls.Range(func(l labels.Label) {
			ms = append(ms, &labels.Matcher{Type: labels.MatchEqual, Name: l.Name, Value: l.Value})
		})
		ends, err := c.firstGone(context.Background(), ms, func(other labels.Labels) bool { return labels.Equal(ls, other) })
		width := c.base.ID.WindowWidth().Milliseconds()
		for _, end := range ends {
			if n := len(closed); n > 0 && closed[n-1].max == end-width {
				closed[n-1].max = end
			} else {
				closed = append(closed, span{end - width + 1, end})
			}
		}
		const spanBytes = 16
		return closed, cap(closed) * spanBytes, err
	})
}
