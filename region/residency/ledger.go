package residency

import (
	"maps"
	"slices"
)

// Everyone stands for all regions in a declaration.
const Everyone = "*"

// Upgraded is the version of an own declaration from release 0.3.0. It is above what peers have assumed, and below any time.
const Upgraded = 1 << 20

// Declaration says where one region allows its data.
type Declaration struct {
	Regions []string `json:"regions"` // sorted
	// Version orders the declarations of one region. Where its time is known, it is that in Unix milliseconds.
	Version int64 `json:"version"`
}

// NewDeclaration returns a declaration of regions in any order.
func NewDeclaration(regions []string, version int64) Declaration {
	if slices.Contains(regions, Everyone) {
		regions = []string{Everyone}
	}
	return Declaration{sortedSet(regions), version}
}

// Names reports whether the declaration allows all of some regions.
func (d Declaration) Names(regions ...string) bool {
	return slices.Contains(d.Regions, Everyone) ||
		!slices.ContainsFunc(regions, func(region string) bool { return !slices.Contains(d.Regions, region) })
}

func (d Declaration) equal(o Declaration) bool {
	return d.Version == o.Version && slices.Equal(d.Regions, o.Regions)
}

// doubts reports whether o names further regions, and may be the older one in spite of its version. That is so if d
// has lost its version, as in a row of release 0.3.0.
func (d Declaration) doubts(o Declaration) bool {
	return d.Version > 0 && d.Version < Upgraded && o.Version >= Upgraded && !d.Names(o.Regions...)
}

// join returns the later of two declarations. Of two with one version it keeps what both name.
func (d Declaration) join(o Declaration) Declaration {
	switch {
	case d.Version > o.Version || d.equal(o):
		return d
	case d.Version < o.Version:
		return o
	}
	return d.within(o, d.Version)
}

// within returns a declaration of the regions that two others both name.
func (d Declaration) within(o Declaration, version int64) Declaration {
	both := slices.DeleteFunc(slices.Concat(d.Regions, o.Regions), func(region string) bool { return !d.Names(region) || !o.Names(region) })
	return NewDeclaration(both, version)
}

// Ledger has the declaration of each region whose writes may be in a store, that of the store's own region included.
type Ledger map[string]Declaration

// Declare returns the ledger after a region's declaration. Now is in Unix milliseconds. It is 0 for a declaration of
// unknown age, which yields to any that a peer knows.
func (l Ledger) Declare(region string, regions []string, now int64) Ledger {
	before, known := l[region]
	d := NewDeclaration(regions, max(now, before.Version+1))
	if known && slices.Equal(before.Regions, d.Regions) {
		return l
	}
	return l.with(region, d)
}

// Renew returns a ledger in which a region's declaration dates from its restore or later. So it replaces the
// declarations that the region made after its backup.
func (l Ledger) Renew(region string, restored int64) Ledger {
	if l[region].Version >= restored {
		return l
	}
	return l.with(region, Declaration{l[region].Regions, restored})
}

// Overrule returns a ledger in which the former regions name some regions too. It is for an operator who answers
// for a lost region. A later declaration of that region counts again.
func (l Ledger) Overrule(regions []string) Ledger {
	next := l
	for region, d := range l {
		if !slices.Contains(regions, region) {
			next = next.Declare(region, slices.Concat(d.Regions, regions), 0)
		}
	}
	return next
}

func (l Ledger) with(region string, d Declaration) Ledger {
	next := make(Ledger, len(l)+1)
	maps.Copy(next, l)
	next[region] = d
	return next
}

// Has reports whether a region's writes may be in the store.
func (l Ledger) Has(region string) bool {
	_, has := l[region]
	return has
}

// Objectors returns the regions that do not name all of some regions, sorted.
func (l Ledger) Objectors(regions ...string) (objectors []string) {
	for region, d := range l {
		if !d.Names(regions...) {
			objectors = append(objectors, region)
		}
	}
	slices.Sort(objectors)
	return objectors
}

// InForce returns the regions of the ledger that all declarations name, sorted.
func (l Ledger) InForce() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l)), func(region string) bool { return len(l.Objectors(region)) > 0 })
}

// Knows reports whether the ledger has a declaration of a region, or a later one.
func (l Ledger) Knows(region string, d Declaration) bool {
	own, has := l[region]
	return has && own.join(d).equal(own) && !d.doubts(own)
}

// Equal reports whether two ledgers have the same declarations.
func (l Ledger) Equal(o Ledger) bool { return maps.EqualFunc(l, o, Declaration.equal) }

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
