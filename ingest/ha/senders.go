package ha

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest/remotewrite"
)

const (
	// rosterEvery is how often a node reads a tenant's pairs, while requests have a cluster label in doubt.
	rosterEvery = time.Minute
	// A roster begins anew above rosterBytesMax of names. It remembers exportedMax values of exporters.
	rosterBytesMax, exportedMax = 4 << 20, 1 << 16
	// nameBytes is about what a name takes in a roster beside its text, and exportedBytes a value of an exporter.
	nameBytes, exportedBytes = 128, 24
)

// proof says how sure it is that some labels name a sender.
type proof uint8

const (
	proofNone proof = iota
	proofWeak       // they have an election, or all series of a request had them
	proofUp         // the series up had them, whose labels no exporter chooses
	proofBare       // they have no cluster label, so the sender has no such external label
)

// roster tells a sender's cluster label from an exporter's, for one tenant. Prometheus adds an external
// label only to series that lack it, so a single series does not show whose label it has.
type roster struct {
	mu       sync.Mutex
	used     time.Time
	read     time.Time        // when the stored pairs were read
	pairs    map[string]proof // those with a cluster label
	origins  map[senderName]*origin
	exported map[uint64]struct{} // the hashes of the pairs that an exporter's label would make
	bytes    int64               // of pairs and origins
	charged  int64
}

type group = remotewrite.Group

// senderName is what all series of a sender have in common. Senders in several clusters may share it.
type senderName struct{ rest, replica string }

// origin has the pairs in which a senderName is known to write.
type origin struct {
	proof   proof  // the best of them
	pair    string // that has this proof
	several bool   // another one has it too
	bare    bool   // one has no cluster label
}

// cutCluster returns what follows the cluster label in the name of a pair, as `prometheus="p"}` or `}`.
func cutCluster(pair string) (rest string, found bool) {
	quoted, found := strings.CutPrefix(pair, "{cluster=")
	if !found {
		return strings.TrimPrefix(pair, "{"), false
	}
	text, _ := strconv.QuotedPrefix(quoted)
	return strings.TrimPrefix(quoted[len(text):], ", "), len(text) > len(`""`)
}

func nameOf(g group) (name senderName, clustered bool) {
	rest, clustered := cutCluster(g.Pair)
	return senderName{rest, g.Replica}, clustered
}

// defaultLabels reports whether the pair labels are those under which a cluster label may be an exporter's.
func (t *Tracker) defaultLabels() bool {
	names := t.options.PairLabels
	return len(names) == 2 && names[0] == "cluster" && names[1] == "prometheus"
}

// attribute has the groups with an exporter's cluster label join the pair of their sender.
func (t *Tracker) attribute(ctx context.Context, tenant string, d *remotewrite.Divider, groups []group) ([]group, error) {
	r, now := t.roster(tenant), t.options.Now()
	r.mu.Lock()
	defer func() {
		size := r.bytes + exportedBytes*int64(len(r.exported))
		t.options.Memory.Add(size)
		t.options.Memory.Give(r.charged)
		r.charged = size
		r.mu.Unlock()
	}()
	if r.pairs == nil || r.bytes > rosterBytesMax {
		r.reset()
	}
	if r.learn(groups, nil) {
		return groups, nil
	}
	if now.Sub(r.read) >= rosterEvery {
		known := !r.read.IsZero()
		if known { // Other requests go on with the last list.
			r.read = now
		}
		r.mu.Unlock()
		stored, err := t.pairsAt(ctx, placement.First, tenant)
		r.mu.Lock()
		if err == nil {
			r.adopt(stored, now)
		} else if !known {
			return nil, tryAgain("the HA pairs of the tenant cannot be read (%s), send the samples again", err.Error())
		}
	}
	if !r.learn(groups, d.Carrying("up")) && r.settle(groups) {
		groups = d.Merge()
	}
	return groups, nil
}

func (t *Tracker) roster(tenant string) *roster {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.rosters[tenant]
	if r == nil {
		r = new(roster)
		t.rosters[tenant] = r
	}
	r.used = t.options.Now()
	return r
}

// sweepRostersLocked forgets the rosters of silent tenants.
func (t *Tracker) sweepRostersLocked(now time.Time) {
	for tenant, r := range t.rosters {
		if now.Sub(r.used) > forgetAfter {
			r.mu.Lock()
			t.options.Memory.Give(r.charged)
			r.charged = 0
			r.mu.Unlock()
			delete(t.rosters, tenant)
		}
	}
}

