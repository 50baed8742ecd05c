package block

import (
	"encoding/binary"
	"slices"
	"unsafe"
)

// keptChunks are the rows of some series in a flush, nil for a series without one.
type keptChunks [][]byte

// FewChunks is Chunks for the few series of a panel, whose rows take longer to find than to
// decode. It keeps the rows, since those of a flush never change. visit must not change them.
func (r *Reader) FewChunks(flush uint32, ordinals []uint32, visit func(i int, row []byte) error) error {
	if r.selections == nil {
		return r.Chunks(flush, ordinals, visit)
	}
	name := binary.LittleEndian.AppendUint32(make([]byte, 0, 64), flush)
	for _, ordinal := range ordinals {
		name = binary.LittleEndian.AppendUint32(name, ordinal)
	}
	key := factKey{r.generation.ID, factChunks, string(name)}
	rows, kept := r.selections.get(key).(keptChunks)
	if !kept {
		return r.keepChunks(key, flush, ordinals, visit)
	}
	for i, row := range rows {
		if row == nil {
			continue
		}
		if err := visit(i, row); err != nil {
			return err
		}
	}
	return nil
}

// keepChunks is Chunks, and keeps the rows if they are whole and small.
func (r *Reader) keepChunks(key factKey, flush uint32, ordinals []uint32, visit func(i int, row []byte) error) error {
	rows := make(keptChunks, len(ordinals))
	bytes := len(rows) * int(unsafe.Sizeof(rows))
	err := r.Chunks(flush, ordinals, func(i int, row []byte) error {
		bytes += len(row)
		if bytes <= cellRowsMax {
			rows[i] = slices.Clone(row)
		}
		return visit(i, row)
	})
	if err == nil && bytes <= cellRowsMax && r.selections.admits(bytes) {
		r.selections.put(key, rows, bytes)
	}
	return err
}
