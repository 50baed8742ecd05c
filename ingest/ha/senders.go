package ha

import (
	"cmp"
	"context"
	"iter"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest/remotewrite"
)

// The labels cluster and prometheus name a pair, but exporters set them too. Envoy, for one, has a value of
// cluster for each upstream. If each value made a pair, one sender would use up PairsMax and lock others out.
//
// A request is divided into groups by those labels and the replica. attribute finds each group's pair:
//
//  1. If the series up has proven all pairs before, nothing is in doubt (learn). That is the usual case.
//  2. Otherwise the roster reads the stored pairs, since other nodes may have seen an up (adopt).
//  3. A group with an up proves its pair (learn again).
//  4. Each other group is judged (target). With a sign of an exporter it joins its sender's pair.
//     Without one it becomes a guessed pair, which later requests may refute.
//
// Invariants:
//
//   - No group is dropped here, and no series changes its labels. Only the election that it follows changes.
//   - A group whose pair has proofUp never moves.
//   - A roster is a cache. It may begin anew at any time, and learns again from the rows and from up.

const (
	// rosterEvery is how often a node reads a tenant's pairs, while requests have labels in doubt.
	rosterEvery = time.Minute
	// A roster begins anew above rosterBytesMax of names. It remembers exportedMax values of exporters.
	rosterBytesMax, exportedMax = 4 << 20, 1 << 16
	// While the rosters of a tenant exceed rostersBytesMax together, each one above its share begins anew.
	rostersBytesMax = 8 * rosterBytesMax
	// nameBytes is about what a name takes in a roster beside its text, and exportedBytes a value of an exporter.
	nameBytes, exportedBytes = 128, 24
)

// Pair.Basis says why the default pair labels name a sender. An election that release 0.3.0 has stored has none.
const basisUp, basisGuess = "up", "guess"

// proof says how sure it is that some labels name a sender.
type proof uint8

const (
	proofNone proof = iota
	proofWeak       // they have an election, or all series of a request had them
	proofUp         // the series up had them, whose labels no exporter chooses
	proofBare       // up had them without the label in question, so the sender has no such external label
)

// rosters are those of a tenant: one for each set of forced labels.
type rosters struct {
	byLabels map[forced]*roster
	charged  atomic.Int64
}

// roster tells a sender's cluster and prometheus labels from an exporter's. Prometheus adds an
// external label only to series that lack it, so a single series does not show whose label it has.
type roster struct {
	mu      sync.Mutex
	used    time.Time
	read    time.Time // when the stored pairs were read
	pairs   map[string]standing
	proven  int // of pairs
	origins map[senderName]*origin
	// twins has a pair in the replica's place if one of its replicas has several pairs, so that all its replicas are treated alike.
	twins    map[senderName]proof
	exported map[uint64]struct{} // the hashes of the pairs that an exporter's label would make
	bytes    int64               // of pairs, origins and twins
	charged  int64
	ofTenant *atomic.Int64 // rosters.charged
}

// standing is what a roster knows of a pair.
type standing struct {
	proof proof
	// guessed is a replica of the pair, if nothing but a request with no other labels has made the pair.
	guessed string
}

type group = remotewrite.Group

// senderName is what the series of a sender have in common if an exporter sets the labels that are anyValue here.
// A label is as in `cluster="c"`, or empty. Several senders may share a name.
type senderName struct{ cluster, prometheus, replica string }

// unnamed is the pair for exporters' series whose senders have no label in common.
const anyValue, unnamed = "*", `{cluster=""}`

// origin has the pairs in which a senderName is known to write.
type origin struct {
	proof proof  // the best of them
	pair  string // that has this proof
	bare  bool   // one lacks the labels in question
}

// labelsOf returns the two default labels in the name of a pair, and the forced labels that follow them.
func labelsOf(pair string) (cluster, prometheus, others string) {
	others = strings.TrimSuffix(strings.TrimPrefix(pair, "{"), "}")
	cluster, others = cutLabel(others, "cluster=")
	prometheus, others = cutLabel(others, "prometheus=")
	return cluster, prometheus, others
}

