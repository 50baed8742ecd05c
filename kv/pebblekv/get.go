package pebblekv

import (
	"errors"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// get reads one row. Pebble's Get ignores the filters of the last level, so rows of the
// key-value families are sought with an iterator that uses them, unless the row is likely to exist.
func (s *Store) get(r pebble.Reader, key []byte) (value []byte, err error) {
	s.wantCache(smallBlockBytes) // Pebble's Get does not tell what it loads.
	switch {
	case !keyValue(key) || !s.gets.useFilters(key):
		return getUnfiltered(r, key)
	case !readByKey(key):
		return s.getFiltered(r, key)
	case s.gets.presence.likely():
		value, err = s.getLikely(r, key)
	default:
		value, err = s.getFiltered(r, key)
	}
	s.gets.presence.note(err == nil)
	return value, err
}

func (s *Store) getFiltered(r pebble.Reader, key []byte) ([]byte, error) {
	value, diskBytes, err := seekRow(r, key, s.gets.options[key[0]])
	s.gets.count(diskBytes, len(value))
	return value, err
}

// seekRow reads a row with an iterator, which also tells how many bytes it has loaded from disk.
func seekRow(r pebble.Reader, key []byte, options *pebble.IterOptions) (value []byte, diskBytes int64, err error) {
	it, err := r.NewIter(options)
	if err != nil {
		return nil, 0, wrap("get", err)
	}
	found := it.SeekPrefixGE(key) // a key is its own prefix
	if found {
		value, err = it.ValueAndErr()
		value = append([]byte{}, value...)
	}
	loaded := it.Stats().InternalStats
	if err = errors.Join(err, it.Close()); err != nil {
		// The iterator reads a filter and a table of every level. Get stops at the newest
		// version of the row, so damage elsewhere does not cost it.
		value, err = getUnfiltered(r, key)
	} else if !found {
		err = kv.ErrNotFound
	}
	return value, int64(loaded.BlockBytes - loaded.BlockBytesInCache), err
}

// filteredReads returns the iterator options of each key-value family. Their bound keeps a
// read from opening a table of the next family.
func filteredReads() map[byte]*pebble.IterOptions {
	options := map[byte]*pebble.IterOptions{}
	for _, f := range keyspace.Families() {
		if keyValue([]byte{f.Prefix}) {
			options[f.Prefix] = &pebble.IterOptions{UpperBound: []byte{f.Prefix + 1}, UseL6Filters: true}
		}
	}
	return options
}

func getUnfiltered(r pebble.Reader, key []byte) ([]byte, error) {
	value, closer, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, kv.ErrNotFound
	}
	if err != nil {
		return nil, wrap("get", err)
	}
	result := append([]byte{}, value...)
	return result, wrap("get", closer.Close())
}

// pointReads counts point reads of the key-value families, and notices when the filters do
// not fit into the cache. A filter is read whole and may be 60 times as large as the block
// that it saves. So when the reads of one round load more than the cache holds, the next
// rounds leave the last level's filters alone.
type pointReads struct {
	// Set once.
	options                  map[byte]*pebble.IterOptions
	roundGets, roundBytesMax int64

	total      atomic.Int64
	ofKeys     atomic.Int64 // of the readByKey families
	fromDisk   atomic.Int64 // reads that missed the cache, apart from the unfiltered ones
	unfiltered atomic.Int64
	roundBytes atomic.Int64
	resumeAt   atomic.Int64 // in total

	presence presence
	likely   atomic.Int64 // calls of getLikely
}

// KeyReads returns how many keys on disk the store has looked up. A write of a key looks it up too.
func (s *Store) KeyReads() int64 { return s.gets.ofKeys.Load() }

// pausedRounds makes a failed round small beside the reads that follow it.
const pausedRounds = 64

// prepare allows each read of a round two blocks.
func (g *pointReads) prepare(cacheBytes int64) {
	g.options = filteredReads()
	g.roundGets, g.roundBytesMax = cacheBytes/(2*blockBytes), cacheBytes
}

// useFilters counts a read and reports whether it uses the last level's filters.
func (g *pointReads) useFilters(key []byte) bool {
	if readByKey(key) {
		g.ofKeys.Add(1)
	}
	n := g.total.Add(1)
	if n%g.roundGets == 0 {
		g.roundBytes.Store(0)
	}
	if n < g.resumeAt.Load() {
		g.unfiltered.Add(1)
		return false
	}
	return true
}

// count adds the bytes that a read loaded from disk. Its value would have been loaded anyway.
func (g *pointReads) count(diskBytes int64, valueBytes int) {
	if diskBytes == 0 {
		return
	}
	g.fromDisk.Add(1)
	if g.roundBytes.Add(max(diskBytes-int64(valueBytes), 0)) > g.roundBytesMax {
		g.resumeAt.Store(g.total.Load() + pausedRounds*g.roundGets)
	}
}
