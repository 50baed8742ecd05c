package record

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv"
)

// The first byte of a record: its payload is the value, refers to it, or follows its media type.
const (
	recordVersion    = 1
	referenceVersion = 2
	typedVersion     = 3
)

// ContentTypeBytesMax bounds the media type of a value.
const ContentTypeBytesMax = 255

const recordHeaderBytes = 1 + 8 + 8

// Record is what a key holds.
type Record struct {
	// Expires is in milliseconds since 1970; 0 means never.
	Expires int64
	// Version grows with every write of the key. It begins at the clock's
	// microseconds, so that a key which is written again after a deletion does
	// not repeat one.
	Version uint64
	Payload []byte
	// Reference says that Payload is the head of a large value, which lies elsewhere.
	Reference bool
	// ContentType has at most ContentTypeBytesMax bytes. A reference has none: its head does.
	ContentType string
}

// appendRecord appends r as it is stored, numbers big-endian:
//
//	0   u8   1, or 2 for a reference, or 3 with a media type
//	1   i64  expiry, milliseconds since 1970, 0 for none
//	9   u64  version of the value
//	17  ...  with 3: u8 size and the media type; then the payload
func appendRecord(dst []byte, r Record) []byte {
	layout := byte(recordVersion)
	if r.Reference {
		layout = referenceVersion
	} else if r.ContentType != "" && len(r.ContentType) <= ContentTypeBytesMax {
		layout = typedVersion
	}
	dst = append(dst, layout)
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Expires))
	dst = binary.BigEndian.AppendUint64(dst, r.Version)
	if layout == typedVersion {
		dst = append(append(dst, byte(len(r.ContentType))), r.ContentType...)
	}
	return append(dst, r.Payload...)
}

// decodeRecord reads a stored record; the payload refers to b.
func decodeRecord(b []byte) (Record, error) {
	if len(b) < recordHeaderBytes {
		return Record{}, fmt.Errorf("decode keyspace record: %d bytes: %w", len(b), kv.ErrCorrupt)
	}
	if b[0] < recordVersion || b[0] > typedVersion {
		return Record{}, fmt.Errorf("decode keyspace record: version %d: %w", b[0], kv.ErrCorrupt)
	}
	r := Record{
		Expires: int64(binary.BigEndian.Uint64(b[1:])),
		Version: binary.BigEndian.Uint64(b[9:]),
		Payload: b[recordHeaderBytes:],

		Reference: b[0] == referenceVersion,
	}
	if r.Expires < 0 {
		return Record{}, fmt.Errorf("decode keyspace record: expiry %d: %w", r.Expires, kv.ErrCorrupt)
	}
	if p := r.Payload; b[0] == typedVersion {
		if len(p) == 0 || p[0] == 0 || int(p[0]) >= len(p) {
			return Record{}, fmt.Errorf("decode keyspace record: media type: %w", kv.ErrCorrupt)
		}
		r.ContentType, r.Payload = string(p[1:][:p[0]]), p[1:][p[0]:]
	}
	return r, nil
}

func (r Record) expired(now time.Time) bool {
	return r.Expires != 0 && r.Expires <= now.UnixMilli()
}

// Tag names r's value among all that its key has had, in quotes. The payload's hash
// tells values apart even if a version came twice.
func (r Record) Tag() string {
	return formatTag(r.Version, xxh3.Hash(r.Payload))
}

func formatTag(version, hash uint64) string {
	tag := make([]byte, 0, len(`"-"`)+2*16)
	tag = strconv.AppendUint(append(tag, '"'), version, 16)
	tag = strconv.AppendUint(append(tag, '-'), hash, 16)
	return string(append(tag, '"'))
}

// next is the record that replaces r, or follows nothing if r is nil.
func (r *Record) next(payload []byte, expires int64, now time.Time) Record {
	version := uint64(max(now.UnixMicro(), 1))
	if r != nil {
		version = max(version, r.Version+1)
	}
	return Record{Expires: expires, Version: version, Payload: payload}
}
