package recall

import (
	"cmp"
	"maps"
	"slices"

	"github.com/varve-db/varve/model/policy"
)

// deposit is what a peer keeps for this region.
type deposit struct {
	// At is a time at which these were the declarations, in Unix milliseconds.
	At int64 `json:"at"`
	// Policies are those that name the peer. Others are the regions that the remaining ones name.
	Policies map[string]policy.Policy `json:"policies,omitempty"`
	Others   []string                 `json:"others,omitempty"`
}

// answer is a peer's deposit. Without one At is 0, and Shared has the peer's keyspaces that name this region.
type answer struct {
	deposit
	Shared []string `json:"shared,omitempty"`
}

// progress is the stored row.
type progress struct {
	Store string `json:"store"`
	// Blank says that the store is new, and does not know yet which keyspaces have regions. Restored is for a backup.
	Blank    bool `json:"blank,omitempty"`
	Restored bool `json:"restored,omitempty"`
	// Heard has deposit.At of each peer that has answered. Others is that of the latest deposit.
	Heard  map[string]int64 `json:"heard"`
	Others []string         `json:"others,omitempty"`
	// Owed are the keyspaces that have yet to be declared here.
	Owed map[string]owed `json:"owed"`
	// Seen are those that this store has declared while a peer has yet to answer. So its deposit undoes no deletion.
	Seen []string `json:"seen,omitempty"`
}

// owed is a keyspace that a peer has told of. Without a Policy only an operator can declare it.
type owed struct {
	Peer   string         `json:"peer"`
	Policy *policy.Policy `json:"policy,omitempty"`
	Error  string         `json:"error,omitempty"` // of the last try
}

// seenMax bounds progress.Seen at 16 times the keyspaces with regions. The oldest names go.
const seenMax = 4096

func regionsOf(p policy.Policy) (all []string) {
	for _, rule := range p.Parts() {
		all = append(all, rule.Regions...)
	}
	return all
}

func (p *progress) unheard(peers []string) []string {
	return slices.DeleteFunc(slices.Clone(peers), func(peer string) bool {
		_, heard := p.Heard[peer]
		return heard
	})
}

func (p *progress) latest() (at int64) {
	for _, one := range p.Heard {
		at = max(at, one)
	}
	return at
}

// awaited returns the peers that may know of further keyspaces. Without any deposit, all may.
func (p *progress) awaited(peers []string) []string {
	return slices.DeleteFunc(p.unheard(peers), func(peer string) bool { return p.latest() > 0 && !slices.Contains(p.Others, peer) })
}

// next returns the progress after some answers. Declared has the present policies.
func (p *progress) next(answers map[string]answer, peers []string, declared map[string]policy.Policy) *progress {
	n := *p
	n.Heard = maps.Clone(p.Heard)
	n.Owed = maps.Clone(p.Owed)
	n.Seen = slices.Clone(p.Seen)
	latestFirst := func(a, b string) int { return cmp.Or(cmp.Compare(answers[b].At, answers[a].At), cmp.Compare(a, b)) }
	for _, peer := range slices.SortedFunc(maps.Keys(answers), latestFirst) {
		n.learn(peer, answers[peer])
	}
	for name, one := range declared {
		if o := n.Owed[name]; o.Policy == nil || !o.Policy.Equal(one) { // Else a declaration may have broken off, and is repeated.
			delete(n.Owed, name)
		}
		if len(one.Regions) > 0 && !slices.Contains(n.Seen, name) {
			n.Seen = append(n.Seen, name)
		}
	}
	n.Seen = n.Seen[max(len(n.Seen)-seenMax, 0):]
	if len(n.unheard(peers)) == 0 {
		n.Seen = nil
	}
	n.Blank = n.Blank && len(n.awaited(peers)) > 0
	return &n
}

func (p *progress) learn(peer string, a answer) {
	if a.At > p.latest() {
		p.Others = a.Others
	}
	for name, declared := range a.Policies {
		// A later deposit with another region of the keyspace would have it, unless it was changed or deleted.
		outdated := slices.ContainsFunc(regionsOf(declared), func(other string) bool { return p.Heard[other] > a.At })
		if !outdated && p.Owed[name].Policy == nil && !slices.Contains(p.Seen, name) {
			p.Owed[name] = owed{Peer: peer, Policy: &declared}
		}
	}
	for _, name := range a.Shared {
		if _, known := p.Owed[name]; p.Blank && !known && !slices.Contains(p.Seen, name) {
			p.Owed[name] = owed{Peer: peer}
		}
	}
	p.Heard[peer] = a.At
}

// depositFor returns a deposit without its time. It also has what this store has yet to take back.
func (p *progress) depositFor(peer string, peers []string, declared map[string]policy.Policy) deposit {
	all := map[string]policy.Policy{}
	for name, o := range p.Owed {
		if o.Policy != nil {
			all[name] = *o.Policy
		}
	}
	maps.Copy(all, declared)
	d := deposit{Policies: map[string]policy.Policy{}}
	if p.Blank {
		d.Others = p.awaited(peers)
	}
	for name, one := range all {
		if regions := regionsOf(one); slices.Contains(regions, peer) {
			d.Policies[name] = one
		} else {
			d.Others = append(d.Others, regions...)
		}
	}
	slices.Sort(d.Others)
	d.Others = slices.Compact(d.Others)
	return d
}
