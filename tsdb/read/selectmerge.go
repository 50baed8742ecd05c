package read

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
)

// The samples of one series can lie in several places: in memory, and in generations on disk, which are like blocks of
// Prometheus. For a selector, each place gives a cursor over its matching series in label order (selectcursor.go).
//
// This file merges those cursors, as Prometheus merges the series of its blocks. The result has one entry for each
// series: its labels, its reference in memory, and its number in each generation. No sample is read yet. A query takes
// the whole list (mergeAll), and an export takes it in pieces (nextPiece). Both are charged for the memory that they use.
//
// A rowPlace names a series in one generation, and an entry's rows are all of those. A cursor has a stream if it reads
// its label sets in batches. The join (selecttwins.go) has the rowPlaces that no cursor needs to read.

const (
	// pieceSeries is how many series nextPiece returns at a time.
	pieceSeries = 8 * blockSeries
	// All streams together read aheadSeries label sets at a time. Each one reads at least aheadMin.
	aheadSeries = 4096
	aheadMin    = 32
	// placesAtOnce is how many rowPlaces are allocated together.
	placesAtOnce = 4096
)

// merger merges the cursors of a selection into one list in label order.
//
// The cursors are the leaves of a tree. Each node knows the lowest label set below it, and which of its two
// children have that set. So a series that all cursors have costs one comparison for each of them.
type merger struct {
	builder *selectionBuilder
	root    *mergeNode // nil without cursors
	ahead   int        // how many label sets a cursor reads at a time
	count   int        // how many series the merge has found
	taken   int        // how many it has taken from the cursors; a series counts in each cursor that has it

	// ref and rows tell where the present series lies in memory and on disk. The rows of many series share an array.
	ref               index.Ref
	rows              []rowPlace
	rowsMax, rowsLeft int // the most rows of one series, and the rows of all series still to come

	arena  labelArena
	cutter labelCutter // drops the labels that the query does not need
	sorter labelSorter

	// The merger charges its peak, so that a long export does not ask for memory again and again.
	bytes, peak int64
	streamBytes int64 // the part of bytes that the cursors' streams hold
	resultBytes int64 // the part of bytes that the last piece or the whole list holds
}

// mergeNode is a node of the merger's tree. It has either two children or a cursor.
type mergeNode struct {
	left, right *mergeNode
	cursor      *cursor       // of a leaf
	lowest      labels.Labels // the next series below this node
	borrowed    bool          // The bytes of lowest belong to a stream, which will overwrite them.
	ended       bool
	order       int // below 0: only left has lowest; above 0: only right; 0: both
}

// beginMerge reads the first label sets of each cursor.
func (b *selectionBuilder) beginMerge() (m *merger, err error) {
	m = &merger{builder: b, rowsMax: len(b.join.parts), rowsLeft: b.join.rows}
	streams := 0
	for i := range b.cursors {
		c := &b.cursors[i]
		if c.stream != nil {
			streams++
		}
		if c.reader != inMemory {
			m.rowsMax += 1 + len(c.again)
			m.rowsLeft += (1 + len(c.again)) * c.count
		}
	}
	if streams > 0 {
		m.ahead = min(max(aheadSeries/streams, aheadMin), pieceSeries)
		m.cutter.names = b.want.needed
	}
	m.root, err = m.newTree(b.cursors)
	return m, err
}

// newTree returns the root of a tree over some cursors. It keeps their order, which is that of a series' places.
func (m *merger) newTree(cursors []cursor) (*mergeNode, error) {
	if len(cursors) == 0 {
		return nil, nil
	}
	nodes := make([]mergeNode, 2*len(cursors)-1)
	return &nodes[0], m.plant(nodes, cursors)
}

// plant makes nodes[0] the root of a tree over cursors, and the other nodes its descendants.
func (m *merger) plant(nodes []mergeNode, cursors []cursor) error {
	n := &nodes[0]
	if len(cursors) == 1 {
		n.cursor = &cursors[0]
		return m.settle(n)
	}
	half := len(cursors) / 2
	left, right := nodes[1:2*half], nodes[2*half:]
	if err := m.plant(left, cursors[:half]); err != nil {
		return err
	}
	if err := m.plant(right, cursors[half:]); err != nil {
		return err
	}
	n.left, n.right = &left[0], &right[0]
	n.choose()
	return nil
}

