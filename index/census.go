package index

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// Census says what to count.
type Census struct {
	Tenant   series.TenantID
	Matchers []*labels.Matcher
	// Names are the labels whose values make the groups.
	Names []string
	// Present sets present[i] if refs[i] counts; refs ascend mostly. It is called
	// by each worker for its part, and must not search, sort or sweep.
	Present func(worker int, refs []Ref, present []bool) error
	// Run calls work with 0, 1, 2 and so on, on so many goroutines as it likes, at
	// most parts, and returns when all have ended.
	Run func(parts int, work func(worker int)) error
	// Memory is charged with the groups.
	Memory *series.Lease
}

// CensusGroup is the series with equal values of a census's labels.
type CensusGroup struct {
	Labels series.Labels // those of the census that the series have
	First  series.Labels // of the first series in label order; nil without names
	Count  int64
}

// Bytes is about what a group takes on its way into a result, which copies its labels twice.
func (g CensusGroup) Bytes() int64 {
	const listsBytes = 192
	return int64(listsBytes + 3*len(g.Labels) + cap(g.First))
}

// Census counts the live series that satisfy the matchers and are present, by the
// values of labels. The groups come in no order. No label set is put together but
// those of the result.
func (t *Table) Census(c Census) ([]CensusGroup, error) { return t.CensusUntil(nil, c) }

// CensusUntil is Census with the ended of PrepareUntil, whose error it returns.
func (t *Table) CensusUntil(ended func() error, c Census) ([]CensusGroup, error) {
	s := t.snapshot()
	defer s.close()
	found, possible := s.search(c.Tenant, PrepareUntil(ended, c.Matchers))
	if !possible && ended != nil {
		return nil, ended()
	}
	if !possible {
		return nil, nil
	}
	n := &counting{Census: c, search: found}
	n.number()
	n.choose()
	if err := c.Run(n.parts, n.work); err != nil {
		return nil, err
	}
	if n.err != nil {
		return nil, n.err
	}
	return n.groups()
}

// counting is a census being taken.
type counting struct {
	Census
	search search
	refs   []Ref  // candidates, ascending, which satisfy the base; if there is none: all
	parts  int    // of PageRefs candidates
	all    refSet // if there is no base
	notes  []pairNote
	values []pairID // by pairNote.value; 0 is none

	next    atomic.Int64 // part to take
	mu      sync.Mutex
	err     error
	tallies []*tally
}

// pairNote is what a census has to know of a label.
type pairNote struct {
	value uint32 // number among the values of the wanted names, 0 if it is none
	rank  uint32 // of a metric name among metric names, 0 if it is none
}

// rankedMax is up to how many metric names are ranked.
const rankedMax = 1 << 16

// number numbers the values of the wanted names, and the metric names in order.
func (n *counting) number() {
	if len(n.Names) == 0 {
		return
	}
	n.notes, n.values = make([]pairNote, len(n.search.pairs)), make([]pairID, 1)
	for i, name := range n.Names {
		pairs := n.search.pairsOf(name)
		if len(pairs) == 0 || slices.Contains(n.Names[:i], name) {
			continue
		}
		for _, id := range pairs {
			if int(id) < len(n.notes) { // else it came after the snapshot
				n.notes[id].value = uint32(len(n.values))
				n.values = append(n.values, id)
			}
		}
	}
	ids := n.search.pairsOf(series.MetricName)
	if len(ids) > rankedMax {
		return
	}
	ids = slices.Clone(ids)
	n.search.sortPairs(ids, new(sortRoom))
	for i, id := range ids {
		if int(id) < len(n.notes) {
			n.notes[id].rank = uint32(i + 1)
		}
	}
}

// choose finds the candidates. Walking through all series in their order is much
// faster for each than jumping to those in postings.
func (n *counting) choose() {
	const faster = 8
	if n.search.base < 0 || n.search.conditions[n.search.base].total >= int(n.search.start.top)/faster {
		n.all = n.search.assigned()
		n.search.base, n.parts = -1, n.all.pages()
		return
	}
	n.refs = make([]Ref, 0, n.search.conditions[n.search.base].total)
	n.search.each(func(candidates []Ref) { n.refs = append(n.refs, candidates...) })
	slices.Sort(n.refs)
	n.parts = (len(n.refs) + PageRefs - 1) / PageRefs
}

// work takes parts until there are no more.
func (n *counting) work(worker int) {
	y := &tally{counting: n, worker: worker, root: make([]uint32, len(n.values)), nodes: make([]groupNode, 1)}
	for {
		part := int(n.next.Add(1)) - 1
		if part >= n.parts {
			break
		}
		if err := y.take(part); err != nil {
			n.next.Store(int64(n.parts))
			n.mu.Lock()
			if n.err == nil {
				n.err = err
			}
			n.mu.Unlock()
			return
		}
	}
	n.mu.Lock()
	n.tallies = append(n.tallies, y)
	n.mu.Unlock()
}

// tally is what one worker has counted.
type tally struct {
	*counting
	worker  int
	refs    [PageRefs]Ref
	present [PageRefs]bool

	// The groups are a tree: below the node of a group without a label is that
	// with the label.
	nodes  []groupNode
	root   []uint32 // the children of node 0 by value
	below  map[nodeKey]uint32
	recent nodeLink // of below
}

