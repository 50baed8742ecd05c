package strong

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// fullPause is how long a machine waits for space on the disk before it tries again.
const fullPause = time.Second

// machine applies the group's entries to the store below. All replicas do the same with an
// entry, whoever leads.
type machine struct {
	base  kv.Store
	group atomic.Pointer[log.Group] // nil until Open has it
	// leads is the term of the last applied entry if this node leads it, or led; else 0.
	leads atomic.Uint64
	// observer is called around each batch of rows, if set.
	observer atomic.Pointer[func(*kv.Batch) (done func())]
	guard    *Guard
	gate     gate
	digests  digests
	// nodeRows counts the applied changes of rows of the family Node.
	nodeRows atomic.Uint64

	// The rest is for the goroutine that calls Apply.
	term  uint64
	parts parts
	batch kv.Batch
}

// Apply returns as its result nil, or the error because of which the entry is void.
func (m *machine) Apply(e *log.Entry) (void any, err error) {
	if e.Term != m.term {
		invariant.Check(e.Term > m.term, "terms never fall", m.term, e.Term)
		m.term, m.parts = e.Term, parts{} // who wrote them leads no more, or has begun anew
		if e.Mine {
			m.leads.Store(e.Term)
		} else {
			m.leads.Store(0)
		}
	}
	if len(e.Data) > 0 {
		if void, err = m.apply(e, e.Data); err != nil {
			m.leads.Store(0)
			return nil, err
		}
	}
	if g := m.group.Load(); g != nil {
		g.Release(m.parts.before(e.Index))
	}
	return void, nil
}

func (m *machine) apply(e *log.Entry, data []byte) (void any, err error) {
	kind, body, err := entry.Cut(data)
	if err != nil {
		return nil, err
	}
	switch kind {
	case entry.Part:
		whole, void, err := m.parts.add(e.Index, body)
		if whole == nil {
			return void, err
		}
		return m.apply(e, whole)
	case entry.Rows:
		return m.rows(e, body)
	case entry.Digest:
		return m.digest(e, body)
	}
	return nil, fmt.Errorf("%w: kind %d has no place among replicated rows", entry.ErrUnknown, kind)
}

func (m *machine) rows(e *log.Entry, body []byte) (void any, err error) {
	defer m.batch.Reset()
	term, err := DecodeRows(body, &m.batch)
	if err != nil {
		return nil, err
	}
	if term != anyTerm && term != e.Term {
		return kv.ErrNotLeader, nil
	}
	if e.Again {
		return nil, nil
	}
	m.gate.enter(e.Index)
	leads := m.leads.Load()
	invariant.Check(e.Mine == (leads == e.Term), "a node hands out the fence of a term only if it is the leader in that term", leads, e.Term)
	old := m.replaced(e)
	e.Mark(&m.batch)
	if err := m.write(); err != nil {
		return nil, err
	}
	for _, op := range m.batch.Ops() {
		if len(op.Key) > 0 && op.Key[0] == keyspace.Node {
			m.nodeRows.Add(1)
		}
	}
	for _, g := range old {
		kv.ReportReplaced(m.base.Disk(), g.key, g.size, g.newSize)
	}
	return nil, nil
}

// write applies the batch, and waits while the disk has no room: the entry is committed and
// can only be late here. The log below has its fsync.
func (m *machine) write() error {
	for {
		err := m.writeObserved()
		if !errors.Is(err, kv.ErrFull) {
			return err
		}
		if g := m.group.Load(); g != nil && g.Status().Err != nil {
			return err
		}
		time.Sleep(fullPause)
	}
}

func (m *machine) writeObserved() error {
	if observer := m.observer.Load(); observer != nil {
		defer (*observer)(&m.batch)()
	}
	return m.base.Apply(&m.batch, kv.NoSync)
}

// garbage is what an entry replaces.
type garbage struct {
	key     []byte
	size    int
	newSize int // of a key on disk that is written again
}

// replaced returns what the batch replaces or deletes. The proposer reports its own garbage.
func (m *machine) replaced(e *log.Entry) (old []garbage) {
	if e.Mine {
		return nil
	}
	for _, op := range m.batch.Ops() {
		// The log of the memory keyspaces only adds rows, and so do large values.
		if op.Kind == kv.OpDeleteRange || len(op.Key) > 0 && (op.Key[0] == keyspace.Structures || op.Key[0] == keyspace.Blobs) {
			continue
		}
		if value, err := m.base.Get(op.Key); err == nil {
			g := garbage{key: op.Key, size: len(op.Key) + len(value)}
			if op.Kind == kv.OpSet && len(op.Key) > 0 && op.Key[0] == keyspace.Generic {
				g.newSize = len(op.Key) + len(op.Value)
			}
			old = append(old, g)
		}
	}
	return old
}
