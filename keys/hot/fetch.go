package hot

import (
	"maps"
	"sync"
	"time"
)

const (
	// fetchEvery is the least time between the starts of two fetches of a key.
	fetchEvery = 2 * time.Millisecond
	// fetchedMax bounds the keys whose fetches are shared.
	fetchedMax = 64
	// keptMillis is how long a key's fetches are shared after its last sample.
	keptMillis = 2 * windowMillis
)

// Fetches lets the readers of a hot key share its fetches from another node. A reader gets the first fetch
// that starts after it has arrived, so reads stay linearizable. The zero value works.
type Fetches[T any] struct {
	tracker SharedTracker

	mu   sync.Mutex
	keys map[string]*fetching[T]
}

// fetching is the state of one key. Fetches.mu guards it.
type fetching[T any] struct {
	until   time.Time // when the key is hot no longer
	next    *fetch[T] // It has not started.
	started *fetch[T]
	good    *fetch[T] // the last one that has succeeded
}

// fetch is one call. Its result is set before done is closed.
type fetch[T any] struct {
	began  time.Time
	done   chan struct{}
	result T
}

// Get counts a read of a key, and reports whether the key is hot. Then result is that of a call of read, by
// this or another caller. Read reports whether it has succeeded. With stale above 0 the result may be that of
// an earlier call, which began age ago.
func (f *Fetches[T]) Get(key []byte, stale time.Duration, read func() (T, bool)) (result T, age time.Duration, hot bool) {
	now := time.Now()
	found := f.tracker.Due() && f.tracker.Sample(key, now.UnixMilli()) >= samplesMin
	f.mu.Lock()
	k := f.findLocked(key, found, now)
	switch {
	case k == nil:
		f.mu.Unlock()
		return result, 0, false
	case stale > 0 && k.good != nil && now.Sub(k.good.began) <= stale:
		defer f.mu.Unlock()
		return k.good.result, max(now.Sub(k.good.began), time.Millisecond), true
	}
	next, before := k.next, k.started
	mine := next == nil
	if mine {
		next = &fetch[T]{done: make(chan struct{})}
		k.next = next
	}
	f.mu.Unlock()
	if mine {
		f.run(k, before, read)
	}
	<-next.done
	return next.result, 0, true
}

// findLocked returns the state of a hot key, or nil.
func (f *Fetches[T]) findLocked(key []byte, found bool, now time.Time) *fetching[T] {
	k := f.keys[string(key)]
	if k == nil && found {
		maps.DeleteFunc(f.keys, func(_ string, k *fetching[T]) bool { return now.After(k.until) })
		if f.keys == nil {
			f.keys = map[string]*fetching[T]{}
		}
		if len(f.keys) < fetchedMax {
			k = new(fetching[T])
			f.keys[string(key)] = k
		}
	}
	switch {
	case k == nil:
	case found:
		k.until = now.Add(keptMillis * time.Millisecond)
	case now.After(k.until):
		delete(f.keys, string(key))
		return nil
	}
	return k
}

// run makes the next fetch, once the one before is over.
func (f *Fetches[T]) run(k *fetching[T], before *fetch[T], read func() (T, bool)) {
	if before != nil {
		<-before.done
		time.Sleep(time.Until(before.began.Add(fetchEvery)))
	}
	f.mu.Lock()
	this := k.next
	this.began = time.Now()
	k.started = this
	k.next = nil
	f.mu.Unlock()
	defer close(this.done)
	result, good := read()
	f.mu.Lock()
	defer f.mu.Unlock()
	if this.result = result; good {
		k.good = this
	}
}
