package kvtest

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/varve-db/varve/kv"
)

const (
	randomSteps    = 1500
	randomPinsMax  = 4
	randomKeyBytes = 3
)

// model is what a store has to contain.
type model map[string]string

func (m model) apply(b *kv.Batch) {
	for _, op := range b.Ops() {
		switch op.Kind {
		case kv.OpSet:
			m[string(op.Key)] = string(op.Value)
		case kv.OpDelete:
			delete(m, string(op.Key))
		case kv.OpDeleteRange:
			m.deleteRange(string(op.Key), string(op.Value))
		}
	}
}

func (m model) deleteRange(lower, upper string) {
	maps.DeleteFunc(m, func(k, _ string) bool { return lower <= k && k < upper })
}

// rows returns keys and values in turn, from the first key at or above start.
func (m model) rows(start, upper string) []string {
	var rows []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		if k >= start && (upper == "" || k < upper) {
			rows = append(rows, k, m[k])
		}
	}
	return rows
}

// pin is a snapshot or an iterator with what it has to see.
type pin struct {
	model        model
	snapshot     kv.Snapshot
	iterator     kv.Iterator
	lower, upper string
}

func (p pin) close() error {
	if p.snapshot != nil {
		return p.snapshot.Close()
	}
	return p.iterator.Close()
}

// walk is one random test: a store, its model, and the pins that are open.
type walk struct {
	t     *testing.T
	r     *rand.Rand
	store kv.Store
	model model
	pins  []pin
	step  int
}

// testRandom compares the store with a model over random operations. The seed
// is in the log; a failure names the step.
func testRandom(t *testing.T, s kv.Store) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	w := &walk{t: t, r: rand.New(rand.NewPCG(seed, 0)), store: s, model: model{}}
	steps := randomSteps
	if testing.Short() {
		steps /= 4
	}
	for w.step = range steps {
		w.one()
	}
	for len(w.pins) > 0 {
		w.checkPin(0)
		w.dropPin(0)
	}
	wantScan(t, s, "", "", w.model.rows("", "")...)
}

func (w *walk) one() {
	switch n := w.r.IntN(100); {
	case n < 40:
		w.write()
	case n < 60:
		w.get()
	case n < 75:
		w.scan()
	case n < 83:
		w.pin()
	case n < 91:
		if len(w.pins) > 0 {
			w.checkPin(w.r.IntN(len(w.pins)))
		}
	case n < 94:
		if len(w.pins) > 0 {
			w.dropPin(w.r.IntN(len(w.pins)))
		}
	case n < 98:
		w.ingest()
	default:
		w.excise()
	}
}

func (w *walk) failf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("step %d: %s", w.step, fmt.Sprintf(format, args...))
}

func (w *walk) key() string {
	b := make([]byte, 1+w.r.IntN(randomKeyBytes))
	for i := range b {
		b[i] = "\x00Kbc\xff"[w.r.IntN(5)] // engines may read the family K in a way of its own
	}
	return string(b)
}

func (w *walk) value() string {
	return fmt.Sprintf("%d.%s", w.step, w.key())
}

// span returns two keys in order.
func (w *walk) span() (lower, upper string) {
	a, b := w.key(), w.key()
	return min(a, b), max(a, b)
}

func (w *walk) write() {
	var b kv.Batch
	for range 1 + w.r.IntN(8) {
		switch n := w.r.IntN(20); {
		case n < 14:
			b.Set([]byte(w.key()), []byte(w.value()))
		case n < 18:
			b.Delete([]byte(w.key()))
		default:
			lower, upper := w.span()
			b.DeleteRange([]byte(lower), []byte(upper))
		}
	}
	if err := w.store.Apply(&b, kv.Durability(w.r.IntN(10) == 0)); err != nil {
		w.failf("apply: %v", err)
	}
	w.model.apply(&b)
}

func (w *walk) get() {
	key := w.key()
	if want, ok := w.model[key]; ok {
		wantGet(w.t, w.store, key, want)
	} else {
		wantMissing(w.t, w.store, key)
	}
}

func (w *walk) bounds() (lower, upper string) {
	switch w.r.IntN(4) {
	case 0:
		return "", ""
	case 1:
		return w.key(), ""
	default:
		return w.span()
	}
}

func (w *walk) scan() {
	lower, upper := w.bounds()
	it, err := w.store.Scan([]byte(lower), bound(upper))
	if err != nil {
		w.failf("scan: %v", err)
	}
	w.checkIterator(it, w.model, lower, upper)
	if err := it.Close(); err != nil {
		w.failf("close iterator: %v", err)
	}
}

