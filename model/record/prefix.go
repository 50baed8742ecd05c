package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv/keyspace"
)

// What one batch may read. It holds its locks meanwhile.
const (
	PrefixRowsMax = 10_000
	ReadBytesMax  = 64 << 20

	// rowBytes is what a row counts for besides its key and value.
	rowBytes = 128
)

// Row is a key with its record.
type Row struct {
	Key []byte
	Record
}

// readPrefix reads the live records under lower, and checks the operation's condition against
// their tag. The tag changes when a key there appears, changes or goes. The keyspace is locked.
func (w *write) readPrefix(lower []byte, o *Operation) (Result, error) {
	it, err := w.store.Scan(lower, keyspace.PrefixEnd(lower))
	if err != nil {
		return Result{}, fmt.Errorf("read a prefix: %w", err)
	}
	defer it.Close()
	var result Result
	var summary []byte
	sum, live := xxh3.New(), 0
	for ok := it.SeekGE(lower); ok; ok = it.Next() {
		key, stored := it.Key()[len(o.Space.prefix):], it.Value()
		if it.Err() != nil {
			break
		}
		r, err := decodeRecord(stored)
		if err == nil {
			err = w.countRead(len(key) + len(r.Payload))
		}
		if err != nil {
			return Result{}, err
		}
		if r.expired(w.now) {
			continue
		}
		if live++; live > PrefixRowsMax {
			return Result{}, fmt.Errorf("%w: more than %d keys have the prefix", ErrTooLarge, PrefixRowsMax)
		}
		summary = append(binary.AppendUvarint(summary[:0], uint64(len(key))), key...)
		summary = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(summary, r.Version), xxh3.Hash(r.Payload))
		_, _ = sum.Write(summary) // a hash takes everything
		if o.Action == ReadPrefix {
			r.Payload = bytes.Clone(r.Payload)
			result.Rows = append(result.Rows, Row{bytes.Clone(key), r})
		}
	}
	if err := it.Err(); err != nil {
		return Result{}, fmt.Errorf("read a prefix: %w", err)
	}
	result.Existed, result.Tag = live > 0, fmt.Sprintf(`"p%x"`, sum.Sum128().Bytes())
	return result, o.If.checkPrefix(result)
}

// checkPrefix is Check for the records under a prefix. An empty prefix has a tag, but * does not
// match it.
func (c Condition) checkPrefix(found Result) error {
	has := func(t Tags) bool { return t.Any && found.Existed || slices.Contains(t.List, found.Tag) }
	matchFails := c.Match.Set && !has(c.Match)
	if !matchFails && !has(c.NoneMatch) {
		return nil
	}
	return &ConditionError{NoneMatch: !matchFails, Present: found.Tag, Prefix: true}
}

func (w *write) countRead(size int) error {
	if w.readBytes += size + rowBytes; w.readBytes > ReadBytesMax {
		return fmt.Errorf("%w: the limit is %d bytes", ErrTooLarge, ReadBytesMax)
	}
	if w.reading != nil {
		return w.reading(w.readBytes)
	}
	return nil
}
