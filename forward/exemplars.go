package forward

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// At most waitingMax exemplars wait for a sample of their series, each for waitingFor or a little longer.
const (
	waitingMax = 10_000
	waitingFor = 10 * time.Minute
)

type exemplar struct {
	labels series.Span // in round.bytes
	time   int64
	value  float64
	next   uint32 // as item.exemplar
}

// waiting has the exemplars that came without a sample. Prometheus refuses a series of remote write 2.0 that has none.
type waiting struct {
	byHash map[uint32][]waiter // by known.hash, the oldest first
	count  int
	swept  int64 // the time of the log when old ones were last dropped
	// carried is how many came in earlier epochs, and epoch counts the epochs.
	carried, epoch int
}

type waiter struct {
	series       uint64 // see table.identity
	labels       []byte
	time, logged int64
	value        float64
	epoch        int
}

// addExemplars hangs exemplars on the last item of their series.
func (r *round) addExemplars(s *known, span series.Span, since int64) {
	b := &r.record.Batch
	needsSample := s.record != r.table.records && r.table.second && r.destination.peer() == ""
	if needsSample && !r.hasBareSample(s) {
		r.keepExemplars(s, span, since)
		return
	}
	for i := span.End - 1; i >= span.Start; i-- {
		x := &b.Exemplars[i]
		if x.Timestamp < since {
			continue
		}
		if s.record != r.table.records && !needsSample {
			r.add(item{series: s, time: x.Timestamp, kind: kindExemplar})
		}
		r.hang(&r.items[s.last], b.ExemplarLabels(i), x.Timestamp, x.Value)
	}
}

// hasBareSample reports whether the round has the last sample of a series, and that has no exemplars, which would be older.
func (r *round) hasBareSample(s *known) bool {
	return int(s.last) < len(r.items) && r.items[s.last].series == s && r.items[s.last].exemplar == 0
}

// hang puts an exemplar before those that an item has.
func (r *round) hang(it *item, labels []byte, time int64, value float64) {
	at := len(r.bytes)
	r.bytes = append(r.bytes, labels...)
	r.exemplars = append(r.exemplars, exemplar{series.Span{Start: at, End: len(r.bytes)}, time, value, it.exemplar})
	it.exemplar = uint32(len(r.exemplars))
}

// keepExemplars lets exemplars of the decoded record wait for the next sample of their series.
func (r *round) keepExemplars(s *known, span series.Span, since int64) {
	w := &r.waiting
	b := &r.record.Batch
	for i := span.Start; i < span.End; i++ {
		x := &b.Exemplars[i]
		if x.Timestamp < since {
			continue
		}
		if w.count >= waitingMax {
			r.counts.dropped[kindExemplar][droppedAsLone].Add(1)
			continue
		}
		if w.byHash == nil {
			w.byHash = map[uint32][]waiter{}
		}
		kept := waiter{r.table.identity(s), slices.Clone(b.ExemplarLabels(i)), x.Timestamp, r.time, x.Value, w.epoch}
		w.byHash[s.hash] = append(w.byHash[s.hash], kept)
		w.count++
	}
}

// releaseExemplars hangs the waiting exemplars on the items of one record, and drops those that have waited too long.
func (r *round) releaseExemplars(items []item) {
	w := &r.waiting
	for i := 0; i < len(items) && w.count > 0; i++ {
		it := &items[i]
		if len(w.byHash[it.series.hash]) == 0 {
			continue
		}
		identity := r.table.identity(it.series)
		for _, x := range slices.Backward(w.byHash[it.series.hash]) {
			if x.series == identity {
				r.hang(it, x.labels, x.time, x.value)
			}
		}
		w.remove(it.series.hash, func(x waiter) bool { return x.series == identity })
	}
	if w.count == 0 || r.time-w.swept < time.Minute.Milliseconds() {
		return
	}
	w.swept = r.time
	before := w.count
	for hash := range w.byHash {
		w.remove(hash, func(x waiter) bool { return r.time-x.logged > waitingFor.Milliseconds() })
	}
	r.counts.dropped[kindExemplar][droppedAsLone].Add(uint64(before - w.count))
}

func (w *waiting) remove(hash uint32, matches func(waiter) bool) {
	all := w.byHash[hash]
	rest := slices.DeleteFunc(all, func(x waiter) bool {
		goes := matches(x)
		if goes && x.epoch != w.epoch {
			w.carried--
		}
		return goes
	})
	w.count -= len(all) - len(rest)
	w.byHash[hash] = rest
	if len(rest) == 0 {
		delete(w.byHash, hash)
	}
}

func (w *waiting) endEpoch() {
	w.epoch++
	w.carried = w.count
}

// countLostExemplars counts those that waited in the memory of the former sender, and that rewind has not found again.
func (s *sender) countLostExemplars() error {
	lost := s.row.Exemplars
	if lost <= 0 {
		return nil
	}
	s.row.Exemplars = 0
	if err := s.store(); err != nil {
		return err
	}
	s.state.counts.dropped[kindExemplar][droppedAtRestart].Add(uint64(lost))
	s.events.Warn("exemplars that waited for a sample were dropped when the sender restarted", "exemplars", lost)
	return nil
}

// identity returns a hash of a series that outlasts the epoch. It is for a table of remote write 2.0.
func (t *table) identity(s *known) uint64 {
	hash := uint64(s.tenant)
	for symbol := range slices.Chunk(t.labels(s)[word:], word) {
		hash = xxh3.HashStringSeed(t.symbols[binary.LittleEndian.Uint32(symbol)], hash)
	}
	return hash
}
