package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/kv"
)

// Rules and notifications keep their rows in the samples' log. The node that leads this log
// evaluates the rules, and the log of values may have another leader.

// ErrMixedVersions means that a member could not apply what this version would write.
var ErrMixedVersions = errors.New("not all nodes of the cluster are upgraded")

// rowsWait is how long a batch waits for a majority.
const rowsWait = 5 * time.Second

// Term returns the term in which this node leads the samples' log, or 0 if it does not lead.
// All entries of earlier terms are applied here by then.
func (m *Member) Term() uint64 {
	group := m.samples.Log()
	if group == nil {
		return 0
	}
	_, before := group.Leader()
	leads := m.Leads(join.GroupSamples) && m.Complete()
	if _, after := group.Leader(); !leads || after != before {
		return 0
	}
	return before
}

// allUnderstand returns nil if all members have a level. A member that is down and unknown to
// the gossip is passed over: it must not block the others.
func (m *Member) allUnderstand(needed uint32) error {
	running := m.running.Load()
	if running == nil {
		return fmt.Errorf("%w: their versions are not known yet", ErrMixedVersions)
	}
	known := m.heardInShard()
	for _, peer := range inDoubt(m.samples.Log().Status().Members, m.lastLevels(), needed) {
		if err := peerUpgraded(known, needed, peer.ID, peer.Address, m.options.Now().Sub(peer.Heard)); err != nil {
			return err
		}
	}
	return nil
}

// inDoubt returns the members that were not last seen with a level. The gossip forgets a member
// that stops cleanly, which must not hold up the state of alerts until it counts as down.
func inDoubt(members []log.MemberStatus, last map[uint64]uint32, needed uint32) []log.MemberStatus {
	return slices.DeleteFunc(slices.Clone(members), func(one log.MemberStatus) bool { return last[one.ID] >= needed })
}

// peerUpgraded judges one member of the log by what the gossip knows.
func peerUpgraded(known []cluster.Member, needed uint32, id uint64, address string, silent time.Duration) error {
	i := slices.IndexFunc(known, func(other cluster.Member) bool { return other.RaftID == id })
	switch {
	case i >= 0 && known[i].Level < needed:
		return fmt.Errorf("%w: %s runs %s", ErrMixedVersions, known[i].Name, known[i].Version)
	case i < 0 && silent < cluster.DownAfter:
		return fmt.Errorf("%w: the version of %s is not known yet", ErrMixedVersions, address)
	}
	return nil
}

// WriteRows applies a batch on all nodes, and on this one before it returns. This node has to
// lead the samples' log. After kv.ErrUnconfirmed the batch may still be applied.
func (m *Member) WriteRows(b *kv.Batch) error {
	term := m.Term()
	if term == 0 {
		return kv.ErrNotLeader
	}
	if err := m.Has(feature.Rows); err != nil {
		return err
	}
	if err := m.samples.Log().Room(); err != nil && !b.Relieves() {
		return err
	}
	data, err := strong.EncodeRows(b, term)
	if err != nil {
		return err
	}
	if len(data) > log.EntryBytesMax {
		return fmt.Errorf("a batch of %d bytes is above the %d of a log entry", len(data), log.EntryBytesMax)
	}
	ctx, cancel := context.WithTimeout(context.Background(), rowsWait)
	defer cancel()
	void, err := m.samples.Propose(ctx, data, nil)
	switch {
	case void != nil, errors.Is(err, log.ErrNotLeader):
		return kv.ErrNotLeader
	case err == nil, errors.Is(err, kv.ErrFull):
		return err
	}
	return fmt.Errorf("%w: %w", kv.ErrUnconfirmed, err)
}

// applyRows applies an entry of WriteRows. An entry that reached the log in another term than
// its own is void on all nodes.
func (m *Member) applyRows(e *log.Entry, body []byte) (void any, err error) {
	var b kv.Batch
	term, err := strong.DecodeRows(body, &b)
	if err != nil || e.Again {
		return nil, err
	}
	if term != e.Term {
		return kv.ErrNotLeader, nil
	}
	e.Mark(&b)
	return nil, m.store.Apply(&b, kv.NoSync)
}
