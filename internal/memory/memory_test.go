package memory

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

const mib = 1 << 20

func take(t *testing.T, a *Account, n int64) {
	t.Helper()
	if err := a.Take(n); err != nil {
		t.Fatalf("take %d: %v", n, err)
	}
}

// TestOneAlone may hold everything, and not more.
func TestOneAlone(t *testing.T) {
	b := New(100*mib, Options{})
	a := b.Use("queries").Open(nil)
	take(t, a, 100*mib)
	var large *TooLargeError
	if err := a.Take(1); !errors.As(err, &large) || large.Max != 100*mib {
		t.Errorf("beyond the limit: %v", err)
	}
	a.Close()
	a.Close()
	if held := b.Held(); len(held) != 1 || held[0] != (Held{Name: "queries", Peak: 100 * mib, Refused: 1}) {
		t.Errorf("%+v", held)
	}
}

// TestWaitsForOthers lets a request on when another has given back enough.
func TestWaitsForOthers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(100*mib, Options{})
		u := b.Use("queries")
		first, second := u.Open(nil), u.Open(nil)
		take(t, first, 80*mib)
		var got error
		done := make(chan struct{})
		go func() { got = second.Take(50 * mib); close(done) }()
		synctest.Wait()
		if b.Waiting() != 1 {
			t.Fatalf("%d wait", b.Waiting())
		}
		small := u.Open(nil)
		take(t, small, 1000) // small ones pass
		small.Close()
		first.Give(80 * mib)
		<-done
		if got != nil || b.Waiting() != 0 {
			t.Errorf("%v, %d wait", got, b.Waiting())
		}
		first.Close()
		second.Close()
	})
}

// TestGivesUp after a time, or when the request ends.
func TestGivesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(100*mib, Options{WaitMax: time.Minute})
		u := b.Use("queries")
		holder := u.Open(nil)
		take(t, holder, 80*mib)
		late := u.Open(nil)
		began := time.Now()
		if err := late.Take(50 * mib); !errors.Is(err, ErrBusy) || time.Since(began) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		late.Close()
		gone := make(chan struct{})
		leaves := u.Open(gone)
		time.AfterFunc(time.Second, func() { close(gone) })
		if err := leaves.Take(50 * mib); !errors.Is(err, ErrEnded) {
			t.Error(err)
		}
		leaves.Close()
		if b.Waiting() != 0 || b.stuck != 0 || len(b.holders) != 1 {
			t.Errorf("%d wait, %d of %d holders are stuck", b.Waiting(), b.stuck, len(b.holders))
		}
		holder.Close()
	})
}

// TestStuckTogether refuses the youngest at once, and the oldest gets on.
func TestStuckTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(1000*mib, Options{})
		u := b.Use("queries")
		old, young := u.Open(nil), u.Open(nil)
		for range 8 {
			take(t, old, 50*mib)
			take(t, young, 50*mib)
		}
		began := time.Now()
		results := make(chan error, 1)
		go func() { results <- old.Take(100 * mib) }()
		synctest.Wait()
		if err := young.Take(100 * mib); !errors.Is(err, ErrBusy) {
			t.Errorf("the youngest: %v", err)
		}
		young.Close()
		if err := <-results; err != nil || time.Since(began) != 0 {
			t.Errorf("the oldest after %v: %v", time.Since(began), err)
		}
		old.Close()
	})
}

// TestLargeOnesTakeTurns has many requests that fit one by one: each gets its turn.
func TestLargeOnesTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(100*mib, Options{})
		b.Use("writes").Lasting().Add(mib)
		u := b.Use("queries")
		results := make(chan error)
		const requests = 20
		for range requests {
			go func() {
				a := u.Open(nil)
				defer a.Close()
				for range 3 { // 60 MiB in the end
					if err := a.Take(20 * mib); err != nil {
						results <- err
						return
					}
					time.Sleep(100 * time.Millisecond)
				}
				results <- nil
			}()
		}
		passed := 0
		for range requests {
			if err := <-results; err == nil {
				passed++
			}
		}
		if passed < requests-4 {
			t.Errorf("%d of %d passed", passed, requests)
		}
	})
}

