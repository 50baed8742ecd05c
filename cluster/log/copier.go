package log

import (
	"fmt"
	"math"
	"time"

	"github.com/varve-db/varve/kv"
)

const (
	// untoldPart is the part of KeepFor, one in so many, for which a log with learners waits for the first Await.
	untoldPart = 8
	// copiedPart is the part of KeepBytes, one in so many, that a copy has for members that lag a little.
	copiedPart = 64
)

// awaiting is what the log keeps for new members. Group.mu guards it.
type awaiting struct {
	from   uint64 // as in Await
	told   bool   // Await was called
	opened time.Time
}

// Await keeps the entries from index on for a new member that lacks them, beyond KeepFor and KeepBytes.
// It replaces an earlier call, and 0 keeps none. A full disk overrules it.
func (g *Group) Await(index uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.peers.awaiting.from = index
	g.peers.awaiting.told = true
}

// unawaited returns the last entry that no new member waits for.
func (g *Group) unawaited(now time.Time) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := &g.peers.awaiting
	if a.opened.IsZero() {
		a.opened = now
	}
	switch {
	case g.host.fullHere():
	case a.from > 0:
		return a.from - 1
	// A member that restarts during a copy has yet to ask the learner how far it is.
	case !a.told && len(g.members.Learners) > 0 && now.Sub(a.opened) < g.host.options.KeepFor/untoldPart:
		return 0
	}
	return math.MaxUint64
}

// Dispensable returns the last entry that a later copy of the store may leave out, or 0. The store has what
// the machine made of these entries, and keeps them only for other members. Such a copy needs Shorten.
func (g *Group) Dispensable() (uint64, error) {
	stored, err := readState(g.log.store, g.id)
	if err != nil {
		return 0, fmt.Errorf("read log of group %d: %w", g.id, err)
	}
	last := min(stored.released, stored.taken, g.log.outdated(time.Time{}, uint64(g.host.options.KeepBytes/copiedPart)))
	if kept := g.log.needed.Load(); kept > 0 {
		last = min(last, kept-1)
	}
	if chain, err := readNumbers(g.log.store, groupKey(g.id, rowChain), 3); err == nil {
		last = min(last, chain[1]) // loadChain reads the entries behind it.
	}
	return g.log.stretchEnd(last), nil
}

// stretchEnd returns the last entry that cut would remove for index, or 0.
func (s *storage) stretchEnd(index uint64) (end uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := 1; i < len(s.stretches) && s.stretches[i].first <= index+1; i++ {
		end = s.stretches[i].first - 1
	}
	return end
}

// EntrySpan returns the bounds of the keys of a group's entries up to last.
func EntrySpan(group uint16, last uint64) (lower, upper []byte) {
	return groupKey(group, rowEntry), indexKey(group, rowEntry, last+1)
}

// Shorten makes a group's log begin behind last, a result of Dispensable, in a store that no host uses.
// It may be repeated.
func Shorten(store kv.Store, group uint16, last uint64) error {
	if err := shorten(store, group, last); err != nil {
		return fmt.Errorf("shorten log of group %d by the entries up to %d: %w", group, last, err)
	}
	return nil
}

func shorten(store kv.Store, group uint16, last uint64) error {
	s, err := readState(store, group)
	if err != nil {
		return err
	}
	log := storage{store: store, group: group}
	if err := log.load(s.before); err != nil {
		return err
	}
	var b kv.Batch
	b.UseReserve()
	log.cut(&b, min(last, s.released, s.taken))
	if log.before.index < last {
		return fmt.Errorf("some of them are needed: %w", kv.ErrCorrupt)
	}
	s.before = log.before
	b.DeleteRange(EntrySpan(group, last)) // The copy may also lack the table with an earlier deletion.
	b.Set(groupKey(group, rowState), s.encode())
	return store.Apply(&b, kv.Sync)
}

func readState(r kv.Reader, group uint16) (state, error) {
	row, err := r.Get(groupKey(group, rowState))
	if err != nil {
		return state{}, err
	}
	return decodeState(row)
}
