package strong

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/kv"
)

// The body of an entry of rows is
//
//	uvarint term  the one term under which the entry counts; 0: any
//	then, for each write of the batch in order:
//	u8            its kind: 0 set, 1 delete, 2 delete range
//	uvarint, key
//	uvarint, value; of a range its end; of a deletion nothing
const anyTerm = 0

const (
	wireSet byte = iota
	wireDelete
	wireDeleteRange
)

// EncodeRows returns the whole entry. It refuses what stores do: once the entry is in the
// log each replica has to take it. The batch counts only under term.
func EncodeRows(b *kv.Batch, term uint64) ([]byte, error) {
	size := 2 + binary.MaxVarintLen64
	for _, op := range b.Ops() {
		size += 1 + 2*binary.MaxVarintLen32 + len(op.Key) + len(op.Value)
	}
	data := entry.Begin(make([]byte, 0, size), entry.Rows)
	data = binary.AppendUvarint(data, term)
	for _, op := range b.Ops() {
		kind := wireSet
		switch op.Kind {
		case kv.OpSet:
		case kv.OpDelete:
			kind = wireDelete
		case kv.OpDeleteRange:
			kind = wireDeleteRange
			if len(op.Value) == 0 {
				return nil, errors.New("a range deletion has no upper bound")
			}
		default:
			return nil, fmt.Errorf("write of unknown kind %d", op.Kind)
		}
		data = append(binary.AppendUvarint(append(data, kind), uint64(len(op.Key))), op.Key...)
		if kind != wireDelete {
			data = append(binary.AppendUvarint(data, uint64(len(op.Value))), op.Value...)
		}
	}
	return data, nil
}

// DecodeRows adds the writes of an entry's body to b. They refer to it.
func DecodeRows(body []byte, b *kv.Batch) (term uint64, err error) {
	term, n := binary.Uvarint(body)
	if n <= 0 {
		return 0, corrupt("term")
	}
	for rest := body[n:]; len(rest) > 0; {
		kind := rest[0]
		key, after, ok := fields.Cut(rest[1:])
		if !ok {
			return 0, corrupt("key")
		}
		if kind == wireDelete {
			b.Delete(key)
			rest = after
			continue
		}
		value, after, ok := fields.Cut(after)
		if !ok {
			return 0, corrupt("value")
		}
		switch kind {
		case wireSet:
			b.Set(key, value)
		case wireDeleteRange:
			b.DeleteRange(key, value)
		default:
			return 0, fmt.Errorf("%w: a write of kind %d", entry.ErrUnknown, kind)
		}
		rest = after
	}
	return term, nil
}

func corrupt(what string) error {
	return fmt.Errorf("replicated rows: %s is damaged: %w", what, kv.ErrCorrupt)
}
