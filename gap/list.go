package gap

import (
	"encoding/json"
	"slices"
	"sync/atomic"

	"github.com/varve-db/varve/internal/invariant"
)

// Board holds the gaps that a node knows.
type Board struct{ list atomic.Pointer[List] }

// NewBoard returns a board without gaps.
func NewBoard() *Board {
	b := new(Board)
	b.list.Store(new(List))
	return b
}

// List returns the present gaps. A nil Board has a nil List, which has no gaps.
func (b *Board) List() *List {
	if b == nil {
		return nil
	}
	return b.list.Load()
}

// Set replaces all gaps. Each has an ID of its own, and flags that doc.go allows.
func (b *Board) Set(gaps []Gap) {
	for _, g := range gaps {
		invariant.Check(!g.Accepted || !g.Pending(), "an accepted gap counts as lost")
		invariant.Check(!g.Presumed || g.Pending() || g.Accepted, "a presumed gap is pending or accepted")
		invariant.Check(!g.Quiet || g.Pending() || g.Accepted || g.Cause == Recording, "only recordings have a quiet loss")
		invariant.Check(!g.Latent || g.Quiet && g.Cause == Recording, "a latent gap is a quiet gap of recordings")
	}
	if old, next := b.List(), (&List{gaps: gaps, version: Version(gaps)}); next.version != old.version {
		old.next.Store(next)
		b.list.Store(next)
	}
}

// Version is the same on all nodes for the same gaps in the same order. It is empty for none.
func Version(gaps []Gap) string {
	if len(gaps) == 0 {
		return ""
	}
	text, _ := json.Marshal(gaps) // No field can fail.
	for i := range gaps {
		text = append(text, gaps[i].Marks.Spared.String()...)
	}
	return digest(string(text))
}

// List is the gaps of one moment.
type List struct {
	gaps    []Gap
	version string
	next    atomic.Pointer[List]
}

// All returns the gaps, which nobody may change.
func (l *List) All() []Gap {
	if l == nil {
		return nil
	}
	return l.gaps
}

// Version returns that of All.
func (l *List) Version() string {
	if l == nil {
		return ""
	}
	return l.version
}

// Since returns the gaps that some tenants have had since the moment of l, quiet ones too. See Gap.Of for the names.
// Found are the gaps that a read has found by itself, or was told by other nodes. Without gaps it allocates nothing.
func (l *List) Since(tenants string, found ...Gap) (all []Gap) {
	if len(found) > 0 {
		all = merged(nil, found, func(g *Gap) bool { return g.Of(tenants) })
	}
	for ; l != nil; l = l.next.Load() {
		if len(l.gaps) > 0 {
			all = merged(all, l.gaps, func(g *Gap) bool { return g.Of(tenants) && !g.Cause.FoundByReads() })
		}
	}
	return all
}

// merged adds the wanted gaps of a later list.
func merged(all, later []Gap, wanted func(*Gap) bool) []Gap {
	places := make(map[string]int, len(all))
	for i := range all {
		places[all[i].ID] = i
	}
	for _, g := range later {
		at, known := places[g.ID]
		switch {
		case known && g.Cause.FoundByReads() && !g.Opened.IsZero(): // The list knows its age, and the read its range.
			g.Min, g.Max = all[at].Min, all[at].Max
			all[at] = g
		case known:
			if all[at].Pending() && !g.Pending() { // The read may also lack what has arrived meanwhile.
				g, all[at] = all[at], g
			}
			g.Widen(&all[at])
			g.Quiet = g.Quiet && all[at].Quiet
			all[at] = g
		case wanted(&g):
			places[g.ID] = len(all)
			all = append(all, g)
		}
	}
	return all
}

// Meeting removes the gaps that meet none of the selections.
func Meeting(gaps []Gap, read []Selection) []Gap {
	return slices.DeleteFunc(gaps, func(g Gap) bool { return !g.Cause.FoundByReads() && !slices.ContainsFunc(read, g.Meets) })
}
