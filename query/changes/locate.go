package changes

import (
	"cmp"
	"math"
	"slices"
)

// group is some rows of a table, ascending, and how their sum changed.
type group struct {
	rows []int32
	change
}

// spot is a group that changed while the rows around it did not.
type spot struct {
	group
	by      []*column // whose values in the first row select the group; the finest comes first
	peers   []group   // other values of by[0] that changed in the same way
	routine bool      // series came or went, as they do all the time
	young   bool      // the rows are new pods, and the change is the one that they cause in a larger group
}

// locate returns up to n spots among the open rows. They share no rows.
func (t *table) locate(open []int32, n int) (spots []spot) {
	for len(spots) < n && len(open) > 0 && t.ended() == nil {
		s, ok := t.nextSpot(open)
		if !ok || t.ended() != nil {
			break
		}
		if s.presence() && len(open) < len(t.rows) {
			// Its labels must not select other rows, which would fill the gap.
			s.by = t.describe(s.group, t.all())
		}
		s.routine = s.presence() && (slices.ContainsFunc(s.by, t.churning) || len(s.by) > 1 && t.churns)
		spots = append(spots, s)
		taken := s.marks(len(t.rows))
		open = slices.DeleteFunc(slices.Clone(open), func(r int32) bool { return taken[r] || s.routine && t.transient[r] })
	}
	return spots
}

func (t *table) nextSpot(open []int32) (spot, bool) {
	whole := t.group(open)
	if t.byShare && !whole.presence() && (whole.significant() || len(open) == len(t.rows) && whole.z >= zSeen) {
		if g := t.explaining(whole); len(g.rows) < len(open) {
			return spot{group: g, by: t.describe(g, open)}, true
		}
	}
	g := t.descend(whole)
	if !g.significant() {
		// There are many rows, so one that is lost in every sum needs more certainty.
		if g = t.strongestRow(open); g.z < 1.5*zMin {
			return spot{}, false
		}
	}
	return t.widen(g, open), true
}

// explaining narrows a ratio to the fewest labels that explain most of its change. A group counts by its share of the
// excess in the numerator, less its share of the denominator.
func (t *table) explaining(whole group) group {
	const labelCost = 0.02
	total := t.weight(whole)
	best, most := whole, shareMin
	for parent := (group{}); len(parent.rows) != len(best.rows); most += labelCost {
		parent = best
		for i := range t.columns {
			for _, g := range t.split(parent.rows, &t.columns[i]) {
				part := t.weight(g) / total
				if share := min(part*g.delta/whole.delta, 1); share > 2.0/3 && share-part > most {
					best = g
					most = share - part
				}
			}
		}
	}
	return best
}

// weight is the mean denominator of a group in the range.
func (t *table) weight(g group) float64 { return mean(t.sum(g.rows).weight[t.start:]) }

// fluke reports whether a few events make the change of a tiny part of a ratio, as one failed session of two does.
// Whole denominators tell that gauges count things. Rates have boundByEvents.
func (t *table) fluke(g, whole group) bool {
	const eventsMin, partMax = 10, 0.01
	noRatioOfGauges := !t.byShare || g.presence() || t.scratch.eventSeconds > 0
	if noRatioOfGauges || t.weight(g) > partMax*t.weight(whole) {
		return false
	}
	weights := t.sum(g.rows).weight
	counts := !slices.ContainsFunc(weights, func(w float64) bool { return w != math.Round(w) })
	return counts && math.Abs(g.delta)*mean(weights[t.start:])*float64(len(weights)-t.start) < eventsMin
}

// marks tells for each of n rows whether it belongs to the spot or its peers.
func (s spot) marks(n int) []bool {
	marked := make([]bool, n)
	for _, g := range append([]group{s.group}, s.peers...) {
		for _, r := range g.rows {
			marked[r] = true
		}
	}
	return marked
}

