package gap

import (
	"cmp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// Lost gaps become one in four cases. The gaps never cover less afterwards.
//
//  1. A tenant has too many lost gaps: MergeClosest.
//  2. A periodic import keeps failing: JoinStopped.
//  3. Recordings keep running in periodic imports: MergeRecordings.
//  4. Each peer, or each of two leaders in a row, tells of the same event: MergeOverlapping.

const (
	// LostMax bounds the lost gaps of a tenant.
	LostMax = 200
	// ApartMax bounds a tenant's stopped imports that have a gap each, and likewise the undelivered imports of a peer
	// and the recordings that ran in imports.
	ApartMax = 16
)

// Merge says that Into replaces the gap of its own ID, and the gap with the ID Gone. Merges apply in their order.
type Merge struct {
	Into Gap
	Gone string
}

// settled returns the wanted gaps that are lost for good. An accepted or quiet gap may still end by itself.
func settled(all []Gap, wanted func(Gap) bool) []Gap {
	return slices.DeleteFunc(slices.Clone(all), func(g Gap) bool { return g.Pending() || g.Accepted || g.Quiet || !wanted(g) })
}

// MergeClosest merges the closest lost gaps of one cause while a tenant has more than LostMax.
func MergeClosest(all []Gap) (merges []Merge) {
	byTenant := map[string][]Gap{}
	for _, g := range settled(all, func(Gap) bool { return len(all) > LostMax }) {
		byTenant[g.Tenant] = append(byTenant[g.Tenant], g)
	}
	for _, list := range byTenant {
		slices.SortFunc(list, func(a, b Gap) int {
			return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Min, b.Min), cmp.Compare(a.ID, b.ID))
		})
		for len(list) > LostMax {
			at, least := 0, 2*Open
			for i := range len(list) - 1 {
				if apart := list[i+1].Min - list[i].Max; list[i].Cause == list[i+1].Cause && apart < least {
					at, least = i, apart
				}
			}
			if list[at].Widen(&list[at+1]); list[at].Text != list[at+1].Text {
				list[at].Text = "several gaps with the cause " + string(list[at].Cause) + " are merged"
			}
			if list[at].Cause == Import {
				list[at].Source = Several
			}
			merges = append(merges, Merge{list[at], list[at+1].ID})
			list = slices.Delete(list, at+1, at+2)
		}
	}
	return merges
}

// JoinStopped returns the gap of an import that has just stopped. If a lost gap has to take the import in, the result
// covers that gap, and has its source and opening.
func JoinStopped(all []Gap, g Gap) Gap {
	stopped := settled(all, func(old Gap) bool { return old.OfOwnImport() && old.Tenant == g.Tenant })
	if len(stopped) >= ApartMax {
		if i := slices.IndexFunc(stopped, g.Repeats); i >= 0 {
			g.Source = stopped[i].Source
		} else {
			g.Source = Several
			g.Text = "several runs of varve import have stopped before their end"
			g.Advice = "Repeat the imports that have failed. Then run varve gaps forget."
		}
	}
	if i := slices.IndexFunc(stopped, func(old Gap) bool { return old.Source == g.Source }); i >= 0 {
		g.Opened = stopped[i].Opened
		g.Widen(&stopped[i])
	}
	return g
}

// MergeRecordings merges the newest lost gaps of recordings that ran in imports while a tenant has more than ApartMax.
func MergeRecordings(all []Gap) (merges []Merge) {
	ended := settled(all, func(g Gap) bool { return g.Marks.Input == Import })
	slices.SortFunc(ended, func(a, b Gap) int { return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), a.Opened.Compare(b.Opened)) })
	for i := len(ended) - 1; i >= ApartMax; i-- {
		if ended[i].Tenant == ended[i-ApartMax].Tenant {
			ended[i-1].Widen(&ended[i])
			merges = append(merges, Merge{ended[i-1], ended[i].ID})
		}
	}
	return merges
}

// MergeOverlapping merges the lost gaps of some causes that overlap and say the same. The first stays.
func MergeOverlapping(all []Gap, causes ...Cause) (merges []Merge) {
	lost := settled(all, func(g Gap) bool { return slices.Contains(causes, cmp.Or(g.Marks.Input, g.Cause)) })
	slices.SortStableFunc(lost, func(a, b Gap) int { return cmp.Or(cmp.Compare(a.Min, b.Min), a.Opened.Compare(b.Opened)) })
	last := map[[3]string]*Gap{}
	for _, g := range lost {
		key := [3]string{g.Tenant, string(g.Cause), g.Source}
		if g.Cause == Recording {
			key[2] = strings.Join(g.Names, " ")
		}
		if first := last[key]; first != nil && g.Min <= first.Max {
			first.Widen(&g)
			merges = append(merges, Merge{*first, g.ID})
		} else {
			last[key] = &g
		}
	}
	return merges
}

// Widen makes g cover another gap too.
func (g *Gap) Widen(other *Gap) {
	g.Min = min(g.Min, other.Min)
	g.Max = max(g.Max, other.Max)
	g.Matchers = slices.DeleteFunc(slices.Clone(g.Matchers), func(m *labels.Matcher) bool {
		return !slices.ContainsFunc(other.Matchers, func(o *labels.Matcher) bool { return o.String() == m.String() })
	})
	if len(g.Names) == 0 || len(other.Names) == 0 {
		g.Names = nil
	} else if !slices.Equal(g.Names, other.Names) {
		g.Names = mergeNames(g.Names, other.Names)
	}
	if g.Cause == Import && NamesBytes(g.Names...) > NamesBytesMax { // One gap may stand for any number of imports.
		g.Names = nil
	}
	if other.Ended.After(g.Ended) {
		g.Ended = other.Ended
	}
	g.Ordered = g.Ordered && other.Ordered
	g.Marks.Moved = g.Marks.Moved && other.Marks.Moved
	if g.Marks.Content != other.Marks.Content {
		g.Marks.Content = ""
	}
	if g.Marks.Spared.String() != other.Marks.Spared.String() {
		g.Marks.Spared = nil
	}
}

// mergeNames returns the union of two sorted lists. A read calls it for each change of a gap, which may have thousands of names.
func mergeNames(a, b []string) []string {
	all := make([]string, 0, max(len(a), len(b)))
	for _, name := range a {
		for ; len(b) > 0 && b[0] <= name; b = b[1:] {
			if b[0] != name {
				all = append(all, b[0])
			}
		}
		all = append(all, name)
	}
	return append(all, b...)
}
