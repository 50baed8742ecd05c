package member

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/replica/repair/spans"
)

const (
	// outvotedFolder, in the data folder, keeps rows that a repair has replaced.
	outvotedFolder = "outvoted"
	// problemKeys is the kind of problem of keys that differ without a majority.
	problemKeys = "keys"
)

// keysPart is what a member keeps to protect its copy of the keyspaces.
type keysPart struct {
	keeper *spans.Keeper
	gaps   gaps.Feed
}

// openKeys has the keyspaces compared and repaired, once their log is open.
func (m *Member) openKeys() error {
	o, queue := &m.options, m.Damage()
	m.keys.keeper = spans.New(spans.Options{
		Name: m.name, Cluster: m.node.Cluster(), Store: m.values, Local: m.store,
		Folder: filepath.Join(o.Folder, outvotedFolder), Now: o.Now, Log: o.Log,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return m.port.Dial(ctx, address, spans.Protocol)
		},
		Damaged: func(s strong.Span, outvoted bool, reason string) {
			cause := repair.Unreadable
			if outvoted {
				cause = repair.Outvoted
			}
			queue.NoteRows(s.Lower, s.Upper, cause, reason)
		},
		Undecided: func(text string) { m.SetProblem(problemKeys, text) },
	})
	for _, p := range queue.Status().Pending { // of the last process
		if p.Kind == repair.Keys && p.Cause == repair.Outvoted {
			m.keys.keeper.Distrust(strong.Span{Lower: p.Lower, Upper: p.Upper})
		}
	}
	queue.Handle(repair.Keys, m.repairKeys)
	return nil
}

// keepKeys answers other nodes and compares daily, until ctx ends.
func (m *Member) keepKeys(ctx context.Context) error {
	m.keys.keeper.Run(ctx, m.port.Accept(spans.Protocol))
	return nil
}

// repairKeys fetches a span.
func (m *Member) repairKeys(ctx context.Context, d repair.Damage) (source string, err error) {
	source, err = m.keys.keeper.Repair(ctx, strong.Span{Lower: d.Lower, Upper: d.Upper}, d.Cause == repair.Outvoted)
	if !errors.Is(err, spans.ErrNoSource) {
		return source, err
	}
	return "", fmt.Errorf("%w: %w", repair.ErrWait, err)
}

// Rows returns this node's store, with reads that fail at damage. Its writes stay on this node.
func (m *Member) Rows() *strong.Guard { return m.values.Guard() }

// FeedGaps has k follow the rows of WriteRows.
func (m *Member) FeedGaps(k *gaps.Keeper) { m.keys.gaps.Attach(k) }

// Values returns this node's replica of the keyspaces.
func (m *Member) Values() *strong.Store { return m.values }

// KeysDamaged reports whether keys of this node await a repair.
func (m *Member) KeysDamaged() bool { return m.Damage().Has(repair.Keys, repair.Store) }

// CompareKeys compares the keys, documents and memory keyspaces of all nodes now.
func (m *Member) CompareKeys(ctx context.Context) (spans.Report, error) {
	return m.keys.keeper.Compare(ctx)
}
