package member

import (
	"cmp"
	"slices"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/aside"
	"github.com/varve-db/varve/cluster/members"
)

// asidePublishedMax bounds the stores that a node names to the others. Its own log has all.
const asidePublishedMax = 16

// PublishAside tells the other nodes which stores this one has set aside.
func (m *Member) PublishAside(stores []aside.Store) {
	m.board.change(func(n *cluster.Notes) { n.Aside = stores[max(len(stores)-asidePublishedMax, 0):] })
}

// setAside lists the stores of all nodes that are heard, of other shards and spares too.
func (m *Member) setAside() (all []members.SetAside) {
	add := func(node string, n *cluster.Notes) {
		for _, store := range n.Aside {
			all = append(all, members.SetAside{Node: node, Store: store})
		}
	}
	add(m.name, m.board.get())
	for _, other := range m.Heard() {
		if other.Name != m.name && other.Notes != nil {
			add(other.Name, other.Notes)
		}
	}
	slices.SortStableFunc(all, func(a, b members.SetAside) int { return cmp.Compare(a.Node, b.Node) })
	return all
}