func (m *merger) ended() bool { return m.root == nil || m.root.ended }

// choose finds the lowest label set of a node's children. Once a child has ended, the other takes the node's place.
func (n *mergeNode) choose() {
	left, right := n.left, n.right
	switch {
	case left.ended:
		*n = *right
		return
	case right.ended:
		*n = *left
		return
	case labels.Equal(left.lowest, right.lowest): // That is the usual case, and faster to tell than an order.
		n.order = 0
	default:
		n.order = labels.Compare(left.lowest, right.lowest)
	}
	from := left
	if n.order > 0 || n.order == 0 && left.borrowed {
		from = right
	}
	n.lowest, n.borrowed = from.lowest, from.borrowed
}

// settle moves a leaf to the next series of its cursor that has samples in the range.
func (m *merger) settle(n *mergeNode) error {
	c := n.cursor
	for c.at < len(c.active) && !c.active[c.at] {
		c.at++
	}
	if c.at == len(c.sets) && c.stream != nil {
		if err := m.refill(c); err != nil {
			return err
		}
		if isCrowded := len(c.sets) == 0 && c.stream.unread > 0; isCrowded {
			return m.replaceCrowded(n)
		}
	}
	if n.ended = c.at == len(c.sets); !n.ended {
		n.lowest, n.borrowed = c.sets[c.at], c.borrowed
	}
	return nil
}

// replaceCrowded handles a cursor that has to hold too many histogram buckets to sort them. It replaces the cursor's
// leaf by a subtree with one cursor for each value of le, whose buckets are in order already.
func (m *merger) replaceCrowded(n *mergeNode) error {
	parts, err := m.divide(n.cursor)
	if err != nil {
		return err
	}
	root, err := m.newTree(parts)
	*n = *root
	return err
}

// take notes the places that the lowest series has below a node, and moves on to the next series.
func (m *merger) take(n *mergeNode) error {
	if c := n.cursor; c != nil {
		m.takePlaces(c)
		for c.repeats && c.at < len(c.sets) && labels.Equal(c.sets[c.at-1], c.sets[c.at]) {
			if c.active == nil || c.active[c.at] {
				m.takePlaces(c)
			} else {
				c.at++
			}
		}
		return m.settle(n)
	}
	if n.order <= 0 {
		if err := m.take(n.left); err != nil {
			return err
		}
	}
	if n.order >= 0 {
		if err := m.take(n.right); err != nil {
			return err
		}
	}
	n.choose()
	return nil
}

// takePlaces notes where the next series of a cursor lies, and passes it.
func (m *merger) takePlaces(c *cursor) {
	at := c.at
	c.at++
	m.taken++
	if c.reader == inMemory {
		m.ref = max(m.ref, c.refs[at])
		return
	}
	place := rowPlace{reader: c.reader, ordinal: c.ordinals[at]}
	if c.newest != nil {
		place.newest = &c.newest[at]
	}
	m.rows = append(m.rows, place)
	for _, k := range c.again {
		m.rows = append(m.rows, rowPlace{k.reader, k.Ordinals[at], k.NewestAt(at)})
	}
}

// mergeAll returns the whole selection, or its first series if it has a limit.
func (b *selectionBuilder) mergeAll() (list []entry, err error) {
	m, err := b.beginMerge()
	most := cmp.Or(b.want.limit, math.MaxInt)
	for err == nil && !m.ended() && len(list) < most {
		if len(list) == cap(list) {
			list = slices.Grow(list, min(m.estimateRest(), most-len(list)))
		}
		list, err = m.appendSeries(list, min(cap(list), most, len(list)+chargeSeries))
	}
	if err != nil {
		return nil, err
	}
	if b.memory.Held() > m.resultBytes { // The cursors have held label sets, and some of those now belong to the list.
		b.memory.ShrinkTo(bytesOf(list))
	}
	b.cursors, b.join = nil, twinJoin{}
	return list, nil
}

