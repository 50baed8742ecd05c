package log

import (
	"errors"
	"fmt"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// Salvage makes a group that may have lost rows fit for Reset. It keeps the log if that has every entry
// which the machine still needs. Otherwise the group begins again with founder and without entries,
// at floor or behind all that is left of it. No host may use the store.
func Salvage(store kv.Store, group uint16, floor uint64, founder Member) error {
	prefix := keyspace.AppendUint16([]byte{keyspace.Replicated}, group)
	var newest uint64 // among the entries
	err := kv.Walk(store, groupKey(group, rowEntry), groupKey(group, rowEntry+1), func([]byte, error) {}, func(key, _ []byte) bool {
		newest, _, _ = keyspace.CutUint64(key[len(prefix)+1:])
		return true
	})
	applied, unread := Marked(store, group)
	if err := errors.Join(err, unread); err != nil {
		return fmt.Errorf("salvage group %d: %w", group, err)
	}
	var b kv.Batch
	s, whole := neededEntries(store, group, max(newest, applied))
	if whole {
		b.DeleteRange(groupKey(group, rowEntry), indexKey(group, rowEntry, s.before.index+1))
		b.Set(groupKey(group, rowState), s.encode())
	} else {
		b.DeleteRange(prefix, keyspace.PrefixEnd(prefix))
		founder.Role = Voter
		err = Found(&b, group, max(floor, newest, applied, s.commit), founder)
	}
	if err == nil {
		err = store.Apply(&b, kv.Sync)
	}
	if err != nil {
		return fmt.Errorf("salvage group %d: %w", group, err)
	}
	return nil
}

// neededEntries returns the state of a log that begins behind the released entries, and whether that
// log can be read without a gap, at least up to last.
func neededEntries(store kv.Store, group uint16, last uint64) (s state, whole bool) {
	row, err := store.Get(groupKey(group, rowState))
	if err == nil {
		s, err = decodeState(row)
	}
	if err == nil {
		_, err = store.Get(groupKey(group, rowMembers))
	}
	if err != nil {
		return s, false
	}
	log := storage{store: store, group: group}
	released := s.released > s.before.index
	s.before.index = max(s.before.index, s.released)
	s.taken = max(s.taken, s.before.index) // Reset replaces the members.
	if log.load(s.before) != nil || log.last < max(last, s.taken) {
		return s, false
	}
	for _, x := range log.stretches {
		if released && x.first <= s.before.index {
			s.before.term = x.term
		}
	}
	if log.last > s.before.index && log.stretches[0].first > s.before.index+1 {
		return s, false
	}
	for next := s.before.index + 1; next <= log.last; {
		entries, err := log.Entries(next, log.last+1, applyBytesMax)
		if err != nil || len(entries) == 0 {
			return s, false
		}
		next += uint64(len(entries))
	}
	s.commit = min(s.commit, log.last)
	return s, true
}
