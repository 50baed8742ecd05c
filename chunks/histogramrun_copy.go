package chunks

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/fields"
)

// Relocated returns a sealed chunk whose timestamps lie where locate says. A chunk that has its
// own timestamps stays as it is.
func (c Chunk) Relocated(locate func(column.Slice) (column.Slice, error)) (Chunk, error) {
	if !c.refersToTimes() {
		return c, nil
	}
	body, err := column.CutChecksum(c.Data)
	if err != nil {
		return c, corrupt(c, err)
	}
	r := fields.New(body)
	flags, number, offset := r.Byte(), r.Uvarint(), r.Uvarint()
	if r.Bad() || max(number, offset) > math.MaxUint32 {
		return c, corrupt(c, errors.New("reference to timestamps"))
	}
	at, err := locate(column.Slice{Column: uint32(number), Offset: uint32(offset), Length: uint32(c.Count)})
	data := append(make([]byte, 0, len(c.Data)+2*binary.MaxVarintLen32), flags)
	data = binary.AppendUvarint(binary.AppendUvarint(data, uint64(at.Column)), uint64(at.Offset))
	c.Data = column.AppendChecksum(append(data, r.Rest()...), 0)
	return c, err
}
