package read

import (
	"slices"
	"time"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/need"
	"github.com/varve-db/varve/tsdb/view"
)

// oldestTimes knows for each width before which time all has expired. The width of samples is 0.
type oldestTimes struct {
	q     *Querier
	known map[time.Duration]int64
}

func (o oldestTimes) of(width time.Duration) int64 {
	if _, known := o.known[width]; !known {
		o.known[width] = o.q.expiryOf(width).First
	}
	return o.known[width]
}

// behindHorizon reports whether the horizon hides something of a piece that is wanted and has not expired.
func (o oldestTimes) behindHorizon(p Piece) bool {
	hides := func(width time.Duration) bool { return o.q.asked > max(o.q.wanted, p[0].ID.Start, o.of(width)) }
	hidesOwn := slices.ContainsFunc(p, func(g block.Generation) bool { return hides(g.ID.WindowWidth()) })
	return hidesOwn || slices.ContainsFunc(o.q.promised(), hides)
}

// reasons says why each generation of a piece is needed.
func (o oldestTimes) reasons(p Piece) []need.Reason {
	day := need.Archived(p)
	policy := day.Policy(o.q.promised(), func(width time.Duration) bool { return view.EndOf(p[0]) > o.of(width) })
	all := make([]need.Reason, len(p))
	for i, g := range p {
		all[i] = need.Of(day, g.ID.WindowWidth(), policy)
	}
	return all
}

// gone finds the generations that a lifecycle rule has removed after their own retention, perhaps before the width was
// added that needs them. It asks only about pieces in which another generation could take over.
func (o oldestTimes) gone(from Remote, pieces []Piece) map[block.ID]bool {
	var doubted []block.ID
	for _, p := range pieces {
		if len(p) == 1 {
			continue
		}
		reasons := o.reasons(p)
		servesOthers := slices.Contains(reasons, need.Source) || slices.Contains(reasons, need.StandIn)
		for i, g := range p {
			if servesOthers && reasons[i] != need.Kept {
				doubted = append(doubted, g.ID)
			}
		}
	}
	if len(doubted) == 0 {
		return nil
	}
	return from.Gone(doubted)
}

// needed returns what retention would have left of a piece in the store.
func (o oldestTimes) needed(whole Piece, gone map[block.ID]bool) (left Piece) {
	p := slices.DeleteFunc(slices.Clone(whole), func(g block.Generation) bool { return gone[g.ID] })
	if len(p) == 0 { // The day is lost, so its read has to fail.
		p = whole
	}
	for i, why := range o.reasons(p) {
		if why != need.None {
			left = append(left, p[i])
		}
	}
	losesSamples := whole[0].ID.Resolution == block.Raw && len(left) > 0 && left[0].ID.Resolution != block.Raw
	if !losesSamples {
		return left
	}
	for i, g := range left {
		d := *g.Flushes[0].Derived
		d.Partial, d.Sources = true, nil
		left[i] = view.Rederived(&view.Generation{Generation: g}, d)
	}
	return left
}