// checkIterator makes a few random moves, and walks from end to end after them, in
// either direction.
func (w *walk) checkIterator(it kv.Iterator, m model, lower, upper string) {
	w.t.Helper()
	rows := m.rows(lower, upper)
	moves, at := "", 0 // the place in rows of the key on which it stands, if there is one
	for n := range w.r.IntN(16) {
		kind := w.r.IntN(8)
		if n == 0 {
			kind %= 2 // nobody knows where it stands
		}
		var ok bool
		moves, at, ok = w.move(it, kind, rows, at, moves)
		inside := at >= 0 && at < len(rows)
		if ok != inside || it.Err() != nil {
			w.failf("in [%q, %q) of %q:%s: got %v, want %v, err %v", lower, upper, rows, moves, ok, inside, it.Err())
		}
		if ok && (string(it.Key()) != rows[at] || string(it.Value()) != rows[at+1]) {
			w.failf("in [%q, %q):%s: got %q %q, want %q", lower, upper, moves, it.Key(), it.Value(), rows[at:at+2])
		}
		if !ok && (it.Key() != nil || it.Value() != nil) {
			w.failf("in [%q, %q):%s: got %q %q, want no key", lower, upper, moves, it.Key(), it.Value())
		}
	}
	if w.r.IntN(2) == 0 {
		wantRest(w.t, it, it.SeekGE([]byte(lower)), rows...)
	} else {
		wantBack(w.t, it, it.SeekLT([]byte(upper)), rows...)
	}
}

// move makes one move, appends it to moves, and returns where in rows it has to lead.
func (w *walk) move(it kv.Iterator, kind int, rows []string, at int, moves string) (string, int, bool) {
	inside := at >= 0 && at < len(rows)
	switch {
	case kind < 2:
		key := w.key()
		if w.r.IntN(8) == 0 {
			key = ""
		}
		at = 0
		for at < len(rows) && rows[at] < key {
			at += 2
		}
		if kind == 0 {
			return fmt.Sprintf("%s SeekGE(%q)", moves, key), at, it.SeekGE([]byte(key))
		}
		if key == "" {
			at = len(rows)
		}
		return fmt.Sprintf("%s SeekLT(%q)", moves, key), at - 2, it.SeekLT([]byte(key))
	case kind < 5:
		if inside {
			at += 2
		}
		return moves + " Next", at, it.Next()
	default:
		if inside {
			at -= 2
		}
		return moves + " Prev", at, it.Prev()
	}
}

func (w *walk) pin() {
	if len(w.pins) == randomPinsMax {
		w.dropPin(w.r.IntN(len(w.pins)))
	}
	p := pin{model: maps.Clone(w.model)}
	if w.r.IntN(2) == 0 {
		p.snapshot = w.store.Snapshot()
	} else {
		var err error
		p.lower, p.upper = w.bounds()
		if p.iterator, err = w.store.Scan([]byte(p.lower), bound(p.upper)); err != nil {
			w.failf("scan: %v", err)
		}
	}
	w.pins = append(w.pins, p)
}

func (w *walk) checkPin(i int) {
	w.t.Helper()
	p := w.pins[i]
	if p.iterator != nil {
		w.checkIterator(p.iterator, p.model, p.lower, p.upper)
		return
	}
	lower, upper := w.bounds()
	wantScan(w.t, p.snapshot, lower, upper, p.model.rows(lower, upper)...)
	key := w.key()
	if want, ok := p.model[key]; ok {
		wantGet(w.t, p.snapshot, key, want)
	} else {
		wantMissing(w.t, p.snapshot, key)
	}
}

func (w *walk) dropPin(i int) {
	if err := w.pins[i].close(); err != nil {
		w.failf("close: %v", err)
	}
	w.pins = slices.Delete(w.pins, i, i+1)
}

// ingest splits a sorted run of new rows into a few tables.
func (w *walk) ingest() {
	i, ok := w.store.(kv.Ingester)
	if !ok {
		return
	}
	run := model{}
	for range 1 + w.r.IntN(20) {
		run[w.key()] = w.value()
	}
	rows := run.rows("", "")
	var tables []kv.Table
	for len(rows) > 0 {
		n := 2 * (1 + w.r.IntN(len(rows)/2))
		tables = append(tables, table(w.t, i, rows[:n]...))
		rows = rows[n:]
	}
	w.r.Shuffle(len(tables), func(a, b int) { tables[a], tables[b] = tables[b], tables[a] })
	ingest(w.t, i, tables...)
	maps.Copy(w.model, run)
}

// excise closes the snapshots first: they need not keep what it removes.
func (w *walk) excise() {
	e, ok := w.store.(kv.Exciser)
	if !ok {
		return
	}
	for i := len(w.pins) - 1; i >= 0; i-- {
		if w.pins[i].snapshot != nil {
			w.dropPin(i)
		}
	}
	lower, upper := w.span()
	if err := e.Excise(context.Background(), []byte(lower), []byte(upper)); err != nil {
		w.failf("excise: %v", err)
	}
	w.model.deleteRange(lower, upper)
}
