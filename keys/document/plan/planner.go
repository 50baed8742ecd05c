package plan

import (
	"context"
	"slices"

	"github.com/varve-db/varve/keys/document/collation"
	"github.com/varve-db/varve/keys/document/indexkey"
	"github.com/varve-db/varve/keys/document/match"
	"github.com/varve-db/varve/keys/document/order"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
)

// These bound the work of planning, whatever the filter is.
const (
	// BranchesMax is the largest $or that becomes a union.
	BranchesMax = 512
	// unionWorkMax bounds the conditions and intervals that all scans of unions are made from.
	unionWorkMax  = 1 << 20
	seedsMax      = 8
	conditionsMax = 64 // on one index
)

var idPath = value.Path{"_id"}

// Index is what the planner knows of an index. An entry is the values and then the id. Its key
// is Prefix and the entry, but a unique index has the id in the row's value. Index 0 is the
// documents themselves, under Prefix and the id.
type Index struct {
	ID             uint32
	Name           string
	Prefix         []byte
	Fields         []indexkey.Field
	Unique, Sparse bool
	Partial        *match.Filter

	Arrays     []indexkey.Arrays // by field; nil if there are none
	Entries    int64
	Statistics *Statistics // may be nil
	Unusable   string      // why, if it is
}

// Documents returns index 0. Its ids are keys of the collection's collation.
func Documents(prefix []byte, count int64, texts *collation.Collation) Index {
	return Index{Name: "_id_", Prefix: prefix, Fields: []indexkey.Field{{Path: idPath, Collation: texts}}, Unique: true, Entries: count}
}

// Primary reports whether the rows of the index are the documents.
func (x *Index) Primary() bool { return x.ID == 0 }

func (x *Index) idInValue() bool { return x.Unique && !x.Primary() }

func (x *Index) arrays(field int) indexkey.Arrays {
	if field < len(x.Arrays) {
		return x.Arrays[field]
	}
	return 0
}

// Query is what a plan is made for.
type Query struct {
	Filter *match.Filter // nil matches all
	Order  *order.Order  // nil takes any
	// Collation is that of the filter and the order.
	Collation *collation.Collation
	// Limit is how many matches are needed, skipped ones included; 0 means all.
	Limit int64
	// Skip is how many of the first matches are only counted.
	Skip int64
	// CountOnly says that nobody needs the documents.
	CountOnly bool
	// Group needs a query without a limit.
	Group Group
	// SortDocumentsMax is how many documents fit into the memory of a sort.
	SortDocumentsMax float64
	// DocumentBytes is their mean size. UncachedShare is the part of them that the cache cannot hold.
	DocumentBytes, UncachedShare float64
	// Hint is the index to use. Natural, 1 or -1, asks for a collection scan in that direction.
	Hint    *Index
	Natural int
}

// Planner holds the plans of one query.
type Planner struct {
	reader   kv.Reader
	indexes  []Index
	query    Query
	filter   conjunction
	plans    []*Plan
	refusals []refusal
	progress
}

// refusal says why an index gives no plan.
type refusal struct {
	index  *Index
	reason string
}

// New lists the plans of a query. indexes begins with Documents.
func New(reader kv.Reader, indexes []Index, query Query) *Planner {
	p := &Planner{reader: reader, indexes: indexes, query: query, progress: progress{needed: float64(query.Limit)}}
	if query.Filter != nil {
		p.filter = newConjunction(query.Filter.Root.Children, query.Filter.Collation())
	}
	if query.CountOnly {
		for _, c := range p.filter.conditions {
			c.tightenNull()
		}
	}
	if query.Group.Items { // a sparse index has all documents that count
		p.filter.conditions = append(p.filter.conditions, &condition{path: query.Group.Path, values: allValues, present: true})
	}
	if query.Natural != 0 {
		p.plans = []*Plan{p.CollectionScan(query.Natural < 0, "the hint requests it")}
		return p
	}
	for i := range indexes {
		if query.Hint == nil || query.Hint == &indexes[i] {
			p.addScans(&indexes[i])
		}
	}
	p.addUnions()
	p.eachScan(func(s *Scan) { s.measure(s.Index.Statistics) })
	return p
}

// Choose returns the cheapest plan.
func (p *Planner) Choose(ctx context.Context) (*Plan, error) {
	switch {
	case len(p.plans) == 0 && p.query.Hint.Unusable != "":
		return p.CollectionScan(false, "the hinted index cannot be used now"), nil
	case len(p.plans) == 0:
		return nil, value.Errorf(value.BadValue, "hint", "the index %s cannot serve this query: %s", p.query.Hint.Name, p.refusals[0].reason)
	case len(p.plans) == 1 && p.query.Hint != nil:
		p.plans[0].forced = "the hint requests it"
	case len(p.plans) == 1 && p.plans[0].forced == "":
		p.plans[0].forced = "no other plan is possible"
	}
	defer p.decide()
	return p.choose(ctx)
}

// CollectionScan returns the plan that reads all documents. reason says why.
func (p *Planner) CollectionScan(backward bool, reason string) *Plan {
	s := newScan(&p.indexes[0], nil, len(p.filter.parts))
	p.orient(s)
	s.Ordered, s.Backward = p.query.Order == nil || s.Ordered && s.Backward == backward, backward
	s.measure(nil)
	return &Plan{Scans: []*Scan{s}, Sorts: !s.Ordered, decided: estimate{share: 1}, forced: reason}
}

// Fingerprints returns all scans that a plan of the query can have.
func (p *Planner) Fingerprints() map[uint64]*Scan {
	found := map[uint64]*Scan{}
	visit := func(s *Scan) {
		if fingerprint := s.Fingerprint(); found[fingerprint] == nil {
			found[fingerprint] = s
		}
	}
	p.eachScan(visit)
	visit(p.CollectionScan(false, "").Scans[0])
	return found
}

