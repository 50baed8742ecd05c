package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
)

// Messages are little-endian, as in https://www.mongodb.com/docs/manual/reference/mongodb-wire-protocol/:
//
//	header    i32 length of all | i32 id | i32 id of the request | i32 operation
//	OP_MSG    u32 flags | sections | u32 CRC-32C of all before it, if flagged
//	section   0 | document        or        1 | i32 length | name 0 | documents
//	OP_QUERY  u32 flags | namespace 0 | i32 skip | i32 limit | document | optional document
//	OP_REPLY  u32 flags | i64 cursor | i32 offset | i32 count | documents
const (
	// HeaderBytes is the length of a header.
	HeaderBytes = 16

	opReply, opQuery, opMessage = 1, 2004, 2013

	flagChecksum       = 1
	flagMoreToCome     = 2
	flagExhaustAllowed = 1 << 16
	// flagsRequired are those that a reader must know, if they are set.
	flagsRequired = 0xffff

	sectionBody, sectionSequence = 0, 1

	documentBytesMin = 5
	// sequencesMax bounds the named lists of a message. No command has more than two.
	sequencesMax = 4
	// SequenceDocumentsMax bounds the documents of a list, well above what a command may have.
	SequenceDocumentsMax = 1 << 18
)

// ErrMalformed means that a message breaks the protocol. The connection cannot go on.
var ErrMalformed = errors.New("malformed message")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Request is a parsed message. Its slices point into the message.
type Request struct {
	ID int32
	// Legacy marks an OP_QUERY, which names its Namespace outside the body.
	Legacy    bool
	Namespace string
	// NoReply means that the client does not wait for a reply.
	NoReply bool
	// ExhaustAllowed means that the client accepts several replies.
	ExhaustAllowed bool
	Body           []byte
	Sequences      []Sequence
}

// IsLegacyFind reports whether r is an OP_QUERY for documents. Its reply is flagged as a failure,
// or the client would take the error for a document that was found.
func (r *Request) IsLegacyFind() bool { return r.Legacy && !strings.HasSuffix(r.Namespace, ".$cmd") }

// Sequence is an array of the body that is sent beside it.
type Sequence struct {
	Name      string
	Documents [][]byte
}

// Length returns the length of the message that begins with header. It refuses one above most.
func Length(header []byte, most int) (int, error) {
	length := int(int32(binary.LittleEndian.Uint32(header)))
	if length < HeaderBytes || length > most {
		return 0, fmt.Errorf("%w: it has %d bytes, the limits are %d and %d", ErrMalformed, length, HeaderBytes, most)
	}
	return length, nil
}

// Parse splits a whole message.
func Parse(message []byte) (r Request, err error) {
	if len(message) < HeaderBytes+4 || int(binary.LittleEndian.Uint32(message)) != len(message) {
		return r, fmt.Errorf("%w: %d bytes are not a whole message", ErrMalformed, len(message))
	}
	r.ID = int32(binary.LittleEndian.Uint32(message[4:]))
	switch operation := binary.LittleEndian.Uint32(message[12:]); operation {
	case opMessage:
		err = r.parseMessage(message)
	case opQuery:
		err = r.parseQuery(message[HeaderBytes+4:])
	default:
		err = fmt.Errorf("operation %d is not supported", operation)
	}
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return r, nil
}

func (r *Request) parseMessage(message []byte) (err error) {
	flags, rest := binary.LittleEndian.Uint32(message[HeaderBytes:]), message[HeaderBytes+4:]
	if unknown := flags & flagsRequired &^ (flagChecksum | flagMoreToCome); unknown != 0 {
		return fmt.Errorf("flags %#x are not known", unknown)
	}
	r.NoReply = flags&flagMoreToCome != 0
	r.ExhaustAllowed = flags&flagExhaustAllowed != 0
	if flags&flagChecksum != 0 {
		end := len(message) - 4
		if len(rest) < 4 || crc32.Checksum(message[:end], castagnoli) != binary.LittleEndian.Uint32(message[end:]) {
			return errors.New("the checksum does not match")
		}
		rest = rest[:len(rest)-4]
	}
	for len(rest) > 0 && err == nil {
		switch kind := rest[0]; {
		case kind == sectionBody && r.Body == nil:
			r.Body, rest, err = cutSized(rest[1:])
		case kind == sectionSequence:
			rest, err = r.parseSequence(rest[1:])
		default:
			err = fmt.Errorf("a section of kind %d is unknown or repeated", kind)
		}
	}
	if err == nil && r.Body == nil {
		return errors.New("it has no body")
	}
	return err
}

func (r *Request) parseSequence(from []byte) (rest []byte, err error) {
	section, rest, err := cutSized(from)
	if err != nil {
		return nil, err
	}
	name, documents, ok := bytes.Cut(section[4:], []byte{0})
	if !ok || len(r.Sequences) == sequencesMax || slices.ContainsFunc(r.Sequences, func(s Sequence) bool { return s.Name == string(name) }) {
		return nil, fmt.Errorf("a sequence has no name, has the name of another, or follows %d others", sequencesMax)
	}
	sequence := Sequence{Name: string(name)}
	for len(documents) > 0 {
		if len(sequence.Documents) == SequenceDocumentsMax {
			return nil, fmt.Errorf("a sequence has more than %d documents", SequenceDocumentsMax)
		}
		var document []byte
		if document, documents, err = cutSized(documents); err != nil {
			return nil, err
		}
		sequence.Documents = append(sequence.Documents, document)
	}
	r.Sequences = append(r.Sequences, sequence)
	return rest, nil
}

func (r *Request) parseQuery(from []byte) (err error) {
	namespace, rest, ok := bytes.Cut(from, []byte{0})
	if !ok || len(rest) < 8 {
		return errors.New("the query is cut off")
	}
	r.Legacy, r.Namespace = true, string(namespace)
	r.Body, _, err = cutSized(rest[8:])
	return err
}

// cutSized cuts off what begins with its own length: a document or a sequence.
func cutSized(from []byte) (sized, rest []byte, err error) {
	if len(from) >= documentBytesMin {
		if n := int(int32(binary.LittleEndian.Uint32(from))); n >= documentBytesMin && n <= len(from) {
			return from[:n:n], from[n:], nil
		}
	}
	return nil, nil, fmt.Errorf("a length does not fit the %d bytes that are left", len(from))
}

// ReplyBody returns the document of a reply that AppendReplyHead has begun for an OP_MSG.
func ReplyBody(reply []byte) []byte { return reply[min(len(reply), HeaderBytes+5):] }

// SetMoreToCome marks a reply that another one follows. The request must have ExhaustAllowed.
func SetMoreToCome(reply []byte) { reply[HeaderBytes] |= flagMoreToCome }

// AppendReplyHead appends what precedes the document of a reply to r, which has bodyBytes.
func (r *Request) AppendReplyHead(to []byte, id int32, bodyBytes int) []byte {
	operation, prefix := uint32(opMessage), "\x00\x00\x00\x00\x00" // no flags, a body
	if r.Legacy {
		operation, prefix = opReply, "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00" // one document
	}
	if r.IsLegacyFind() {
		prefix = "\x02" + prefix[1:] // QueryFailure
	}
	for _, field := range [...]uint32{uint32(HeaderBytes + len(prefix) + bodyBytes), uint32(id), uint32(r.ID), operation} {
		to = binary.LittleEndian.AppendUint32(to, field)
	}
	return append(to, prefix...)
}
