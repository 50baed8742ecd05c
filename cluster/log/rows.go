package log

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// The rows of a group all begin with R | group u16 (big-endian, as all numbers here):
//
//	a                       what the machine has in the store: version u8, index u64
//	c                       the running checksum (chain.go): version u8, origin u64, index u64, sum u64
//	d                       a doubt (doubt.go): version u8, member u64, since i64, time of the vote i64 (0: none)
//	e | index u64 | kind u8 an entry: its bytes, as they were proposed
//	m                       the members: JSON of members
//	s                       the state, as below
//	t | index u64           a stretch of entries of one term, which begins at index:
//	                        version u8, term u64, bytes of all entries before it u64,
//	                        when it began i64 (Unix milliseconds)
//
// An entry's term is that of its stretch, so that a row is what Raft sends and keeps,
// byte by byte. All rows of a cycle are in one batch.
const (
	rowApplied byte = 'a'
	rowChain   byte = 'c'
	rowDoubt   byte = 'd'
	rowEntry   byte = 'e'
	rowMembers byte = 'm'
	rowState   byte = 's'
	rowStretch byte = 't'
	rowVotes   byte = 'v'

	rowVersion = 1

	entryKeyBytes = 1 + 2 + 1 + 8 + 1
)

// The kinds of entry.
const (
	kindData    byte = 0
	kindMembers byte = 1 // pb.ConfChangeV2
)

func groupKey(group uint16, row byte) []byte {
	return append(keyspace.AppendUint16([]byte{keyspace.Replicated}, group), row)
}

// appendEntryKey appends the key of an entry, but for its kind.
func appendEntryKey(dst []byte, group uint16, row byte, index uint64) []byte {
	dst = append(dst, keyspace.Replicated)
	return keyspace.AppendUint64(append(keyspace.AppendUint16(dst, group), row), index)
}

func indexKey(group uint16, row byte, index uint64) []byte {
	return appendEntryKey(make([]byte, 0, entryKeyBytes), group, row, index)
}

// state is a group's row of numbers.
type state struct {
	// voter is who gave vote: another one's vote binds nobody here.
	voter, term, vote uint64
	// commit is at least what Raft has taken as committed; changes of members up to
	// taken are in the row of members.
	commit, taken uint64
	// before is the place before the first entry in the log.
	before place
	// released is what the machine needs no more.
	released uint64
}

// place is an entry's index and term.
type place struct{ index, term uint64 }

func (s *state) numbers() [8]*uint64 {
	return [8]*uint64{&s.voter, &s.term, &s.vote, &s.commit, &s.taken, &s.before.index, &s.before.term, &s.released}
}

// encode returns version u8 and the numbers, u64 each, in the order of numbers.
func (s *state) encode() []byte {
	b := append(make([]byte, 0, 1+8*8), rowVersion)
	for _, n := range s.numbers() {
		b = binary.BigEndian.AppendUint64(b, *n)
	}
	return b
}

func decodeState(b []byte) (s state, err error) {
	numbers, err := cutNumbers(b, 8)
	if err != nil {
		return s, fmt.Errorf("state: %w", err)
	}
	for i, n := range s.numbers() {
		*n = numbers[i]
	}
	return s, nil
}

// appendNumbers appends what cutNumbers reads.
func appendNumbers(b []byte, numbers ...uint64) []byte {
	b = append(b, rowVersion)
	for _, n := range numbers {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

func readNumbers(r kv.Reader, key []byte, n int) ([]uint64, error) {
	row, err := r.Get(key)
	if err != nil {
		return nil, err
	}
	return cutNumbers(row, n)
}

// cutNumbers takes a version and n numbers from a row's value.
func cutNumbers(b []byte, n int) ([]uint64, error) {
	if len(b) > 0 && b[0] > rowVersion {
		return nil, fmt.Errorf("version %d: %w", b[0], kv.ErrNewerFormat)
	}
	if len(b) != 1+8*n || b[0] != rowVersion {
		return nil, fmt.Errorf("%d bytes where %d belong: %w", len(b), 1+8*n, kv.ErrCorrupt)
	}
	numbers := make([]uint64, n)
	for i := range numbers {
		numbers[i] = binary.BigEndian.Uint64(b[1+8*i:])
	}
	return numbers, nil
}

// members is who belongs to a group. It is never changed, only replaced.
type members struct {
	Version int `json:"version"`
	// The sets are those of pb.ConfState. Voters and Outgoing both have to agree while
	// several members change.
	Voters       []uint64 `json:"voters"`
	Learners     []uint64 `json:"learners,omitempty"`
	Outgoing     []uint64 `json:"outgoing,omitempty"`
	LearnersNext []uint64 `json:"learners_next,omitempty"`
	AutoLeave    bool     `json:"auto_leave,omitempty"`
	// Known has a name and an address for each; its roles are those that were asked for.
	Known []Member `json:"known,omitempty"`
}

func (m *members) conf() *pb.ConfState {
	return &pb.ConfState{
		Voters: m.Voters, Learners: m.Learners, VotersOutgoing: m.Outgoing,
		LearnersNext: m.LearnersNext, AutoLeave: new(m.AutoLeave),
	}
}

func decodeMembers(b []byte) (*members, error) {
	m := new(members)
	if err := json.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("members: %w: %w", kv.ErrCorrupt, err)
	}
	if m.Version > rowVersion {
		return nil, fmt.Errorf("members: version %d: %w", m.Version, kv.ErrNewerFormat)
	}
	return m, nil
}

// Marked returns the index of the last entry whose Mark r has, or 0. Read from a snapshot, it
// says which state of the group's machine the snapshot holds.
func Marked(r kv.Reader, group uint16) (uint64, error) {
	b, err := r.Get(groupKey(group, rowApplied))
	if errors.Is(err, kv.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	numbers, err := cutNumbers(b, 1)
	if err != nil {
		return 0, fmt.Errorf("applied: %w", err)
	}
	return numbers[0], nil
}