// Continue returns the plan of a query that goes on where a token says.
func Continue(scans []*Scan, sorts bool) *Plan {
	return &Plan{Scans: scans, Sorts: sorts, decided: estimate{share: 1}, forced: "the token continues it"}
}

func (p *Planner) eachScan(visit func(*Scan)) {
	for _, plan := range p.plans {
		if plan.union == nil {
			visit(plan.Scans[0])
		}
		for _, scans := range plan.branches {
			for _, s := range scans {
				visit(s)
			}
		}
	}
}

// addScans adds the plans that read one index.
func (p *Planner) addScans(index *Index) {
	var scans []*Scan
	var reason string
	before := len(p.plans)
	if index.Primary() || p.query.Hint != nil || p.query.Order != nil || p.query.Group.Path != nil || index.mayNarrow(p.filter) {
		scans, reason = p.scans(index, p.filter)
	}
	for _, s := range scans {
		p.orient(s)
		if s.narrows() || index.Primary() || p.query.Hint != nil || p.query.Order != nil && s.Ordered {
			p.addScan(s)
		}
		p.addScan(p.merging(s))
		p.addScan(p.skipping(s))
	}
	if reason == "" && !index.Fields[0].Collation.Same(p.query.Collation) {
		reason = "it has another collation than the query"
	} else if reason == "" {
		reason = "the filter does not bound its first field, and it does not give the order"
	}
	if len(p.plans) == before {
		p.refusals = append(p.refusals, refusal{index, reason})
	}
}

// addScan adds the plan of one scan, which may be nil.
func (p *Planner) addScan(s *Scan) {
	if s != nil {
		p.plans = append(p.plans, &Plan{Scans: []*Scan{s}, Sorts: !s.Ordered})
	}
}

func (p *Planner) addUnions() {
	weight, work := len(p.filter.parts), 0
	for _, c := range p.filter.conditions {
		weight += len(c.values)
	}
	for _, part := range p.filter.parts {
		if n := len(part.Children); part.Op == match.Or && n > 0 && n <= BranchesMax {
			if work += n * weight * len(p.indexes); work <= unionWorkMax {
				p.addUnion(part)
			}
		}
	}
}

// addUnion adds the plan that reads an index for each branch of an $or, if each has one.
func (p *Planner) addUnion(or *match.Node) {
	plan := &Plan{union: or, Sorts: p.query.Order != nil}
	for _, branch := range or.Children {
		parts := []*match.Node{branch}
		if branch.Op == match.And {
			parts = branch.Children
		}
		own := newConjunction(parts, p.filter.collation)
		all := conjunction{slices.Concat(parts, p.filter.parts), slices.Concat(own.conditions, p.filter.conditions), own.collation}
		var choices []*Scan
		for i := range p.indexes {
			if p.query.Hint != nil && p.query.Hint != &p.indexes[i] || !p.indexes[i].mayNarrow(all) {
				continue
			}
			scans, _ := p.scans(&p.indexes[i], all)
			for _, s := range scans {
				// A scan that only the rest of the filter bounds is a plan by itself.
				if s.narrows() && slices.ContainsFunc(s.parts, func(n *match.Node) bool { return slices.Contains(parts, n) }) {
					s.Stops = plan.Sorts && p.orient(s) && p.query.Limit > 0
					choices = append(choices, s)
				}
			}
		}
		if len(choices) == 0 {
			return
		}
		plan.branches, plan.Scans = append(plan.branches, choices), append(plan.Scans, choices[0])
	}
	p.plans = append(p.plans, plan)
}

func (s *Scan) narrows() bool { return s.Bounded() || s.Index.Sparse || s.Index.Partial != nil }

// mayNarrow spares the scans of an index that has nothing to do with a filter.
func (x *Index) mayNarrow(c conjunction) bool {
	return x.Sparse || x.Partial != nil ||
		slices.ContainsFunc(c.conditions, func(one *condition) bool { return slices.Equal(one.path, x.Fields[0].Path) })
}

// scans returns the ways to read an index for a conjunction, or why there is none. An index on
// arrays has several, as the conditions on an array exclude each other.
func (p *Planner) scans(index *Index, c conjunction) ([]*Scan, string) {
	uses, present := index.uses(c.conditions)
	switch {
	case index.Unusable != "":
		return nil, index.Unusable
	case index.Sparse && !present:
		return nil, "it is sparse, and the filter may match documents without its fields"
	case index.Partial != nil && !c.implies(index.Partial.Root, index.Partial.Collation()):
		return nil, "it is partial, and the filter does not imply its condition"
	}
	scans := []*Scan{newScan(index, uses, len(c.parts))}
	for _, seed := range uses {
		if len(scans) < seedsMax && !slices.ContainsFunc(scans, func(s *Scan) bool { return slices.Contains(s.parts, seed.part) }) {
			scans = append(scans, newScan(index, append([]use{seed}, uses...), len(c.parts)))
		}
	}
	return scans, ""
}

// uses returns the conditions that can bound the index, by field, and whether one of them
// needs a field of the index to exist.
func (x *Index) uses(conditions []*condition) (uses []use, present bool) {
	for i, f := range x.Fields {
		for _, c := range conditions {
			if !slices.Equal(c.path, f.Path) || f.Positional && len(c.scopes) > 0 {
				continue
			}
			present = present || c.present
			if !c.values.isAll() && c.fits(f.Collation) && !(c.scalarOnly && x.arrays(i) != 0) && len(uses) < conditionsMax {
				uses = append(uses, use{c, i})
			}
		}
	}
	return uses, present
}
