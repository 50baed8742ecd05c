package memory

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

// percent is one percent of the limit of sharedPool.
const percent = 8 << 20

func sharedPool(t *testing.T, caches ...Shrinkable) (*Pool, *Budget) {
	pool := NewPool(100 * percent)
	b := New(30*percent, Options{Pool: pool})
	b.AddCaches(caches...)
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	go func() { _ = b.Run(ctx) }()
	return pool, b
}

func TestAnUnusedCacheTakesNothingFromTheOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var size, wanted atomic.Int64
		size.Store(64 * percent)
		sharedPool(t, Shrinkable{BytesMax: 64 * percent, Resize: size.Store},
			Shrinkable{BytesMax: 64 * percent, Resize: func(int64) {}, Wanted: wanted.Load})
		for _, c := range []struct{ wanted, other int64 }{{0, 64}, {64, 35}, {1, 64}} {
			wanted.Store(c.wanted * percent)
			time.Sleep(time.Second)
			if got := size.Load() / percent; got != c.other {
				t.Errorf("%+v: the other cache has %d %%", c, got)
			}
		}
	})
}

func TestAFillingCacheStaysWithinTheRoom(t *testing.T) {
	for _, bytesMax := range []int64{64 * percent, 400 * percent} {
		bubble.Test(t, func(t *testing.T) {
			var blocks, rowsLimit, rows atomic.Int64
			blocks.Store(32 * percent)
			rowsLimit.Store(bytesMax)
			_, b := sharedPool(t, Shrinkable{BytesMax: 32 * percent, Resize: blocks.Store},
				Shrinkable{BytesMax: bytesMax, Resize: rowsLimit.Store, Wanted: rows.Load})
			synctest.Wait()
			if rowsLimit.Load() > b.CacheRoom() {
				t.Errorf("an empty cache may take %d bytes at once, and the room is %d", rowsLimit.Load(), b.CacheRoom())
			}
			for read := int64(0); read < bytesMax; read += 5 * percent {
				rows.Store(read)
				time.Sleep(time.Second)
				if held := blocks.Load() + min(read, rowsLimit.Load()); held > b.CacheRoom() {
					t.Fatalf("after reads of %d bytes the caches hold %d, and the room is %d", read, held, b.CacheRoom())
				}
			}
		})
	}
}

func TestCachesShrinkBeforeRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var size atomic.Int64
		size.Store(32 * percent)
		pool, b := sharedPool(t, Shrinkable{BytesMax: 32 * percent, Resize: size.Store})
		for _, c := range []struct{ series, cache, room int64 }{{0, 32, 65}, {50, 20, 15}, {60, 10, 10}, {70, 5, 10}, {10, 32, 55}} {
			pool.Holder("index").Set(c.series * percent)
			time.Sleep(time.Second)
			if got := (size.Load() + percent - 1) / percent; got != c.cache || b.Room() != c.room*percent {
				t.Errorf("%+v: the cache has %d %%, and requests have %d %%", c, got, b.Room()/percent)
			}
		}
		a := b.Use("queries").Open(nil)
		defer a.Close()
		if err := a.Borrow(55 * percent); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if size.Load() > 5*percent || pool.SeriesMaxNow() != 15*percent {
			t.Errorf("beside a large query the cache has %d bytes, and series may have %d", size.Load(), pool.SeriesMaxNow())
		}
	})
}

func TestOnlyLabelsBorrow(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		_, b := sharedPool(t)
		for _, c := range []struct {
			labels, others int64
			fits           bool
		}{{35, 30, true}, {65, 0, true}, {66, 0, false}, {0, 31, false}, {10, 31, false}} {
			a := b.Use("queries").Open(nil)
			err := errors.Join(a.Borrow(c.labels*percent), a.Take(c.others*percent))
			if _, large := errors.AsType[*TooLargeError](err); (err == nil) != c.fits || large == c.fits {
				t.Errorf("%+v: %v", c, err)
			}
			a.Close()
		}
		if b.Bytes() != 0 || b.borrowed != 0 {
			t.Errorf("%d bytes are left, and %d borrowed", b.Bytes(), b.borrowed)
		}
	})
}

func TestFullPoolStarvesNoWriteAndNoRule(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		pool, b := sharedPool(t)
		query, rule, write := b.Use("queries").Open(nil), b.Use("rules").Prefer().Open(nil), b.Use("writes").Open(nil)
		if err := query.Borrow(65 * percent); err != nil {
			t.Fatal(err)
		}
		pool.Holder("index").Set(5 * percent)
		if err := errors.Join(write.Take(quantumBytes), rule.Borrow(3*percent)); err != nil {
			t.Fatal(err)
		}
		query.Close()
		rule.Close()
		pool.Holder("index").Set(60 * percent)
		began := time.Now()
		time.AfterFunc(time.Second, func() { pool.Holder("index").Set(0) })
		if err := write.Take(20 * percent); err != nil || time.Since(began) < time.Second {
			t.Errorf("a large write has not waited for the flush: %v", err)
		}
	})
}
