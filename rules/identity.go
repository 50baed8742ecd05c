package rules

import (
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/rules/definition"
)

// storedNumbersMax bounds the search for the number in the id of a stored rule.
const storedNumbersMax = 256

// origin describes a rule well enough to find its successor in another definition.
type origin struct {
	// id names the rule in the rows of its group. A successor in the same group keeps it.
	id uint64
	// identity is the kind, name and labels. It is empty if only rows are left of the rule.
	identity    string
	name, query string
	// dialect is that of query in links. Rows do not keep it.
	dialect string
	// fingerprint is set for an alerting rule that has its definition.
	fingerprint uint64
}

func identityOf(d *definition.Group, i int) string {
	identity := d.Rules[i].Record + "\xff" + d.Rules[i].Alert
	d.RuleLabels(i).Range(func(l labels.Label) { identity += "\xff" + l.Name + "\xff" + l.Value })
	return identity
}

// ruleID returns an id. The number tells apart the rules of a group that share an identity.
func ruleID(identity string, number int) uint64 {
	return xxhash.Sum64String(identity + "\xff" + strconv.Itoa(number))
}

// hasIdentity reports whether the rule had this kind, name and labels.
func (o origin) hasIdentity(identity string) bool {
	if o.identity != "" {
		return o.identity == identity
	}
	for number := range storedNumbersMax {
		if ruleID(identity, number) == o.id {
			return true
		}
	}
	return false
}

// definedIn reports whether a group has a rule with the same identity and expression. The group may be nil.
func (o origin) definedIn(d *definition.Group) bool {
	for i := 0; d != nil && i < len(d.Rules); i++ {
		if d.Inputs[i].Shown == o.query && d.RuleName(i) == o.name && o.hasIdentity(identityOf(d, i)) {
			return true
		}
	}
	return false
}

// findPredecessors returns, for each new rule, the index of the rule in before that it continues,
// or -1. Among rules with one identity, the expression decides first and the position second.
func findPredecessors(rules []*rule, before []origin) []int {
	found, unpaired := slices.Repeat([]int{-1}, len(rules)), map[string][]int{}
	for j, old := range before {
		unpaired[old.name] = append(unpaired[old.name], j)
	}
	for _, continues := range []func(r *rule, old origin) bool{
		func(r *rule, old origin) bool { return old.query == r.query && old.id == r.id },
		func(r *rule, old origin) bool { return old.query == r.query && old.hasIdentity(r.identity) },
		func(r *rule, old origin) bool { return old.id == r.id },
		func(r *rule, old origin) bool { return old.hasIdentity(r.identity) },
	} {
		for i, r := range rules {
			candidates := unpaired[r.name]
			for k := 0; k < len(candidates) && found[i] < 0; k++ {
				if continues(r, before[candidates[k]]) {
					found[i] = candidates[k]
					unpaired[r.name] = append(candidates[:k], candidates[k+1:]...)
				}
			}
		}
	}
	return found
}

// assignIDs gives each rule the id of its predecessor. The other rules get ids that no rule in
// before and no retired rule has, so that no two rules share a row.
func (g *Group) assignIDs(before []origin, predecessors []int) {
	used, next := map[uint64]bool{}, map[string]int{}
	for _, old := range before {
		used[old.id] = true
	}
	for _, old := range g.retired {
		used[old.id] = true
	}
	for i, r := range g.rules {
		if j := predecessors[i]; j >= 0 {
			r.id = before[j].id
			continue
		}
		for used[ruleID(r.identity, next[r.identity])] {
			next[r.identity]++
		}
		r.id = ruleID(r.identity, next[r.identity])
		used[r.id] = true
	}
}
