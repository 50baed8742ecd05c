package ha

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
)

// Pair is the status of a pair.
type Pair struct {
	Labels   string    `json:"pair"`
	Elected  string    `json:"elected"`
	Since    time.Time `json:"since"` // the last switch, or the first election
	Previous string    `json:"previous,omitempty"`
	Switches int64     `json:"switches"`
	// Basis is "up" if that series has shown that the labels are a sender's, and "guess" if a request had no others.
	Basis string `json:"basis,omitempty"`
	// Replicas are those that have written to the present home in the last minutes.
	Replicas []Replica `json:"replicas"`
	Refusal  string    `json:"refusal,omitempty"` // why the elected replica's last request failed
	// Uncertain has the times in which a buffer was lost, or samples got no seam.
	Uncertain []Uncertain `json:"uncertain,omitempty"`
	// Problems name the replicas that lag, the senders that are no replicas of the elected one, and the recent uncertain times.
	Problems []string `json:"problems,omitempty"`
}

// Replica is the status of one sender of a pair.
type Replica struct {
	Name          string    `json:"name"`
	LastWrite     time.Time `json:"lastWrite"`
	BufferedBytes int64     `json:"bufferedBytes"`
	// LagSeconds is how far its samples were behind those of the newest replica, at its last write.
	LagSeconds float64 `json:"lagSeconds"`
	// Foreign says that it sends series which the elected replica does not send.
	Foreign bool `json:"foreign,omitempty"`
}

// statusWait bounds how long the status waits for a shard.
const statusWait = 5 * time.Second

// Pairs returns the pairs of a tenant, and a warning for each shard that has not responded. Until a
// cluster has grown, only its leader knows them.
func (t *Tracker) Pairs(ctx context.Context, tenant string) (all []Pair, warnings []string) {
	shards := []placement.Number{placement.First}
	if d := t.options.Shards.Directory; d != nil {
		shards = slices.Compact(append(shards, d.Newest().Working()...))
	}
	ask := func(ctx context.Context, shard placement.Number) ([]Pair, error) {
		return t.pairsAt(ctx, shard, tenant)
	}
	byLabels := map[string]Pair{}
	for _, r := range call.Each(ctx, shards, ask) { // The rows come first, and homes know more.
		for _, p := range r.Reply {
			byLabels[p.Labels] = p
		}
		if r.Err != nil {
			warnings = append(warnings, fmt.Sprintf("the HA pairs of shard %d are missing: %v", r.From, r.Err))
		}
	}
	all = slices.AppendSeq([]Pair{}, maps.Values(byLabels))
	slices.SortFunc(all, func(a, b Pair) int { return cmp.Compare(a.Labels, b.Labels) })
	return all, warnings
}

// pairsAt returns the pairs of a tenant that the leader of a shard knows.
func (t *Tracker) pairsAt(ctx context.Context, shard placement.Number, tenant string) ([]Pair, error) {
	if t.leads(shard) {
		return t.known(tenant)
	}
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	return methodStatus.Ask(ctx, t.call, shard, call.Raw(tenant))
}

// known returns the pairs of a tenant whose rows this node has, and then those whose home it is.
func (t *Tracker) known(tenant string) (all []Pair, err error) {
	err = t.eachRow(tenant, func(_ []byte, k key, r row) {
		if !t.expired(r) {
			one := newPair(k, r)
			one.addDoubts(lostBuffers(r.Leases), t)
			all = append(all, one)
		}
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	for k, p := range t.pairs {
		if k.Tenant != tenant || p.row.Replica == "" {
			continue
		}
		if _, _, here := t.home(k); !here {
			continue
		}
		one := newPair(k, p.row)
		if p.proven {
			one.Basis = basisUp
		}
		for _, name := range slices.Sorted(maps.Keys(p.replicas)) {
			r := p.replicas[name]
			one.Replicas = append(one.Replicas, Replica{name, r.heard.UTC(), r.bytes, r.lag.Seconds(), !r.foreign.IsZero()})
			one.Problems = append(one.Problems, t.problemsLocked(p, name)...)
		}
		one.addDoubts(p.doubtsLocked(), t)
		if p.refusal != nil {
			one.Refusal = p.refusal.Error()
		}
		all = append(all, one)
	}
	return all, err
}

func newPair(k key, r row) Pair {
	since := time.UnixMilli(r.Since).UTC()
	p := Pair{Labels: k.Pair, Elected: r.Replica, Since: since, Previous: r.Previous, Switches: r.Switches, Replicas: []Replica{}}
	if r.Proven {
		p.Basis = basisUp
	} else if r.Guessed {
		p.Basis = basisGuess
	}
	return p
}

// Unpaired is a replica label that is stored, so that each replica has series of its own.
type Unpaired struct {
	Label  string   `json:"label"`
	Values []string `json:"values"` // some of them
	Advice string   `json:"advice"`
}

const (
	// unpairedWithin is how recent a sample has to be for Unpaired.
	unpairedWithin = 5 * time.Minute
	valuesShown    = 4
)

// Unpaired finds the usual replica labels, and the one of the options, among recent series. It asks the
// index, so writes pay nothing for it.
func (t *Tracker) Unpaired(ctx context.Context, samples storage.Queryable) ([]Unpaired, error) {
	now := t.options.Now()
	q, err := samples.Querier(now.Add(-unpairedWithin).UnixMilli(), now.Add(unpairedWithin).UnixMilli())
	if err != nil {
		return nil, err
	}
	defer func() { _ = q.Close() }() // it was only read
	names := []string{"prometheus_replica", "__replica__"}
	if own := t.options.ReplicaLabel; own != "" && !slices.Contains(names, own) {
		names = append(names, own)
	}
	found := []Unpaired{}
	for _, name := range names {
		values, _, err := q.LabelValues(ctx, name, &storage.LabelHints{Limit: valuesShown})
		if err != nil {
			return nil, err
		}
		if len(values) == 0 {
			continue
		}
		advice := fmt.Sprintf("set ha.replica-label to %s", name)
		if name == t.options.ReplicaLabel {
			advice = "send them by remote write, with one of the labels in ha.pair-labels"
		}
		advice = fmt.Sprintf("series with the label %s are stored once for each replica, so sums over an HA pair double: %s", name, advice)
		found = append(found, Unpaired{name, values[:min(len(values), valuesShown)], advice})
	}
	return found, nil
}