// cutLabel splits the first label off a list, if that label begins with prefix. One with an empty value counts as none.
func cutLabel(list, prefix string) (label, rest string) {
	if !strings.HasPrefix(list, prefix) {
		return "", list
	}
	value, _ := strconv.QuotedPrefix(list[len(prefix):])
	end := len(prefix) + len(value)
	if len(value) > len(`""`) {
		label = list[:end]
	}
	return label, strings.TrimPrefix(list[end:], ", ")
}

// namesOf returns the names that the sender of some series may have, the likeliest first. Bare says for each
// that the series lack the labels in question.
func namesOf(pair, replica string) (names [3]senderName, bare [3]bool) {
	c, p, _ := labelsOf(pair)
	return [3]senderName{{anyValue, p, replica}, {c, anyValue, replica}, {anyValue, anyValue, replica}}, [3]bool{c == "", p == "", false}
}

// doubts yields the names under which an exporter would have set a label that some series have.
func doubts(pair, replica string) iter.Seq[senderName] {
	return func(yield func(senderName) bool) {
		names, bare := namesOf(pair, replica)
		bare[2] = bare[0] || bare[1] // An exporter has set both labels only if the series has both.
		for i, name := range names {
			if !bare[i] && !yield(name) {
				return
			}
		}
	}
}

// in returns the key of roster.twins.
func (n senderName) in(pair string) senderName { return senderName{n.cluster, n.prometheus, pair} }

// defaultLabels reports whether the pair labels are those of which each may be an exporter's.
func (t *Tracker) defaultLabels() bool {
	names := t.options.PairLabels
	return len(names) == 2 && names[0] == "cluster" && names[1] == "prometheus"
}

// attribute has the groups with an exporter's label join the pair of their sender, and reports whether any has.
func (t *Tracker) attribute(ctx context.Context, tenant string, f forced, d *remotewrite.Divider, groups []group) ([]group, bool, error) {
	r, now := t.roster(tenant, f), t.options.Now()
	if r == nil {
		return groups, false, nil
	}
	r.mu.Lock()
	defer func() {
		if r.ofTenant.Load() > rostersBytesMax && r.size() > rostersBytesMax/PairsMax {
			r.reset()
		}
		t.chargeRosterLocked(r, r.size())
		r.mu.Unlock()
	}()
	if r.pairs == nil || r.bytes > rosterBytesMax {
		r.reset()
	}
	if r.learn(groups, nil) {
		return groups, false, nil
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
			r.adopt(f.own(stored), now)
		} else if !known { // Without any list, this node could guess against what the others know.
			return nil, false, tryAgain("the HA pairs of the tenant cannot be read (%s), send the samples again", err.Error())
		}
	}
	if !r.learn(groups, d.Carrying("up")) && r.settle(groups) {
		return d.Merge(), true, nil
	}
	return groups, false, nil
}

// roster returns nil if the tenant has no room for a further one. Every value of the pair labels then names a pair.
func (t *Tracker) roster(tenant string, f forced) *roster {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.rosters[tenant]
	if all == nil {
		all = &rosters{byLabels: map[forced]*roster{}}
		t.rosters[tenant] = all
	}
	r := all.byLabels[f]
	if r == nil {
		tooLong := len(f.cluster)+len(f.prometheus)+len(f.others) > nameBytesMax // Its pairs are refused.
		tooMany := f != (forced{}) && len(all.byLabels) > PairsMax               // Senders without forced labels always get theirs.
		if tooLong || tooMany {
			return nil
		}
		r = &roster{ofTenant: &all.charged}
		all.byLabels[f] = r
	}
	r.used = t.options.Now()
	return r
}

// chargeRosterLocked sets what a roster is charged. The caller holds the roster's mutex.
func (t *Tracker) chargeRosterLocked(r *roster, size int64) {
	t.options.Memory.Add(size)
	t.options.Memory.Give(r.charged)
	r.ofTenant.Add(size - r.charged)
	r.charged = size
}

// sweepRostersLocked forgets the rosters of silent senders.
func (t *Tracker) sweepRostersLocked(now time.Time) {
	for tenant, all := range t.rosters {
		for f, r := range all.byLabels {
			if now.Sub(r.used) > forgetAfter {
				r.mu.Lock()
				t.chargeRosterLocked(r, 0)
				r.mu.Unlock()
				delete(all.byLabels, f)
			}
		}
		if len(all.byLabels) == 0 {
			delete(t.rosters, tenant)
		}
	}
}

