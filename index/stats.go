package index

import (
	"cmp"
	"maps"
	"slices"

	"github.com/varve-db/varve/series"
)

// Count is a name with a number.
type Count struct {
	Name  string
	Value uint64
}

// Stats describes what is in a Table.
type Stats struct {
	Series         uint64
	Pairs          uint64
	SeriesByMetric []Count // series of each metric name, most first
	ValuesByLabel  []Count // distinct values of each label name
	BytesByLabel   []Count // bytes of the distinct values of each label name
	SeriesByPair   []Count // series of each "name=value"
}

// Stats returns figures about a tenant's series, at most limit entries a list.
func (t *Table) Stats(tenant series.TenantID, limit int) Stats {
	from := t.snapshot()
	defer from.close()
	names := from.names()
	counts, total := from.countPairs(tenant, names)
	s := Stats{Series: uint64(total)}
	for _, owner := range names {
		var size, values uint64
		name := owner.name
		for _, id := range owner.pairs {
			n := uint64(counts[id])
			if n == 0 {
				continue
			}
			value := from.value(id)
			size += uint64(len(value))
			values++
			if name == "__name__" {
				s.SeriesByMetric = keepTop(s.SeriesByMetric, limit, n, func() string { return string(value) })
			}
			s.SeriesByPair = keepTop(s.SeriesByPair, limit, n, func() string { return name + "=" + string(value) })
		}
		if values == 0 {
			continue
		}
		s.Pairs += values
		s.ValuesByLabel = keepTop(s.ValuesByLabel, limit, values, func() string { return name })
		s.BytesByLabel = keepTop(s.BytesByLabel, limit, size, func() string { return name })
	}
	return s
}

// countPairs counts the tenant's series: those of each pair of names, and all.
func (s *snapshot) countPairs(tenant series.TenantID, names []labelName) (counts []int32, total int) {
	counts = make([]int32, len(s.pairs))
	// The postings tell if they have all of the tenant's series and no others.
	if s.seriesOf(tenant) == s.live && s.now.series == s.start.series && !s.unposted {
		for _, name := range names {
			s.eachPostings(name.pairs, func(id pairID, refs []Ref) bool {
				counts[id] = int32(len(refs))
				return true
			})
		}
		for _, ref := range s.dead {
			for _, id := range s.labels(s.entry(ref)) {
				counts[id]--
			}
		}
		return counts, s.live
	}
	all, room := s.assigned(), new([PageRefs]Ref)
	for page := range all.pages() {
		for _, ref := range all.page(page, room) {
			if e := s.entry(ref); e.live && e.tenant == tenant {
				total++
				for _, id := range s.labels(e) {
					counts[id]++
				}
			}
		}
	}
	return counts, total
}

// SeriesByTenant counts the series of each tenant.
func (t *Table) SeriesByTenant() map[series.TenantID]int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return maps.Clone(t.tenants)
}

// keepTop inserts a count into a list of the limit greatest, most first.
func keepTop(list []Count, limit int, value uint64, name func() string) []Count {
	if len(list) >= limit && (limit == 0 || list[len(list)-1].Value > value) {
		return list
	}
	c := Count{name(), value}
	i, _ := slices.BinarySearchFunc(list, c, func(a, b Count) int {
		return cmp.Or(cmp.Compare(b.Value, a.Value), cmp.Compare(a.Name, b.Name))
	})
	list = slices.Insert(list, i, c)
	return list[:min(len(list), limit)]
}