// proven reports whether the series up has shown that a pair's cluster label is a sender's.
func (t *Tracker) proven(k key) bool {
	if _, clustered := cutCluster(k.Pair); !clustered || !t.defaultLabels() {
		return false
	}
	r := t.roster(k.Tenant)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pairs[k.Pair] == proofUp
}

func (r *roster) reset() {
	r.pairs = map[string]proof{}
	r.origins = map[senderName]*origin{}
	r.exported = map[uint64]struct{}{}
	r.read = time.Time{}
	r.bytes = 0
}

// adopt makes the stored pairs the ones with a weak proof.
func (r *roster) adopt(stored []Pair, now time.Time) {
	for pair, p := range r.pairs {
		if p == proofWeak {
			delete(r.pairs, pair)
			r.bytes -= int64(nameBytes + len(pair))
		}
	}
	for _, p := range stored {
		r.note(p.Labels, p.Elected, proofWeak)
		if p.Previous != "" {
			r.note(p.Labels, p.Previous, proofWeak)
		}
		for _, replica := range p.Replicas {
			r.note(p.Labels, replica.Name, proofWeak)
		}
	}
	r.read = now
}

// note records that a replica writes in a pair.
func (r *roster) note(pair, replica string, p proof) {
	if len(pair)+len(replica) > nameBytesMax { // It is refused.
		return
	}
	rest, clustered := cutCluster(pair)
	if before := r.pairs[pair]; clustered && before < p {
		r.pairs[pair] = p
		if before == proofNone {
			r.bytes += int64(nameBytes + len(pair))
		}
	}
	o := r.origins[senderName{rest, replica}]
	if o == nil {
		o = new(origin)
		r.origins[senderName{rest, replica}] = o
		r.bytes += int64(2*nameBytes + 2*len(pair) + len(replica))
	}
	o.bare = o.bare || !clustered
	if p > o.proof {
		*o = origin{proof: p, pair: pair, bare: o.bare}
	} else if p == o.proof && pair != o.pair {
		o.several = true
	}
}

// learn notes the groups whose labels are certain, and reports whether all are. Up may be nil.
func (r *roster) learn(groups []group, up []bool) (certain bool) {
	certain = true
	for i, g := range groups {
		name, clustered := nameOf(g)
		switch {
		case !ofPair(g):
		case !clustered:
			r.note(g.Pair, g.Replica, proofBare)
		case r.pairs[g.Pair] == proofUp, up != nil && up[i] && (r.pairs[g.Pair] != proofNone || !r.crowded(name, proofBare)):
			r.note(g.Pair, g.Replica, proofUp)
		default:
			certain = false
		}
	}
	return certain
}

// crowded reports whether the tenant has no room for a further pair, and a sender has a pair with some proof.
func (r *roster) crowded(name senderName, least proof) bool {
	return len(r.pairs) >= PairsMax && r.origins[name] != nil && r.origins[name].proof >= least
}

// settle decides the groups in doubt, and reports whether it has moved any to another pair.
func (r *roster) settle(groups []group) (moved bool) {
	counts := map[senderName]int{}
	for _, g := range groups {
		name, _ := nameOf(g)
		counts[name]++
		if r.pairs[g.Pair] == proofWeak {
			r.note(g.Pair, g.Replica, proofWeak)
		}
	}
	var last senderName
	target := ""
	for i, g := range groups {
		name, clustered := nameOf(g)
		if !clustered || r.pairs[g.Pair] != proofNone {
			continue
		}
		hash, o := xxhash.Sum64String(g.Pair), r.origins[name]
		_, exported := r.exported[hash]
		if counts[name] == 1 && !exported && (o == nil || !o.bare) && !r.crowded(name, proofWeak) {
			r.note(g.Pair, g.Replica, proofWeak)
			continue
		}
		if counts[name] > 1 && len(r.exported) < exportedMax {
			r.exported[hash] = struct{}{}
		}
		if target == "" || name != last {
			last = name
			target = o.target(name)
		}
		groups[i].Pair = target
		moved = true
	}
	return moved
}

// target returns the pair for a sender's series with an exporter's label. Senders that cannot be told apart share
// the pair without a cluster. O may be nil.
func (o *origin) target(name senderName) string {
	switch {
	case o != nil && !o.several:
		return o.pair
	case name.rest == "}":
		return `{cluster=""}`
	}
	return "{" + name.rest
}
