package log

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/kv"
)

// applyBytesMax is about how much the applier reads at a time.
const applyBytesMax = 1 << 20

// applying is how far the machine is. Group.mu guards it.
type applying struct {
	applied   uint64
	committed uint64 // and in the store
	inStore   uint64 // applied in an earlier life
	// resumed is where the log was committed to at the start. bytes is what has come
	// since, and waits for the machine.
	resumed uint64
	bytes   int
	led     []uint64      // the terms in which this host has led, as far as they are not applied
	more    chan struct{} // has an element when committed has risen
}

// apply gives all committed entries to the machine. A slow machine holds up nothing
// else: the entries wait in the store.
func (g *Group) apply() {
	defer close(g.ended)
	at := place{index: g.applying.applied}
	var err error
	if at.term, err = g.log.Term(at.index); err != nil {
		g.fail(fmt.Errorf("read log: %w", err))
		return
	}
	for {
		g.mu.Lock()
		committed, ended := g.applying.committed, g.err != nil
		g.mu.Unlock()
		if ended {
			return
		}
		if committed <= at.index {
			<-g.applying.more
			continue
		}
		entries, err := g.log.Entries(at.index+1, committed+1, applyBytesMax)
		if err != nil {
			g.fail(fmt.Errorf("read log: %w", err))
			return
		}
		for _, e := range entries {
			next := place{e.GetIndex(), e.GetTerm()}
			invariant.Check(next.term >= at.term, "terms never fall along the log", next.index, at.term, next.term)
			if !g.applyEntry(e, next, next.term > at.term) {
				return
			}
			at = next
		}
	}
}

// applyEntry gives an entry to the machine, unless it is Raft's own. It returns false
// when the group has ended.
func (g *Group) applyEntry(e *pb.Entry, at place, opens bool) bool {
	g.mu.Lock()
	if g.err != nil {
		g.mu.Unlock()
		return false
	}
	a := &g.applying
	invariant.Check(at.index == a.applied+1, "entries are applied in order, without a gap", a.applied, at.index)
	invariant.Check(at.index <= a.committed, "only committed entries are applied", at.index, a.committed)
	entry := Entry{Index: at.index, Term: at.term, Data: e.GetData(), Again: at.index <= a.inStore, Mine: slices.Contains(a.led, at.term), group: g}
	p := g.proposals.take(at)
	if p != nil && p.stage == logged {
		p.stage, entry.Local = taken, p.local
	}
	g.mu.Unlock()

	var result any
	var err error
	if forMachine(e, opens) {
		result, err = g.machine.Apply(&entry)
	}
	if err != nil {
		err = fmt.Errorf("apply entry %d: %w", at.index, err)
		g.fail(err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if p != nil {
		p.end(result, err)
	}
	if err != nil {
		return false
	}
	a.applied = at.index
	if opens {
		g.noteOpened(at.term, entry.Mine)
	}
	if at.index > a.resumed {
		a.bytes -= len(entry.Data) + entryOverhead
	}
	if len(a.led) > 0 && a.led[0] < at.term {
		a.led = slices.Delete(a.led, 0, 1)
	}
	g.readers.release(at.index)
	return true
}

// mark adds to b the row that says what the machine has in the store.
func (g *Group) mark(b *kv.Batch, index uint64) {
	b.UseReserve()
	b.Set(groupKey(g.id, rowApplied), binary.BigEndian.AppendUint64([]byte{rowVersion}, index))
}
