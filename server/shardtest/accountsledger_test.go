package shardtest

import (
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/tenant"
)

// books is the ledger of TestAccounts. It has all that was sent, and knows no node.
type books struct{ entries []*booking }

// booking is a sample of the series m{g=group,i=name}, or the key name of the keyspace group. Each has a value of its own.
type booking struct {
	group, name string
	key         bool
	time        int64 // of a sample
	value       string
	sent        time.Time

	// shards may have it, and have had it since arrived.
	shards  []placement.Number
	arrived time.Time
	// excuse says why it may be missing.
	excuse string
	// deletion is set if it must be missing.
	deletion *bookedDeletion
}

// bookedDeletion is an acknowledged deletion of series or of a keyspace.
type bookedDeletion struct {
	at time.Time
	// witnesses are the ids of the further shards that know of it.
	witnesses []string
	// excuse says why it may be undone.
	excuse string
	// pending says that its response has named a shard that has yet to carry it out.
	pending bool
}

func (b *booking) id() string {
	if b.key {
		return fmt.Sprintf("key %s/%s", b.group, b.name)
	}
	return fmt.Sprintf("sample %s/%s@%d", b.group, b.name, b.time)
}

func (b *booking) slot() placement.Slot {
	return placement.NewHasher(tenant.Default).Labels(labels.FromStrings("__name__", "m", "g", b.group, "i", b.name))
}

// owner returns the shard to which a map sends it.
func (b *booking) owner(m *placement.Map) placement.Number {
	if b.key {
		return m.OwnerOf(placement.Name{Kind: placement.Keyspace, Name: b.group}, []byte(b.name))
	}
	return m.Owners()[b.slot()]
}

// holders returns the shards on which a map lets it lie.
func (b *booking) holders(m *placement.Map) []placement.Number {
	if b.key {
		return []placement.Number{b.owner(m)}
	}
	slot := b.slot()
	return slices.DeleteFunc(m.Serving(), func(n placement.Number) bool {
		return !slices.ContainsFunc(m.Gives(n), func(h placement.Hold) bool { return h.Slots.Has(slot) && b.time < h.Before })
	})
}

func (l *books) add(b booking) *booking {
	b.value = fmt.Sprint(len(l.entries))
	b.sent = time.Now()
	b.arrived = b.sent
	l.entries = append(l.entries, &b)
	return &b
}

// follow moves the entries that a map takes from their shards.
func (l *books) follow(m *placement.Map) {
	for _, b := range l.entries {
		holders := b.holders(m)
		if slices.ContainsFunc(b.shards, func(n placement.Number) bool { return !slices.Contains(holders, n) }) {
			b.shards = holders
			b.arrived = time.Now()
		}
	}
}

// delete books the deletion of a group. Without a d it was not acknowledged, and may or may not happen.
func (l *books) delete(group string, d *bookedDeletion) {
	for _, b := range l.entries {
		if b.group == group && b.deletion == nil {
			b.deletion = d
			b.excuse = "a deletion was sent"
		}
	}
}

// callIn has the pending deletions count.
func (l *books) callIn() {
	for _, b := range l.entries {
		if b.deletion != nil {
			b.deletion.pending = false
		}
	}
}

func (l *books) hasPending() bool {
	return slices.ContainsFunc(l.entries, func(b *booking) bool { return b.deletion != nil && b.deletion.pending })
}

// lose lets those entries of a shard be missing that a loss covers.
func (l *books) lose(shard placement.Number, why string, covers func(*booking) bool) {
	for _, b := range l.entries {
		if b.excuse == "" && slices.Contains(b.shards, shard) && covers(b) {
			b.excuse = why
		}
	}
}

// forget lets the deletions since a time be undone, unless the map lists a shard that knows of them.
func (l *books) forget(since time.Time, why string, m *placement.Map) {
	for _, b := range l.entries {
		knows := func(n placement.Number) bool { return slices.Contains(b.deletion.witnesses, m.Shard(n).ID) }
		if b.deletion != nil && b.deletion.at.After(since) && !slices.ContainsFunc(m.Serving(), knows) {
			b.deletion.excuse = why
		}
	}
}

// reading has the values that a read path has returned, by the ids of bookings.
type reading map[string][]string

// compare returns the differences of a reading from the entries that it covers, by their kind.
func (l *books) compare(got reading, covers func(*booking) bool) map[string][]string {
	wrong := map[string][]string{}
	for _, b := range l.entries {
		if !covers(b) {
			continue
		}
		id, kind := b.id(), ""
		switch values := got[id]; {
		case len(values) == 0 && b.excuse == "":
			kind = "lost"
		case len(values) == 0:
		case len(values) > 1:
			kind = "twice"
		case values[0] != b.value:
			kind = "changed"
		case b.deletion != nil && b.deletion.excuse == "" && !b.deletion.pending:
			kind = "deleted and back"
		}
		if delete(got, id); kind != "" {
			sent, arrived := b.sent.Format(storyClock), b.arrived.Format(storyClock)
			wrong[kind] = append(wrong[kind], fmt.Sprintf("%s (sent %s, on %d since %s)", id, sent, b.shards, arrived))
		}
	}
	for id := range got {
		wrong["never written"] = append(wrong["never written"], id)
	}
	return wrong
}
