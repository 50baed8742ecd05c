package ledger

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

const interval = 10

// world has two series with a sample in each round. Each series has its own retention.
type world struct {
	Ledger
	now   int64
	keep  [2]int64
	added map[int64]int // the series of late samples, by time
	found []int64
}

func (w *world) read(c *Count, from, to int64) {
	for at := from + 1; at <= to; at++ {
		for series, keep := range w.keep {
			if late, ok := w.added[at]; at >= w.now-keep && (at%interval == 0 || ok && late == series) {
				c.Add(uint64(series)<<32, at, 1)
			}
		}
	}
}

func (w *world) settle(c *Count) {
	if from, late := w.Late(c); late {
		w.found = append(w.found, from)
	}
	if from, deleted := w.Deleted(c); deleted { // No expiry may look like a deletion.
		w.found = append(w.found, from)
	}
	w.Accept(c)
}

func (w *world) round(readsMax int) {
	w.now += interval
	w.Extend(w.now-interval, w.now)
	w.Age(interval, []int64{w.now - w.keep[0], w.now - w.keep[1]})
	c := w.Recount(w.now-2*interval, w.now)
	w.read(c, w.now-2*interval, w.now)
	w.settle(c)
	for range readsMax {
		if c = w.Audit(); c == nil {
			return
		}
		c.step = stepRounds * interval // as with many series
		from, to, last := c.Next()
		if w.read(c, from, to); last {
			w.settle(c)
		}
	}
}

func TestOneLateSampleIsFoundUntilItExpires(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	w := &world{keep: [2]int64{200 * interval, 700 * interval}, added: map[int64]int{}}
	for range 2000 {
		w.round(100)
		if len(w.found) > 0 || len(w.spans) > 200 {
			t.Fatalf("at %d: found %v without a late sample, in %d spans", w.now, w.found, len(w.spans))
		}
		series := random.IntN(2)
		age := random.Int64N(min(w.now, w.keep[series]-2*interval))
		at := w.now - age
		expiring := age > w.keep[0]-2*interval && age < w.keep[0]+2*interval
		if _, again := w.added[at]; again || at%interval == 0 || expiring || random.IntN(4) > 0 {
			continue
		}
		w.added[at] = series
		w.Touch(at)
		w.round(100)
		if len(w.found) != 1 || w.found[0] >= at || at-w.found[0] > age/ageShare+2*interval {
			t.Fatalf("at %d: found %v for a sample at %d", w.now, w.found, at)
		}
		w.found = nil
	}
}

func TestSteadyChangesKeepNoSpanWaiting(t *testing.T) {
	w := &world{keep: [2]int64{1 << 40, 1 << 40}, added: map[int64]int{}}
	for round := range 1100 {
		if round == 1000 {
			w.added[1] = 0
		}
		w.Touch(0)
		w.round(1)
	}
	if len(w.found) != 1 || len(w.spans) > 60 {
		t.Errorf("found %v in %d spans", w.found, len(w.spans))
	}
}

func TestAnotherRetentionIsNoLateSample(t *testing.T) {
	w := &world{}
	for _, w.keep = range [][2]int64{{505, 905}, {805, 905}, {105, 205}, {9000, 9000}} {
		for range 100 {
			w.Ledger, _ = Decode(w.Encode())
			w.round(100)
		}
	}
	if len(w.found) > 0 {
		t.Error(w.found)
	}
}

func TestGoldenBytes(t *testing.T) {
	w := &world{now: 100, keep: [2]int64{1000, 1000}}
	w.round(0)
	w.Extend(110, 120)
	if got, want := string(w.Encode()), "\xc8\x01\x14\x04\xec\xbe\xf3\xb6\x97\x93\x8f\xdd\xac\x01\x00\x00\x14\x01\x00\x00"; got != want {
		t.Errorf("got %+q", got)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte{2, 2, 2, 2, 0, 0, 4, 1, 0, 0})
	f.Add([]byte{2, 2, 2})
	f.Fuzz(func(t *testing.T, b []byte) {
		l, _ := Decode(b)
		if again, err := Decode(l.Encode()); err != nil || !bytes.Equal(again.Encode(), l.Encode()) {
			t.Errorf("%v became %v (%v)", l, again, err)
		}
	})
}