// outside returns the rows, of a table of n, that belong neither to the spot nor to its peers.
func (s spot) outside(rows []int32, n int) []int32 {
	taken := s.marks(n)
	return slices.DeleteFunc(slices.Clone(rows), func(r int32) bool { return taken[r] })
}

func (t *table) group(rows []int32) group {
	if len(rows) != 1 {
		return group{rows, t.measure(t.sum(rows))}
	}
	single := &t.singles[rows[0]]
	if single.kind == "" {
		*single = t.measure(t.sum(rows))
	}
	return group{rows, *single}
}

// split groups rows by their values of a column. It returns nil if they have only one.
func (t *table) split(rows []int32, c *column) (parts []group) {
	if t.ended() != nil || c.constant(rows) {
		return nil
	}
	sorted := slices.Clone(rows)
	slices.SortFunc(sorted, func(a, b int32) int { return cmp.Or(cmp.Compare(c.of[a], c.of[b]), cmp.Compare(a, b)) })
	for len(sorted) > 0 {
		if t.ended() != nil {
			return nil
		}
		n := 1
		for n < len(sorted) && c.of[sorted[n]] == c.of[sorted[0]] {
			n++
		}
		parts = append(parts, t.group(sorted[:n:n]))
		sorted = sorted[n:]
	}
	return parts
}

func (c *column) constant(rows []int32) bool {
	return !slices.ContainsFunc(rows, func(r int32) bool { return c.of[r] != c.of[rows[0]] })
}

// descend narrows a group as long as a part of it stands apart. It takes the largest such part, so it passes the
// zone and the node on its way to a pod, and stops at the node if all its pods changed.
func (t *table) descend(g group) group {
	for {
		var next group
		for i := range t.columns {
			parts := t.split(g.rows, &t.columns[i])
			if parts == nil {
				continue
			}
			best := slices.MaxFunc(parts, byStrength)
			if best.significant() && len(best.rows) > len(next.rows) && standsApart(best, parts, g.change) {
				next = best
			}
		}
		if next.rows == nil {
			return g
		}
		g = next
	}
}

func byStrength(a, b group) int {
	return cmp.Or(cmp.Compare(min(a.z, zMin), min(b.z, zMin)), cmp.Compare(a.strength(), b.strength()))
}

// strongestRow returns the series that changed most.
func (t *table) strongestRow(rows []int32) (best group) {
	finest := slices.Chunk(rows, 1)
	if t.coarse {
		finest = slices.Values(cells(rows, t.columns))
	}
	for cell := range finest {
		if t.ended() != nil {
			break
		}
		g := t.group(cell)
		if !(g.presence() && t.churns) && byStrength(g, best) > 0 {
			best = g
		}
	}
	return best
}

// standsApart lets the siblings of g vote: it does if at least as many stayed behind as moved along.
// A sibling abstains if its noise would hide such a change.
func standsApart(g group, siblings []group, parent change) bool {
	along, behind := 0, 0
	for _, s := range siblings {
		switch {
		case s.rows[0] == g.rows[0]:
		case s.follows(g.change):
			along++
		case g.presence() || s.noise > 0 && math.Abs(s.scaled(g.change)) >= 2*s.noise:
			behind++
		}
	}
	return behind >= along && (behind > 0 || !parent.significant())
}

// scaled returns the delta that c would have if it changed by the same factor as leader.
func (c change) scaled(leader change) float64 {
	if leader.size == 0 {
		return math.Copysign(max(math.Abs(leader.delta), math.Abs(c.size)), leader.delta)
	}
	return leader.delta * math.Abs(c.size/leader.size)
}

// follows reports whether c has a third of leader's change, as a factor or as an amount.
func (c change) follows(leader change) bool {
	if c.kind != leader.kind || c.presence() {
		return c.kind == leader.kind
	}
	size := 3 * math.Abs(c.delta)
	asAmount := size >= math.Abs(leader.delta) && (c.significant() || 2*c.relative() >= leader.relative())
	return c.z >= 1 && (asAmount || size >= math.Abs(c.scaled(leader)))
}

