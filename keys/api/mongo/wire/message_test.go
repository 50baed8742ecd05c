package wire

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"
)

const (
	empty = "\x05\x00\x00\x00\x00"
	one   = "\x08\x00\x00\x00\x0aa\x00\x00" // {a: null}
)

func message(operation, flags uint32, rest string) []byte {
	length := HeaderBytes + 4 + len(rest)
	checked := operation == opMessage && flags&flagChecksum != 0
	if checked {
		length += 4
	}
	var m []byte
	for _, field := range []uint32{uint32(length), 7, 0, operation, flags} {
		m = binary.LittleEndian.AppendUint32(m, field)
	}
	if m = append(m, rest...); checked {
		m = binary.LittleEndian.AppendUint32(m, crc32.Checksum(m, castagnoli))
	}
	return m
}

func sequence(name, documents string) string {
	return string(binary.LittleEndian.AppendUint32([]byte{sectionSequence}, uint32(5+len(name)+len(documents)))) + name + "\x00" + documents
}

var wellFormed = []struct {
	message []byte
	want    Request
}{
	{message(opMessage, 0, "\x00"+one), Request{ID: 7, Body: []byte(one)}},
	{message(opMessage, 1<<16|flagChecksum|flagMoreToCome, "\x00"+one), Request{ID: 7, NoReply: true, ExhaustAllowed: true, Body: []byte(one)}},
	{message(opMessage, 0, sequence("a", one+empty)+"\x00"+empty+sequence("b", "")), Request{
		ID: 7, Body: []byte(empty), Sequences: []Sequence{{"a", [][]byte{[]byte(one), []byte(empty)}}, {"b", nil}},
	}},
	{message(opQuery, 4, "admin.$cmd\x00\x00\x00\x00\x00\xff\xff\xff\xff"+one), Request{ID: 7, Legacy: true, Namespace: "admin.$cmd", Body: []byte(one)}},
}

func TestParse(t *testing.T) {
	for _, c := range wellFormed {
		if got, err := Parse(c.message); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%x gives %+v, %v; want %+v", c.message, got, err, c.want)
		}
	}
}

func TestMalformedMessagesAreRefused(t *testing.T) {
	flipped := message(opMessage, flagChecksum, "\x00"+one)
	flipped[26]++
	for want, m := range map[string][]byte{
		"checksum":            flipped,
		"not a whole":         message(opMessage, 0, "\x00"+one)[:22],
		"operation 2002":      message(2002, 0, one),
		"flags 0x4":           message(opMessage, 4, "\x00"+one),
		"no body":             message(opMessage, 0, sequence("a", one)),
		"kind 0":              message(opMessage, 0, "\x00"+one+"\x00"+one),
		"kind 2":              message(opMessage, 0, "\x02"+one),
		"fit the 7 bytes":     message(opMessage, 0, "\x00"+one[:7]),
		"fit the 3 bytes":     message(opMessage, 0, "\x00"+one+sequence("a", one+"abc")),
		"name of another":     message(opMessage, 0, "\x00"+one+sequence("a", "")+sequence("a", "")),
		"more than 262144":    message(opMessage, 0, "\x00"+one+sequence("a", strings.Repeat(empty, SequenceDocumentsMax+1))),
		"the query is cut of": message(opQuery, 0, "admin.$cmd\x00\x00"),
	} {
		if _, err := Parse(m); !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want one with %q", err, want)
		}
	}
	for _, header := range []string{"\x0f\x00\x00\x00", "\x65\x00\x00\x00", "\xff\xff\xff\xff", "GET "} {
		if _, err := Length([]byte(header), 100); !errors.Is(err, ErrMalformed) {
			t.Errorf("length %q: error %v", header, err)
		}
	}
}

func TestReplyHeads(t *testing.T) {
	for want, r := range map[string]Request{
		"1a0000000900000007000000dd0700000000000000":                               {ID: 7},
		"290000000900000007000000010000000000000000000000000000000000000001000000": {ID: 7, Legacy: true, Namespace: "admin.$cmd"},
		"290000000900000007000000010000000200000000000000000000000000000001000000": {ID: 7, Legacy: true, Namespace: "shop.orders"},
	} {
		if got := hex.EncodeToString(r.AppendReplyHead(nil, 9, len(empty))); got != want {
			t.Errorf("head %s, want %s", got, want)
		}
	}
}

// FuzzParse expects that what was parsed can be written and parsed again.
func FuzzParse(f *testing.F) {
	for _, c := range wellFormed {
		f.Add(c.want.Legacy, binary.LittleEndian.Uint32(c.message[HeaderBytes:])&^flagChecksum, string(c.message[HeaderBytes+4:]))
	}
	f.Fuzz(func(t *testing.T, legacy bool, flags uint32, rest string) {
		r, err := Parse(message(map[bool]uint32{false: opMessage, true: opQuery}[legacy], flags, rest))
		if err != nil {
			return
		}
		sections := "\x00" + string(r.Body)
		for _, s := range r.Sequences {
			sections += sequence(s.Name, string(bytes.Join(s.Documents, nil)))
		}
		again, err := Parse(message(opMessage, 0, sections))
		if err != nil || !bytes.Equal(again.Body, r.Body) || !reflect.DeepEqual(again.Sequences, r.Sequences) {
			t.Fatalf("%+v becomes %+v, %v", r, again, err)
		}
	})
}