// estimateRest returns about how many series are still to come, so that a long list is seldom copied.
func (m *merger) estimateRest() int {
	b := m.builder
	if m.count == 0 {
		largest := 0
		for i := range b.cursors {
			c := &b.cursors[i]
			if mayBeFew := c.stream != nil && len(c.stream.pending) > 0; !mayBeFew {
				largest = max(largest, c.count)
			}
		}
		if b.join.rows > 0 { // Then few series are in several cursors.
			return min(b.places, 3*largest+chargeSeries)
		}
		return max(largest, min(b.places, 8))
	}
	left := max(b.places-m.taken, 1)
	// The rest will overlap as the series so far did. The bounds keep a wrong guess from wasting much memory.
	likely := int(int64(left) * int64(m.count) / int64(m.taken))
	return min(left, max(likely+likely/8, chargeSeries), 4*m.count+pieceSeries)
}

// nextPiece returns the next series, or none after the last.
func (m *merger) nextPiece() (piece []entry, err error) {
	m.bytes -= m.resultBytes
	m.resultBytes = 0
	for err == nil && len(piece) == 0 && !m.ended() {
		n := min(max(m.builder.places-m.taken, 1), pieceSeries)
		piece, err = m.appendSeries(make([]entry, 0, n), n)
	}
	return piece, err
}

// appendSeries merges further series until a list would have n, which is at most its capacity. It leaves out series
// that a retention policy has expired, and charges the query for the others.
func (m *merger) appendSeries(list []entry, n int) ([]entry, error) {
	b := m.builder
	first := len(list)
	list = m.appendAlone(list, n)
	bytes := int64(len(list)-first) * entryBytes
	for more := n - len(list); more > 0 && !m.root.ended; more-- {
		e, isRetained := entry{labels: m.root.lowest}, true
		if b.lasts != nil {
			e.cutoff, isRetained = b.q.cutoffOf(e.labels, b.maxt)
		}
		if isRetained && (m.root.borrowed || m.cutter.names != nil) {
			e.labels = m.arena.copy(m.cutter.cut(e.labels))
			bytes += labelBytes(int(e.labels.ByteSize()))
		}
		if err := m.takeSeries(); err != nil {
			return nil, err
		}
		if e.ref, e.rows = m.ref, slices.Clip(m.rows); isRetained {
			list = append(list, e)
			bytes += entryBytes + int64(len(e.rows))*placeBytes
		}
	}
	m.resultBytes += bytes
	return list, cmp.Or(b.ctx.Err(), b.charge(m.count), m.hold(bytes))
}

// appendAlone skips the tree if all series lie in memory and the cache has their labels, as for most rules.
// It leaves the last series to appendSeries, which marks the cursor as ended.
func (m *merger) appendAlone(list []entry, n int) []entry {
	c := m.root.cursor
	isAtHand := c != nil && c.reader == inMemory && !c.borrowed
	if !isAtHand || len(m.builder.join.parts) > 0 || m.builder.lasts != nil || m.cutter.names != nil {
		return list
	}
	first, count := len(list), min(n-len(list), len(c.sets)-1-c.at)
	list = list[:first+count]
	for i := range count {
		list[first+i].labels, list[first+i].ref = c.sets[c.at+i], c.refs[c.at+i]
	}
	c.at += count
	m.count += count
	m.taken += count
	m.root.lowest = c.sets[c.at]
	return list
}

// takeSeries sets ref and rows to the places of the lowest series, and moves on to the next series.
func (m *merger) takeSeries() error {
	m.count++
	m.rowsLeft -= len(m.rows)
	m.ref, m.rows = 0, m.rows[len(m.rows):]
	if cap(m.rows) < min(m.rowsMax, m.rowsLeft) {
		m.rows = make([]rowPlace, 0, min(m.rowsLeft, max(placesAtOnce, 8*m.rowsMax)))
	}
	err := m.take(m.root)
	if join := &m.builder.join; m.ref != 0 && len(join.parts) > 0 {
		m.rows = join.complete(m.ref, m.rows)
	}
	return err
}

// hold charges n further bytes, as far as they exceed the peak.
func (m *merger) hold(n int64) error {
	m.bytes += n
	more := m.bytes - m.peak
	if more <= 0 {
		return nil
	}
	m.peak = m.bytes
	return m.builder.memory.Borrow(more)
}
