package hot

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

type sourceFunc func(row []byte) ([]byte, error)

func (f sourceFunc) Get(row []byte) ([]byte, error) { return f(row) }

func TestConcurrentMissesReadOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := NewCache(sourceFunc(func([]byte) ([]byte, error) {
			time.Sleep(time.Second)
			return []byte("v"), nil
		}), CacheOptions{Family: 'K'})
		var readers sync.WaitGroup
		for range 64 {
			readers.Go(func() {
				if value, err := c.Get([]byte("Ka")); err != nil || string(value) != "v" {
					t.Errorf("%q, %v", value, err)
				}
			})
		}
		readers.Wait()
		if stats := c.Stats(); stats != (CacheStats{Shared: 63, Stored: 1}) {
			t.Errorf("%+v", stats)
		}
	})
}

// hits reads rows with a prefix once each, and returns how many came from the cache.
func hits(c *Cache, prefix string, rows int) int {
	before := c.Stats().Cached
	for i := range rows {
		_, _ = c.Get(fmt.Append(nil, prefix, i))
	}
	return int(c.Stats().Cached - before)
}

func TestWhatTheCacheKeeps(t *testing.T) {
	c := NewCache(sourceFunc(func(row []byte) ([]byte, error) {
		switch string(row) {
		case "Kabsent0":
			return nil, kv.ErrNotFound
		case "Kdamaged0":
			return nil, errors.New("damaged")
		case "Klarge0":
			return make([]byte, 1001), nil
		}
		return make([]byte, 100), nil
	}), CacheOptions{Family: 'K', BytesMax: 16_000})
	for row, want := range map[string]int{"Ksmall": 1, "Kabsent": 1, "Kdamaged": 0, "Klarge": 0} {
		hits(c, row, 1)
		if got := hits(c, row, 1); got != want {
			t.Errorf("%s: %d hits", row, got)
		}
	}
	if held := c.Stats().Bytes; c.Wanted() != held {
		t.Errorf("it wants %d bytes for rows of %d", c.Wanted(), held)
	}
	hits(c, "K", 1000)
	for _, size := range []int64{16_000, 8000, 0} {
		c.Resize(size)
		if c.Limit() != size {
			t.Errorf("the limit is %d, want %d", c.Limit(), size)
		}
		if held := c.Stats().Bytes; held > size || held < size/2 || c.Wanted() != 16_000 {
			t.Errorf("it holds %d of %d bytes, and wants %d", held, size, c.Wanted())
		}
	}
}

// A new set of rows displaces the old one, and rows that are read once displace neither.
func TestTheRowsInUseStay(t *testing.T) {
	const rows = 10_000
	value := make([]byte, 1041, 1152) // as a record of 1 KiB is allocated
	c := NewCache(sourceFunc(func([]byte) ([]byte, error) { return value, nil }), CacheOptions{Family: 'K', BytesMax: 16 << 20})
	for _, set := range []string{"Kfirst", "Ksecond"} {
		for pass := range 8 {
			if got := hits(c, set, rows); pass >= 4 && got < rows*95/100 {
				t.Errorf("%s, pass %d: %d hits", set, pass, got)
			}
			hits(c, fmt.Sprint(set, pass, "once"), rows/10)
		}
	}
}

func TestAWriteUpdatesKeptRowsAndAddsNone(t *testing.T) {
	store := txn.New(memkv.New(memkv.Options{}), nil, txn.Options{})
	c := NewCache(store.Rows(), CacheOptions{Family: 'K', BytesMax: 1 << 20})
	store.Observe(c.Observe)
	hits(c, "K", 1)
	var batch kv.Batch
	value := []byte("new")
	batch.Set([]byte("K0"), value)
	batch.Set([]byte("K1"), value)
	if err := c.Apply(store.Rows(), &batch, kv.Sync); err != nil {
		t.Fatal(err)
	}
	clear(value)
	batch.Reset()
	batch.DeleteRange([]byte("J"), []byte("K"))
	batch.DeleteRange([]byte("L"), []byte("M"))
	c.Observe(&batch)()
	for row, want := range map[string]string{"K0": "new", "K1": ""} {
		if got, _ := c.Peek([]byte(row)); string(got) != want {
			t.Errorf("%s is kept as %q", row, got)
		}
	}
}
