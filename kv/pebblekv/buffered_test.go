package pebblekv

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestBufferedTablesAreDurableAndReadTheSame(t *testing.T) {
	disk := vfs.NewMem()
	files := bufferedFiles{disk}
	file, err := files.Create("1.sst", "pebble-compaction")
	if err != nil {
		t.Fatal(err)
	}
	syncTo := func() error {
		_, err := file.SyncTo(1)
		return err
	}
	var want []byte
	for i, empty := range []func() error{file.Sync, file.SyncData, syncTo, file.Close} {
		part := make([]byte, tableBufferBytes-7)
		_, readErr := rand.NewChaCha8([32]byte{byte(i)}).Read(part)
		want = append(want, part...)
		_, err := file.Write(part)
		if err = errors.Join(readErr, err, empty()); err != nil {
			t.Fatal(err)
		}
		if info, err := disk.Stat("1.sst"); err != nil || info.Size() != int64(len(want)) {
			t.Fatalf("step %d has left bytes in the buffer: %v", i, err)
		}
	}
	if file, err = files.Open("1.sst", vfs.SequentialReadsOption); err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for _, size := range []int{1000, blockBytes, 3001} {
		got := make([]byte, size)
		for offset := 0; offset < len(want); offset += size {
			n, err := file.ReadAt(got, int64(offset))
			if !bytes.Equal(got[:n], want[offset:min(offset+size, len(want))]) || errors.Is(err, io.EOF) != (n < size) {
				t.Fatalf("%d bytes at %d: got %d, %v", size, offset, n, err)
			}
		}
	}
}
