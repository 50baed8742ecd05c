package spill

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"
)

const sizeBytes = 4

// run is sorted records in neighbouring blocks of a tape. A block begins with its own size as u32,
// so a long run takes no more memory than a short one. The records behind it may be compressed.
type run struct {
	offset, end int64
	largest     int // of the uncompressed blocks, which is the memory that reading takes
}

// appendRecord adds a record to the unfinished block of a run.
func (t *tape) appendRecord(r record) {
	if t.pending() == 0 {
		t.append(make([]byte, sizeBytes))
	}
	t.append(r)
}

// endRecords finishes a block, and adds it to a run.
func (t *tape) endRecords(r *run) error {
	r.largest = max(r.largest, t.pending())
	if t.compressed {
		records := t.buffer[t.ended+sizeBytes:]
		t.scratch = s2.Encode(slices.Grow(t.scratch[:0], s2.MaxEncodedLen(len(records))), records)
		t.buffer = append(t.buffer[:t.ended+sizeBytes], t.scratch...)
	}
	binary.LittleEndian.PutUint32(t.buffer[t.ended:], uint32(t.pending()))
	_, err := t.endBlock()
	r.end = t.end()
	return err
}

// end returns the offset behind the finished blocks.
func (t *tape) end() int64 { return t.written + int64(t.ended) }

func (r run) records(t *tape) source {
	var rest, scratch []byte
	return func() (_ record, err error) {
		if len(rest) == 0 {
			if r.offset == r.end {
				return nil, nil
			}
			if rest, err = r.nextBlock(t, &scratch); err != nil {
				return nil, err
			}
		}
		first := firstRecord(rest)
		rest = rest[len(first):]
		return first, nil
	}
}

// nextBlock takes the first block off the run and returns its records. They may lie in *scratch.
func (r *run) nextBlock(t *tape, scratch *[]byte) ([]byte, error) {
	b, err := r.firstBlock(t)
	if err != nil {
		return nil, err
	}
	r.offset += int64(b.size + checksumBytes)
	stored := scratch
	if t.compressed {
		stored = &t.scratch
	}
	content, err := t.read(b, stored)
	if err != nil {
		return nil, err
	}
	if !t.compressed {
		return content[sizeBytes:], nil
	}
	*scratch = slices.Grow((*scratch)[:0], r.largest)
	return s2.Decode(*scratch, content[sizeBytes:])
}

func (r *run) firstBlock(t *tape) (block, error) {
	var header [sizeBytes]byte
	if r.offset >= t.written {
		copy(header[:], t.buffer[r.offset-t.written:])
	} else if n, err := t.file.ReadAt(header[:], r.offset); n < sizeBytes {
		return block{}, fmt.Errorf("read a temporary file: %w", err)
	}
	size := int64(binary.LittleEndian.Uint32(header[:]))
	if size > min(int64(s2.MaxEncodedLen(r.largest)), r.end-r.offset-checksumBytes) {
		return block{}, fmt.Errorf("%w at byte %d", ErrCorrupt, r.offset)
	}
	return block{r.offset, int(size)}, nil
}