// describe tells the home of a request what this node knows of its pair.
func (t *Tracker) describe(q *request) {
	if !t.defaultLabels() {
		return
	}
	r, pair := t.roster(q.tenant.Name, q.forced), q.forced.inRoster(q.Pair)
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.pairs[pair]
	q.Proven = s.proof == proofUp
	q.Guessed = s.guessed != ""
	q.Others = len(r.pairs) > 1 || q.forced != forced{} // The sender may have set the same labels itself until now.
	onlyGuessed := s.proof == proofWeak && q.Guessed
	for name := range doubts(pair, s.guessed) { // Other nodes may send these series to the sender's pair.
		o := r.origins[name]
		if o == nil {
			continue
		}
		betterProven := onlyGuessed && o.proof >= proofUp
		if o.bare || betterProven {
			q.Guests = true
		}
	}
}

func (r *roster) size() int64 { return r.bytes + exportedBytes*int64(len(r.exported)) }

func (r *roster) reset() {
	r.pairs = map[string]standing{}
	r.proven = 0
	r.origins = map[senderName]*origin{}
	r.twins = map[senderName]proof{}
	r.exported = map[uint64]struct{}{}
	r.read = time.Time{}
	r.bytes = 0
}

// adopt makes the stored pairs the ones with a weak proof, unless they have a better one.
func (r *roster) adopt(stored []Pair, now time.Time) {
	for pair, s := range r.pairs {
		if s.proof == proofWeak {
			delete(r.pairs, pair)
			r.bytes -= int64(nameBytes + len(pair))
		}
	}
	for _, p := range stored {
		s := standing{proof: proofWeak}
		switch p.Basis {
		case basisUp:
			s.proof = proofUp
		case basisGuess:
			s.guessed = p.Elected
		}
		r.note(p.Labels, p.Elected, s)
		if p.Previous != "" {
			r.note(p.Labels, p.Previous, s)
		}
		for _, replica := range p.Replicas {
			r.note(p.Labels, replica.Name, s)
		}
	}
	r.read = now
}

// note records that a replica writes in a pair.
func (r *roster) note(pair, replica string, s standing) {
	if len(pair)+len(replica) > nameBytesMax { // It is refused.
		return
	}
	if before := r.pairs[pair]; before.proof < s.proof {
		r.pairs[pair] = standing{s.proof, cmp.Or(before.guessed, s.guessed)}
		if before.proof == proofNone {
			r.bytes += int64(nameBytes + len(pair))
		}
		if s.proof == proofUp {
			r.proven++
		}
	}
	names, bare := namesOf(pair, replica)
	for i, name := range names {
		o, p := r.origins[name], s.proof
		if o == nil {
			o = new(origin)
			r.origins[name] = o
			r.bytes += int64(nameBytes + len(pair) + len(replica))
		}
		if bare[i] && pair != unnamed { // target makes up the pair unnamed, so it tells nothing of a sender.
			o.bare = true
		}
		if bare[i] && p == proofUp {
			p = proofBare
		}
		if p > o.proof {
			o.proof = p
			o.pair = pair
		} else if p == o.proof && pair != o.pair { // Two clusters may both call a replica prometheus-0.
			r.noteTwin(name.in(pair), p)
			r.noteTwin(name.in(o.pair), p)
		}
	}
}

// noteTwin records that a pair has a replica in common with another pair of the same proof.
func (r *roster) noteTwin(name senderName, p proof) {
	if r.twins[name] == proofNone {
		r.bytes += nameBytes
	}
	r.twins[name] = max(r.twins[name], p)
}

// learn notes the groups whose labels are certain, and reports whether all are. Up may be nil.
func (r *roster) learn(groups []group, up []bool) (certain bool) {
	certain = true
	for i, g := range groups {
		if !ofPair(g) {
			continue
		}
		known := r.pairs[g.Pair].proof
		hasUp := up != nil && up[i]
		ownUp := hasUp && (known != proofNone || !r.federated(g, len(groups) > 1))
		if known == proofUp || ownUp {
			r.note(g.Pair, g.Replica, standing{proof: proofUp})
		} else {
			certain = false
		}
	}
	return certain
}

