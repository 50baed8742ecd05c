package pebblekv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

func TestReadOnceLeavesTheCacheToOtherReaders(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, t.TempDir(), testOptions(t, vfs.Default)))
	const stored = 3*holdCoreBytes + 2*memtableBytes
	value := make([]byte, blockBytes)
	if _, err := rand.NewChaCha8([32]byte{}).Read(value[:blockBytes/8]); err != nil {
		t.Fatal(err)
	}
	for i := range stored / blockBytes {
		put(t, s, kv.NoSync, fmt.Sprintf("k%04d", i), string(value))
	}
	if err := s.db.Flush(); err != nil {
		t.Fatal(err)
	}
	scan := func(r kv.Reader) {
		it, err := r.Scan([]byte("k"), []byte("l"))
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for ok := it.SeekGE(nil); ok; ok = it.Next() {
			n += len(it.Value())
		}
		if err := it.Close(); err != nil || n != stored {
			t.Fatalf("read %d bytes: %v", n, err)
		}
	}
	for name, end := range map[string]func(release func()){
		"the release": func(release func()) { release() },
		"a query":     func(func()) { scan(s) },
		"reads of keys": func(func()) {
			for range holdOthersBytes/smallBlockBytes + 1 {
				if _, err := s.Get([]byte("a")); !errors.Is(err, kv.ErrNotFound) {
					t.Fatal(err)
				}
			}
		},
	} {
		s.cache.Reserve(int(s.cache.MaxSize()))() // This empties the cache.
		once, release := s.ReadOnce(0)
		scan(once)
		scan(once)
		held := s.cache.Size()
		end(release)
		scan(once)
		if cached := s.cache.Size(); held > holdCoreBytes+2*memtableBytes || cached < stored {
			t.Errorf("the cache has %d bytes before %s, and %d afterwards", held, name, cached)
		}
		release()
	}
}