// nodeLink leads to a child.
type nodeLink struct {
	key   nodeKey
	child uint32
}

type nodeKey struct{ parent, value uint32 }

// groupNodeBytes is a groupNode in a growing list, with its entry in tally.below.
const groupNodeBytes = 64

// groupNode is a group.
type groupNode struct {
	nodeKey
	rank  uint32 // of first's metric name
	first Ref
	count int64
}

// take counts a part.
func (y *tally) take(part int) error {
	refs := y.candidates(part)
	present := y.present[:len(refs)]
	clear(present)
	if err := y.Present(y.worker, refs, present); err != nil {
		return err
	}
	if len(y.Names) == 0 {
		for _, ok := range present {
			if ok {
				y.nodes[0].count++
			}
		}
		return nil
	}
	before := len(y.nodes)
	for i, ref := range refs {
		if present[i] {
			y.count(ref)
		}
	}
	return y.Memory.Borrow(int64(len(y.nodes)-before) * groupNodeBytes)
}

// candidates returns those of a part that satisfy the matchers.
func (y *tally) candidates(part int) []Ref {
	s := &y.search
	var refs []Ref
	if s.base >= 0 {
		from := part * PageRefs
		refs = y.counting.refs[from:min(from+PageRefs, len(y.counting.refs))]
	} else {
		refs = y.all.page(part, &y.refs) // out never overtakes it
	}
	out, all := y.refs[:0], s.acceptsAll()
	for _, ref := range refs {
		e := s.entry(ref)
		if s.has(e) && (all || s.accepts(s.labels(e))) {
			out = append(out, ref)
		}
	}
	return out
}

// count counts a series in its group.
func (y *tally) count(ref Ref) {
	e := y.search.entry(ref)
	ids := y.search.labels(e)
	group, missing := uint32(0), len(y.Names)
	for _, id := range ids {
		if v := y.notes[id].value; v != 0 {
			group = y.childOf(group, v)
			if missing--; missing == 0 {
				break
			}
		}
	}
	n := &y.nodes[group]
	n.count++
	rank := uint32(0)
	if len(ids) > 0 {
		rank = y.notes[ids[0]].rank
	}
	switch {
	case n.first == 0:
	case rank > n.rank && n.rank > 0: // as most
		return
	case y.compare(ref, n.first) > 0:
		return
	}
	n.first, n.rank = ref, rank
}

// childOf returns the group that has one more label.
func (y *tally) childOf(parent, value uint32) uint32 {
	if parent == 0 {
		if y.root[value] == 0 {
			y.root[value] = y.grow(nodeKey{0, value})
		}
		return y.root[value]
	}
	key := nodeKey{parent, value}
	if key == y.recent.key {
		return y.recent.child
	}
	node, ok := y.below[key]
	if !ok {
		if y.below == nil {
			y.below = map[nodeKey]uint32{}
		}
		node = y.grow(key)
		y.below[key] = node
	}
	y.recent = nodeLink{key, node}
	return node
}

func (y *tally) grow(key nodeKey) uint32 {
	y.nodes = append(y.nodes, groupNode{nodeKey: key})
	return uint32(len(y.nodes) - 1)
}

// compare compares the labels of two series.
func (n *counting) compare(a, b Ref) int {
	la, lb := n.search.labels(n.search.entry(a)), n.search.labels(n.search.entry(b))
	for i := 0; i < len(la) && i < len(lb); i++ {
		if la[i] == lb[i] {
			continue
		}
		x, y := n.notes[la[i]].rank, n.notes[lb[i]].rank
		if x != 0 && y != 0 {
			return cmp.Compare(x, y)
		}
		return series.Compare(n.search.segment(la[i]), n.search.segment(lb[i]))
	}
	return cmp.Compare(len(la), len(lb))
}

// add takes in what another worker counted.
func (y *tally) add(o *tally) {
	same := make([]uint32, len(o.nodes)) // number in y
	for i := range o.nodes {
		from := &o.nodes[i]
		if i > 0 {
			same[i] = y.childOf(same[from.parent], from.value)
		}
		to := &y.nodes[same[i]]
		to.count += from.count
		if from.first != 0 && (to.first == 0 || y.compare(from.first, to.first) < 0) {
			to.first = from.first
		}
	}
}

// groups returns what all have counted.
func (n *counting) groups() ([]CensusGroup, error) {
	if len(n.tallies) == 0 {
		return nil, nil
	}
	y := n.tallies[0]
	for _, o := range n.tallies[1:] {
		y.add(o)
	}
	var out []CensusGroup
	var path []uint32
	for i := range y.nodes {
		node := &y.nodes[i]
		if node.count == 0 {
			continue
		}
		g := CensusGroup{Count: node.count}
		path = path[:0]
		for at := uint32(i); at != 0; at = y.nodes[at].parent {
			path = append(path, y.nodes[at].value)
		}
		for _, value := range slices.Backward(path) {
			g.Labels = append(g.Labels, n.search.segment(n.values[value])...)
		}
		if node.first != 0 {
			g.First = n.search.appendLabels(nil, node.first)
		}
		if err := n.Memory.Borrow(g.Bytes()); err != nil {
			return nil, err
		}
		out = append(out, g)
	}
	return out, nil
}
