package spill

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
)

const (
	checksumBytes = 8
	// writeBytes is the size of a write to a file.
	writeBytes = 256 << 10
)

// ErrCorrupt says that a temporary file did not return what was written. Stored data is not affected.
var ErrCorrupt = errors.New("a temporary file fails its checksum")

// Options are the means of a Sorter or a Table.
type Options struct {
	// BytesMax bounds the memory. Single records may exceed it.
	BytesMax int
	// Files takes what exceeds BytesMax. If it is nil, that is an error.
	Files *Files
	// Hold is told of the bytes that are taken, and of those given back as a negative number. It may be nil.
	Hold func(bytes int) error
	// Interrupted ends long work with its error. It may be nil.
	Interrupted func() error
	// NoRoom words the error for records beyond so many bytes of memory. Disk is why a write to a
	// file failed, or nil without Files. NoRoom may be nil.
	NoRoom func(bytes int, disk error) error
}

// resize reports that bytes are held in the place of *held.
func (o *Options) resize(held *int, bytes int) error {
	change := bytes - *held
	*held = bytes
	if change == 0 || o.Hold == nil {
		return nil
	}
	return o.Hold(change)
}

func (o *Options) interrupted() error {
	if o.Interrupted == nil {
		return nil
	}
	return o.Interrupted()
}

// noRoom returns the error for records beyond so many bytes of memory. Disk is why no file takes them.
func (o *Options) noRoom(bytes int, disk error) error {
	switch {
	case o.NoRoom != nil:
		return noRoomError{o.NoRoom(bytes, disk)}
	case disk == nil:
		return noRoomError{fmt.Errorf("the sort needs more than %d bytes of memory and may not use the disk", bytes)}
	}
	return noRoomError{fmt.Errorf("write a temporary file: %w", disk)}
}

type noRoomError struct{ error }

func (e noRoomError) Unwrap() []error { return []error{e.error, ErrNoRoom} }

// tape is a sequence of blocks. Its start lies in a file, and its end in memory. A block is its
// content and a u64 checksum, which is seeded with the block's offset.
type tape struct {
	options    Options
	bufferMax  int
	compressed bool   // the records of runs are
	scratch    []byte // a compressed block

	file    File
	written int64
	buffer  []byte
	ended   int // the bytes of buffer that belong to finished blocks
}

// block is where a block's content lies.
type block struct {
	offset int64
	size   int
}

func (t *tape) append(content []byte) {
	if room := len(content) + checksumBytes; cap(t.buffer)-len(t.buffer) < room {
		t.buffer = slices.Grow(t.buffer, max(room, min(len(t.buffer), t.bufferMax-len(t.buffer))))
	}
	t.buffer = append(t.buffer, content...)
}

// pending returns the size of the unfinished block.
func (t *tape) pending() int { return len(t.buffer) - t.ended }

// endBlock finishes a block. All blocks can still be read after an error.
func (t *tape) endBlock() (block, error) {
	b := block{t.end(), t.pending()}
	t.buffer = binary.LittleEndian.AppendUint64(t.buffer, xxh3.HashSeed(t.buffer[t.ended:], uint64(b.offset)))
	t.ended = len(t.buffer)
	if len(t.buffer) < t.bufferMax {
		return b, nil
	}
	if t.options.Files == nil {
		return b, t.options.noRoom(t.bufferMax, nil)
	}
	if err := t.options.Files.write(t); err != nil {
		return b, t.options.noRoom(t.bufferMax, err)
	}
	t.written += int64(len(t.buffer))
	t.bufferMax = min(t.bufferMax, writeBytes)
	t.buffer, t.ended = t.buffer[:0], 0
	if cap(t.buffer) > 2*writeBytes {
		t.buffer = nil
	}
	return b, nil
}

// read returns the content of a block. It may lie in *scratch.
func (t *tape) read(b block, scratch *[]byte) ([]byte, error) {
	if b.offset >= t.written {
		return t.buffer[b.offset-t.written:][:b.size:b.size], nil
	}
	if cap(*scratch) < b.size+checksumBytes {
		*scratch = slices.Grow([]byte(nil), b.size+checksumBytes)
	}
	data := (*scratch)[:b.size+checksumBytes]
	if n, err := t.file.ReadAt(data, b.offset); n < len(data) {
		return nil, fmt.Errorf("read a temporary file: %w", err)
	}
	if binary.LittleEndian.Uint64(data[b.size:]) != xxh3.HashSeed(data[:b.size], uint64(b.offset)) {
		return nil, fmt.Errorf("%w at byte %d", ErrCorrupt, b.offset)
	}
	return data[:b.size], nil
}

func (t *tape) close() {
	if t.file != nil {
		t.options.Files.remove(t)
	}
	*t = tape{}
}
