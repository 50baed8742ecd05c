package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/join"
)

// Rules and notifications keep their rows in the samples' log. The node that leads this log
// evaluates the rules, and the log of values may have another leader.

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

// WriteRows applies a batch on all nodes, and on this one before it returns. This node has to
// lead the samples' log. After kv.ErrUnconfirmed the batch may still be applied.
func (m *Member) WriteRows(b *kv.Batch) error {
	term := m.Term()
	if term == 0 {
		return kv.ErrNotLeader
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
	err = m.store.Apply(&b, kv.NoSync)
	if err == nil {
		m.keys.gaps.Applied(&b)
	}
	return nil, err
}
