package ha

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	missing "github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// lostEvery is how often the first shard's leader looks for the lost buffers of pairs that have no home.
const lostEvery = time.Minute

// Gaps is the list of gaps.
type Gaps interface {
	// Lose notes a lost gap, and does not wait. Sync returns nil once all notes are stored.
	Lose(missing.Gap)
	Sync(context.Context) error
}

// spill covers the requests of a standby for which the buffer had no room. The zero value has none.
type spill struct {
	from, to int64
	guests   bool
}

func (s *spill) add(h *held) {
	if h.trimmed || h.Oldest > h.Newest {
		return
	}
	if s.to == 0 || h.Oldest < s.from {
		s.from = h.Oldest
	}
	s.to = max(s.to, min(h.Newest, h.arrived.Add(aheadMax).UnixMilli()))
	s.guests = s.guests || h.Guests
}

// loseSpilledLocked notes the gap of a switch whose buffer does not reach back to the previous replica's samples.
// Each series of that replica has ended within the patience before its newest sample.
func (t *Tracker) loseSpilledLocked(p *pair, election row) {
	r := p.replicas[election.Replica]
	if r == nil {
		return
	}
	s := r.spilled
	r.spilled = spill{}
	if previous := p.replicas[election.Previous]; previous != nil {
		s.from = max(s.from, previous.newest-t.patience().Milliseconds())
	}
	if s.to != 0 && s.from <= s.to {
		t.lose(p.key, s, "the HA pair "+p.Pair+" switched while its buffer was full")
	}
}

// listLost stores the gaps of the entries that have ended, and marks those. This node leads the first shard.
func (t *Tracker) listLost(ctx context.Context, k key, leases []lease, now int64) error {
	for i, l := range leases {
		if l.Listed || !l.ended(now) {
			continue
		}
		t.lose(k, spill{l.From, l.Until, l.Guests}, "a node has lost its buffer of the HA pair "+k.Pair)
		if err := t.options.Gaps.Sync(ctx); err != nil {
			return err
		}
		leases[i].Listed = true
	}
	return nil
}

// findLost lists the lost buffers that no home has told of. The next call repeats what fails.
func (t *Tracker) findLost(ctx context.Context) {
	if !t.leads(placement.First) {
		return
	}
	now := t.options.Now().UnixMilli()
	var due []key
	for _, tenant := range t.options.Tenants.Names() {
		_ = t.eachRow(tenant, func(_ []byte, pair key, r row) {
			if slices.ContainsFunc(r.Leases, func(l lease) bool { return !l.Listed && l.ended(now) }) {
				due = append(due, pair)
			}
		})
	}
	for _, pair := range due {
		_, _ = t.changeRow(ctx, change{key: pair, Lease: &leasing{Now: now}})
	}
}

func (t *Tracker) lose(k key, s spill, text string) {
	g := missing.Gap{
		Tenant: k.Tenant, Cause: missing.HA, Source: k.Pair, Opened: time.UnixMilli(s.to), Min: s.from, Max: s.to, Text: text,
		Advice: "If the pair's series have holes, import these times from the standby's own storage, without the replica label. " +
			"Then remove this gap with varve gaps forget.",
	}
	if !s.guests {
		g.Matchers = t.storedLabels(k.Pair)
	}
	t.options.Gaps.Lose(g)
}

// storedLabels returns the labels of a pair that relabelling leaves on its series up.
func (t *Tracker) storedLabels(pair string) (all missing.Matchers) {
	if all.UnmarshalText([]byte(pair)) != nil {
		return nil
	}
	up := labels.NewBuilder(labels.FromStrings(series.MetricName, "up"))
	for _, m := range all {
		up.Set(m.Name, m.Value)
	}
	stored, kept := t.options.Storage.Stored(series.AppendLabels(nil, up.Labels()))
	return slices.DeleteFunc(all, func(m *labels.Matcher) bool { return !kept || m.Value == "" || string(stored.Get(m.Name)) != m.Value })
}