// widen describes a group by the fewest labels, and drops those that the change does not depend on.
func (t *table) widen(g group, open []int32) spot {
	s := spot{group: g, by: t.describe(g, open)}
	for i, c := range slices.Backward(s.by) {
		if t.ended() != nil {
			return s
		}
		parent := t.group(selectRows(open, slices.Delete(slices.Clone(s.by), i, i+1), g.rows[0]))
		siblings := t.split(parent.rows, c)
		if siblings != nil && parent.significant() && !standsApart(g, siblings, parent.change) {
			return t.widen(parent, open)
		}
		if i == 0 {
			s.peers = slices.DeleteFunc(siblings, func(p group) bool {
				return p.rows[0] == g.rows[0] || p.z < zMin*2/3 || !p.follows(g.change)
			})
			if len(s.peers) <= namesMax && !g.presence() {
				// A sibling of which only a small part changed has another cause.
				s.peers = slices.DeleteFunc(s.peers, func(p group) bool { return 2*len(t.descend(p).rows) < min(len(p.rows), len(g.rows)) })
			}
		}
	}
	if len(s.peers) > 0 {
		// The group and its peers may have a name together, as the pods of a node do.
		taken := s.marks(len(t.rows))
		all := t.group(slices.DeleteFunc(slices.Clone(open), func(r int32) bool { return !taken[r] }))
		if by := t.describe(all, open); all.significant() && len(by) > 0 && len(selectRows(open, by, all.rows[0])) == len(all.rows) {
			return t.widen(all, open)
		}
	}
	return s
}

// describe returns the columns that tell a group from the other open rows.
func (t *table) describe(g group, open []int32) (by []*column) {
	shared := t.shared(g)
	first := g.rows[0]
	slices.SortStableFunc(shared, func(a, b *column) int { return cmp.Compare(a.sizes[a.of[first]], b.sizes[b.of[first]]) })
	if g.presence() {
		// A new version is news even where new pods are not.
		news := func(c *column) bool { return c.sizes[c.of[first]] == len(g.rows) && !t.churning(c) }
		if i := slices.IndexFunc(shared, news); i >= 0 {
			return shared[i : i+1]
		}
	}
	for _, c := range shared {
		if narrowed := selectRows(open, []*column{c}, first); len(narrowed) < len(open) {
			by = append(by, c)
			open = narrowed
		}
	}
	return by
}

// shared returns the columns in which all rows of a group have the same value.
func (t *table) shared(g group) (columns []*column) {
	for i := range t.columns {
		if t.columns[i].constant(g.rows) {
			columns = append(columns, &t.columns[i])
		}
	}
	return columns
}

// selectRows returns the rows that agree with one of them in some columns.
func selectRows(rows []int32, by []*column, like int32) (selected []int32) {
	for _, r := range rows {
		if !slices.ContainsFunc(by, func(c *column) bool { return c.of[r] != c.of[like] }) {
			selected = append(selected, r)
		}
	}
	return selected
}

// churning reports whether values of a column come and go in the baseline.
func (t *table) churning(c *column) bool {
	if !t.churns {
		return false
	}
	var turns turnover
	for _, part := range t.split(t.all(), c) {
		turns.add(t.sum(part.rows).seen, t.periods)
	}
	return turns.routine()
}

// share returns how much of the whole table's change is gone without a spot, from 0 to 1.
func (t *table) share(s spot, whole change) float64 {
	taken := s.marks(len(t.rows))
	rest := t.group(slices.DeleteFunc(t.all(), func(r int32) bool { return taken[r] }))
	if whole.presence() || rest.presence() {
		return float64(countTrue(taken)) / float64(len(taken))
	}
	return min(max(1-rest.delta/whole.delta, 0), 1)
}
