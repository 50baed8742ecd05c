package log

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// ErrCut means that the log no longer has an entry.
var ErrCut = errors.New("the entry was cut from the log")

// Keep has the log keep its entries from index on, whatever is released. It replaces an earlier call,
// and 0 keeps none. The caller repeats it after a restart, before the host runs.
func (g *Group) Keep(index uint64) { g.log.needed.Store(index) }

// Read passes the entries first to last, which are applied here, to take until that returns false.
// Machine is false for those that the machine has not got.
func (g *Group) Read(first, last uint64, take func(index uint64, data []byte, machine bool) bool) error {
	term, err := g.log.Term(first - 1)
	for next := first; err == nil && next <= last; {
		var entries []*pb.Entry
		entries, err = g.log.Entries(next, last+1, applyBytesMax)
		for _, e := range entries {
			if !take(next, e.GetData(), forMachine(e, e.GetTerm() > term)) {
				return nil
			}
			term = e.GetTerm()
			next++
		}
		if err != nil && next < g.First() {
			return ErrCut
		}
	}
	if errors.Is(err, raft.ErrCompacted) {
		return ErrCut
	}
	if err != nil {
		return fmt.Errorf("read entries %d to %d: %w", first, last, err)
	}
	return nil
}

// forMachine reports whether an entry is not Raft's own. Opens says that it is the first of its term.
func forMachine(e *pb.Entry, opens bool) bool {
	return e.GetType() == pb.EntryNormal && (opens || len(e.GetData()) > 0)
}

// First returns the index of the oldest entry.
func (g *Group) First() uint64 {
	first, _, _ := g.log.kept()
	return first
}

// BytesAfter estimates the size of the entries behind index.
func (g *Group) BytesAfter(index uint64) uint64 {
	s := g.log
	s.mu.RLock()
	defer s.mu.RUnlock()
	end := stretch{first: s.last + 1, bytes: s.bytes}
	for i := len(s.stretches) - 1; i >= 0 && end.first > index+1; i-- {
		x := s.stretches[i]
		if x.first <= index {
			return s.bytes - end.bytes + (end.bytes-x.bytes)/(end.first-x.first)*(end.first-index-1)
		}
		end = x
	}
	return s.bytes - end.bytes
}