// federated reports whether a new pair with an up has to join a known sender. A sender that federates has the up of
// other servers, with their labels. These leave a tenth of the pairs to senders that write for themselves.
func (r *roster) federated(g group, mixed bool) bool {
	_, exported := r.exported[xxhash.Sum64String(g.Pair)]
	crowded := r.proven >= PairsMax-PairsMax/10
	mayFederate := mixed || exported
	return crowded && mayFederate && r.find(g, proofUp) != nil
}

// find returns a sender with some proof whose exporter could have given a group its labels, or nil.
func (r *roster) find(g group, least proof) *origin {
	for name := range doubts(g.Pair, g.Replica) {
		if o := r.origins[name]; o != nil && o.proof >= least {
			return o
		}
	}
	return nil
}

// settle decides the groups in doubt, and reports whether it has moved any to another pair.
func (r *roster) settle(groups []group) (moved bool) {
	counts := map[senderName]int{}
	for _, g := range groups {
		names, _ := namesOf(g.Pair, g.Replica)
		for _, name := range names {
			counts[name]++
		}
		if s := r.pairs[g.Pair]; s.proof == proofWeak { // The replica may be new to the pair.
			r.note(g.Pair, g.Replica, s)
		}
	}
	shared := map[senderName]string{}
	for i, g := range groups {
		if target := r.target(g, counts, shared); target != g.Pair {
			groups[i].Pair = target
			moved = true
		}
	}
	return moved
}

// refuted reports whether a guessed pair has turned out to be an exporter's: its values have come in one request with
// others, and the replica that made it is a sender with up.
func (r *roster) refuted(g group, counts map[senderName]int) bool {
	s := r.pairs[g.Pair]
	if s.proof != proofWeak || s.guessed == "" || r.find(group{Pair: g.Pair, Replica: s.guessed}, proofUp) == nil {
		return false
	}
	_, exported := r.exported[xxhash.Sum64String(g.Pair)]
	for name := range doubts(g.Pair, g.Replica) {
		exported = exported || counts[name] > 1
	}
	return exported
}

// target returns the pair for a group. Counts has the groups of its request by name, and shared spares allocations.
func (r *roster) target(g group, counts map[senderName]int, shared map[senderName]string) string {
	least := proofWeak // of a sender that the group may join
	if r.refuted(g, counts) {
		least = proofUp
	} else if s := r.pairs[g.Pair]; s.proof != proofNone || !ofPair(g) {
		// A guess ends for all replicas when its sender turns out to have no such label.
		if o := r.find(group{Pair: g.Pair, Replica: s.guessed}, proofBare); o != nil && s.proof == proofWeak {
			return o.pair
		}
		return g.Pair
	}
	// The pair is new or refuted. Look for signs of an exporter, and for the likeliest sender.
	hash := xxhash.Sum64String(g.Pair)
	_, exported := r.exported[hash]
	var best *origin
	var name senderName
	for n := range doubts(g.Pair, g.Replica) {
		o := r.origins[n]
		mixed := counts[n] > 1 // One request has several values, while an external label has one.
		if o != nil && o.proof < least {
			o = nil
		}
		if mixed && !exported && len(r.exported) < exportedMax {
			r.exported[hash] = struct{}{} // A later request may have this value alone.
		}
		senderLacksLabel := o != nil && o.bare
		wouldBeRefused := o != nil && len(r.pairs) >= PairsMax // Joining the sender keeps the samples.
		exported = exported || mixed || senderLacksLabel || wouldBeRefused

		// The first name with a known sender wins. Without one, the first mixed name does, or else the first of all.
		first := name.replica == ""
		firstMixed := mixed && counts[name] == 1
		wins := o != nil || first || firstMixed
		if best == nil && wins {
			best = o
			name = n
		}
	}
	oneSender := best != nil && r.twins[name.in(best.pair)] < best.proof
	switch {
	case !exported: // It may be a new sender whose up is yet to come.
		r.note(g.Pair, g.Replica, standing{proofWeak, g.Replica})
		return g.Pair
	case oneSender:
		return best.pair
	case shared[name] == "": // Senders that cannot be told apart share the pair without the label in question.
		shared[name] = unnamed
		if common := strings.Trim(name.cluster+name.prometheus, anyValue); common != "" {
			shared[name] = "{" + common + "}"
		}
	}
	return shared[name]
}
