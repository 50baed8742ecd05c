package placement

import (
	"cmp"
	"slices"
)

// Spare is a node that belongs to no shard.
type Spare struct {
	Node
	// For is the one shard that it may join, or 0 for any.
	For Number `json:"for,omitempty"`
}

// Form adds as many shards as the spares suffice for, in an edit of Next. The shards are Forming, and
// await slots with a history. They take the numbers of ended shards first. An error says why not
// even one can be formed.
func (m *Map) Form(spares []Spare, replicas int, history History) (formed []Number, err error) {
	spares = slices.Clone(spares)
	slices.SortFunc(spares, func(a, b Spare) int { return cmp.Compare(a.Name, b.Name) })
	for n := First + 1; int(n) <= len(m.Shards)+1; n++ {
		old := m.Shard(n)
		if old != nil && old.State != Ended {
			continue
		}
		nodes := pick(spares, n, replicas)
		if len(nodes) < replicas {
			if err == nil || len(nodes) > 0 {
				err = needsSpares(n, replicas, len(nodes))
			}
			continue
		}
		spares = slices.DeleteFunc(spares, func(s Spare) bool { return slices.Contains(nodes, s.Node) })
		next := Shard{Number: n, State: Forming, Nodes: nodes, History: history}
		if old == nil {
			m.Shards = append(m.Shards, next)
		} else {
			next.Retired = old.Retired
			if old.ID != "" {
				next.Retired = append(next.Retired, old.ID)
			}
			*old = next
		}
		formed = append(formed, n)
	}
	if len(formed) > 0 {
		return formed, nil
	}
	return nil, err
}

// pick chooses up to count spares for a shard. It prefers those that are meant for it, then a zone
// that the shard has least of, then the zone with the most spares, so that later shards get three too.
func pick(spares []Spare, n Number, count int) (nodes []Node) {
	open := slices.DeleteFunc(slices.Clone(spares), func(s Spare) bool { return s.For != 0 && s.For != n })
	left := map[string]int{}
	taken := map[string]int{}
	for _, s := range open {
		left[s.Zone]++
	}
	for len(nodes) < count && len(open) > 0 {
		best := slices.MinFunc(open, func(a, b Spare) int {
			return cmp.Or(cmp.Compare(b.For, a.For), cmp.Compare(taken[a.Zone], taken[b.Zone]), cmp.Compare(left[b.Zone], left[a.Zone]))
		})
		open = slices.DeleteFunc(open, func(s Spare) bool { return s == best })
		left[best.Zone]--
		taken[best.Zone]++
		nodes = append(nodes, best.Node)
	}
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	return nodes
}

// MajorityZone returns the zone that has a majority of several nodes, or nothing.
func MajorityZone(nodes []Node) string {
	count := map[string]int{}
	for _, n := range nodes {
		count[n.Zone]++
		if len(nodes) > 1 && count[n.Zone] > len(nodes)/2 {
			return n.Zone
		}
	}
	return ""
}