// TestSmallOnesHoldUpNoLargeOne has requests that wait to become large while one is, which
// needs all that there is.
func TestSmallOnesHoldUpNoLargeOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(256*mib, Options{})
		u := b.Use("queries")
		large := u.Open(nil)
		take(t, large, 100*mib)
		results := make(chan error)
		for range 20 {
			a := u.Open(nil)
			take(t, a, mib)
			go func() {
				err := a.Take(50 * mib)
				a.Close()
				results <- err
			}()
		}
		synctest.Wait()
		began := time.Now()
		take(t, large, 150*mib)
		large.Close()
		for range 20 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took != 0 {
			t.Errorf("it took %v", took)
		}
	})
}

// TestSettledOnesTakeNoTurn has answers that wait for slow clients.
func TestSettledOnesTakeNoTurn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(100*mib, Options{})
		u := b.Use("queries")
		for _, held := range []int64{20 * mib, 1000} {
			a := u.Open(nil)
			defer a.Close()
			take(t, a, held)
			a.Settle()
		}
		began := time.Now()
		next := u.Open(nil)
		take(t, next, 60*mib)
		next.Close()
		if took := time.Since(began); took != 0 {
			t.Errorf("it took %v", took)
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.holders) != 0 || b.heldLarge != b.granted {
			t.Errorf("%d holders, %d of %d bytes", len(b.holders), b.heldLarge, b.granted)
		}
	})
}

// TestSmallOnesPass has one request hold all that there is.
func TestSmallOnesPass(t *testing.T) {
	b := New(100*mib, Options{WaitMax: time.Millisecond})
	u := b.Use("queries")
	large, small := u.Open(nil), u.Open(nil)
	defer large.Close()
	defer small.Close()
	take(t, large, 100*mib)
	take(t, small, 1000)
	if err := small.Take(10 * mib); !errors.Is(err, ErrBusy) {
		t.Errorf("another large one: %v", err)
	}
}

// TestAddDoesNotWait charges what is held already.
func TestAddDoesNotWait(t *testing.T) {
	b := New(10*mib, Options{})
	a := b.Use("writes").Open(nil)
	a.Add(30 * mib)
	if got := b.Held()[0].Bytes; got != 30*mib {
		t.Errorf("%d bytes", got)
	}
	a.Give(30 * mib)
	if got := b.Held()[0].Bytes; got != quantumBytes {
		t.Errorf("%d bytes are left", got)
	}
	a.Close()
}

// TestLastingHoldsUpNobody has requests wait for what no request holds.
func TestLastingHoldsUpNobody(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := New(100*mib, Options{})
		cache := b.Use("writes").Lasting()
		cache.Add(60 * mib)
		a := b.Use("queries").Open(nil)
		take(t, a, 10*mib)
		time.AfterFunc(time.Second, func() { cache.Give(60 * mib) })
		began := time.Now()
		if err := a.Take(50 * mib); err != nil || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		a.Close()
	})
}

// TestManyTogether holds the limit and ends with nothing held, whatever requests do.
func TestManyTogether(t *testing.T) {
	const limit = 64 * mib
	b := New(limit, Options{WaitMax: 50 * time.Millisecond})
	u := b.Use("queries")
	var group sync.WaitGroup
	for i := range 16 {
		group.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(i)))
			for range 200 {
				a := u.Open(nil)
				var workers sync.WaitGroup
				for range 2 {
					seed := random.Uint64()
					workers.Go(func() {
						random := rand.New(rand.NewPCG(2, seed))
						for range 5 {
							n := random.Int64N(8 * mib)
							if a.Take(n) != nil {
								return
							}
							if random.IntN(2) == 0 {
								a.Give(n)
							}
						}
					})
				}
				workers.Wait()
				a.Close()
			}
		})
	}
	group.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	if u.peak > limit+limit/smallReserve+quantumBytes || b.granted != 0 || b.heldLarge != 0 || len(b.holders) != 0 || b.stuck != 0 || len(b.waiting) != 0 || u.accounts != 0 {
		t.Errorf("peak %d; left: %d bytes, %d holders, %d stuck, %d waiting, %d accounts", u.peak, b.granted, len(b.holders), b.stuck, len(b.waiting), u.accounts)
	}
}

// BenchmarkTake is what charging a row costs that needs no new quantum.
func BenchmarkTake(b *testing.B) {
	a := New(1<<30, Options{}).Use("queries").Open(nil)
	for b.Loop() {
		if err := a.Take(100); err != nil {
			b.Fatal(err)
		}
		a.Give(100)
	}
}
