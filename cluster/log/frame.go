package log

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/varve-db/varve/internal/fields"
)

// A frame between members is kind u8, group u16 (big-endian) and one of
//
//	1  a Raft message (protobuf), without the receiver
//	2  the same without entries: its length uvarint, the message, and then of each
//	   entry: kind u8, term uvarint, length uvarint, data
//	3  what the leader tells a member: held uvarint, behind u8
//	4  what a member tells its leader: whether its disk is full, u8
//	5  likewise whether it is busy, u8
//
// Kind 2 is for entries on their way to a log: they are copied once into the frame,
// which may go to several members, and not copied out of it.
const (
	frameMessage byte = 1
	frameEntries byte = 2
	frameNotice  byte = 3
	frameRoom    byte = 4
	frameBusy    byte = 5

	frameHeadBytes = 3
)

var errFrame = errors.New("frame is damaged")

// notice is what the leader tells a member every second.
type notice struct {
	// held is the last entry that all members have: what lies behind it is kept.
	held uint64
	// behind says that the leader has no longer what the member needs next.
	behind bool
}

func appendFrameHead(dst []byte, kind byte, group uint16) []byte {
	return binary.BigEndian.AppendUint16(append(dst, kind), group)
}

func encodeNotice(group uint16, n notice) []byte {
	b := binary.AppendUvarint(appendFrameHead(nil, frameNotice, group), n.held)
	return appendBool(b, n.behind)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

func encodeFlag(kind byte, group uint16, set bool) []byte {
	return appendBool(appendFrameHead(nil, kind, group), set)
}

func decodeFlag(body []byte) (set bool, err error) {
	if len(body) != 1 || body[0] > 1 {
		return false, errFrame
	}
	return body[0] == 1, nil
}

// encodeMessage returns the frame of m, from which it takes receiver and entries.
func encodeMessage(group uint16, m *pb.Message) ([]byte, error) {
	m.To = nil
	if m.GetType() != pb.MsgApp {
		b, err := proto.MarshalOptions{}.MarshalAppend(appendFrameHead(nil, frameMessage, group), m)
		if err != nil {
			return nil, fmt.Errorf("encode message: %w", err)
		}
		return b, nil
	}
	entries := m.Entries
	m.Entries = nil
	head := proto.Size(m)
	size := frameHeadBytes + binary.MaxVarintLen32 + head
	for _, e := range entries {
		size += 1 + binary.MaxVarintLen64 + binary.MaxVarintLen32 + len(e.GetData())
	}
	b := appendFrameHead(make([]byte, 0, size), frameEntries, group)
	b, err := proto.MarshalOptions{}.MarshalAppend(binary.AppendUvarint(b, uint64(head)), m)
	if err != nil {
		return nil, fmt.Errorf("encode message: %w", err)
	}
	for _, e := range entries {
		kind := kindData
		if e.GetType() != pb.EntryNormal {
			kind = kindMembers
		}
		b = binary.AppendUvarint(append(b, kind), e.GetTerm())
		b = append(binary.AppendUvarint(b, uint64(len(e.GetData()))), e.GetData()...)
	}
	return b, nil
}

// decodeMessage returns the message of a frame's body. Its entries refer to body.
func decodeMessage(kind byte, body []byte) (*pb.Message, error) {
	m := new(pb.Message)
	if kind == frameMessage {
		if err := proto.Unmarshal(body, m); err != nil {
			return nil, fmt.Errorf("%w: %w", errFrame, err)
		}
		return m, nil
	}
	head, rest, ok := cutBytes(body)
	if !ok {
		return nil, errFrame
	}
	if err := proto.Unmarshal(head, m); err != nil {
		return nil, fmt.Errorf("%w: %w", errFrame, err)
	}
	m.Entries = nil
	for index := m.GetIndex() + 1; len(rest) > 0; index++ {
		e := &pb.Entry{Index: new(index), Type: pb.EntryNormal.Enum()}
		switch rest[0] {
		case kindData:
		case kindMembers:
			e.Type = pb.EntryConfChangeV2.Enum()
		default:
			return nil, fmt.Errorf("%w: entry of kind %d", errFrame, rest[0])
		}
		term, n := binary.Uvarint(rest[1:])
		if n <= 0 {
			return nil, errFrame
		}
		e.Term = new(term)
		if e.Data, rest, ok = cutBytes(rest[1+n:]); !ok {
			return nil, errFrame
		}
		m.Entries = append(m.Entries, e)
	}
	return m, nil
}

func decodeNotice(body []byte) (notice, error) {
	held, n := binary.Uvarint(body)
	if n <= 0 || n+1 != len(body) || body[n] > 1 {
		return notice{}, errFrame
	}
	return notice{held, body[n] == 1}, nil
}

// cutBytes takes a length and as many bytes off the front of b; no bytes are nil.
func cutBytes(b []byte) (data, rest []byte, ok bool) {
	data, rest, ok = fields.Cut(b)
	if len(data) == 0 {
		data = nil
	}
	return data, rest, ok
}
