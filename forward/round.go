package forward

import (
	"cmp"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/wal"
)

// kind is what an item is. It also indexes the counters.
type kind uint8

const (
	kindFloat kind = iota
	kindHistogram
	kindExemplar // that has no sample in its record
	kinds
)

// item is one sample on its way.
type item struct {
	series      *known
	time, start int64
	// value has the bits of a float, or the index of a histogram in round.histograms.
	value  uint64
	record uint32 // numbers the records of an epoch
	// exemplar is one more than the index of its first one in round.exemplars; 0: it has none.
	exemplar uint32
	kind     kind
	order    order
	filled   bool // Its record has the flag series.Filled.
}

// logged says when a record was written.
type logged struct {
	record uint32
	time   int64
}

// round is the stretch of the log that a sender has read and not sent. It lies within one epoch.
type round struct {
	settings    *Settings
	destination Destination
	options     *Options
	counts      *counts
	table       table
	record      wal.Record

	// read is the last entry taken, and time when the last record was logged. Seen is the last end of
	// the log up to which all was taken.
	read, seen wal.Place
	time       int64
	// oldest is when the first item was logged, and newest the highest timestamp of an item.
	oldest, newest int64
	damaged        bool // Records before the next one are lost.

	items      []item
	histograms []series.Span // encoded, in bytes
	exemplars  []exemplar
	bytes      []byte
	sorted     []item   // by lane
	logged     []logged // the records that have items

	// These outlast the round and its epoch.
	writes  writes
	waiting waiting
}

func (r *round) open(s *Settings, d Destination, o *Options, c *counts) {
	r.settings = s
	r.destination = d
	r.options = o
	r.counts = c
	r.table.open(s, d, o)
}

// reset empties the round, and keeps its place and the epoch's series.
func (r *round) reset() {
	r.table.unload()
	r.items = r.items[:0]
	r.histograms = r.histograms[:0]
	r.exemplars = r.exemplars[:0]
	r.bytes = r.bytes[:0]
	r.logged = r.logged[:0]
	r.oldest = 0
	r.newest = 0
}

// rewind puts an empty round behind a row's cursor. References hold within an epoch, so it reads the
// registrations from the epoch's start, and for the order of later items also the samples.
func (r *round) rewind(log Log, at *row) error {
	r.reset()
	r.table.reset()
	r.read = at.Cursor
	r.seen = wal.Place{}
	r.time = at.Time
	r.writes = writes{}
	r.waiting = waiting{}
	counted := r.counts
	r.counts = new(counts)
	defer func() {
		r.counts = counted
		r.writes.restore(at.Writes)
	}()
	err := log.Read(wal.Place{Epoch: at.Cursor.Epoch}, at.Cursor, func(e wal.Entry) bool {
		if r.wanted(e.Record) {
			_ = r.record.Decode(e.Record) // The reader that passed it has stored the gap.
			r.table.register(&r.record)
			if r.destination.peer() == "" && !r.skips(at.Since) && r.table.load(r.record.Refs) == nil {
				r.addRecord(r.floor(at))
				r.reset()
			}
		}
		return r.table.overflow.err == nil
	})
	return cmp.Or(err, r.table.overflow.err)
}

// wanted reports whether bytes are a record of a tenant whose samples may be sent, or a damaged one. A region
// may come to share any tenant within the epoch.
func (r *round) wanted(record []byte) bool {
	if record == nil {
		return false
	}
	h, err := wal.DecodeHeader(record)
	return err != nil || r.destination.peer() != "" || r.settings.sends(r.options.TenantName(h.Tenant))
}

// loggedAt returns when a record was written, in Unix milliseconds.
func loggedAt(h wal.Header) int64 { return int64(h.Clock >> 16) }

// loggedAt returns when the record of an item was written.
func (r *round) loggedAt(record uint32) int64 {
	at, _ := slices.BinarySearchFunc(r.logged, record, func(x logged, record uint32) int { return cmp.Compare(x.record, record) })
	return r.logged[at].time
}

// take adds an entry, unless the round has items and would get more than most. It adds gaps to the row.
// With math.MaxInt only a failure of the table's file stops it.
func (r *round) take(e wal.Entry, to *row, most int, now int64) bool {
	if e.Epoch != r.read.Epoch {
		r.table.reset()
		r.waiting.endEpoch()
	}
	before := r.time
	damaged := e.Damage != nil
	if r.wanted(e.Record) {
		damaged = r.record.Decode(e.Record) != nil
		b := &r.record.Batch
		skipped := r.skips(to.Since)
		full := len(r.items)+len(b.Timestamps)+len(b.Histograms) > most || most < math.MaxInt && r.table.loadedMuch()
		if len(r.items) == 0 {
			r.table.unload()
		} else if !skipped && full {
			return false
		}
		r.time = max(r.time, loggedAt(r.record.Header))
		r.table.register(&r.record) // also of a skipped record: later ones use its references
		if !skipped {
			if r.table.load(r.record.Refs) != nil {
				return false
			}
			old := r.counts.droppedAs(droppedAsHistory)
			damaged = !r.addRecord(r.floor(to)) || damaged
			if r.counts.droppedAs(droppedAsHistory) > old {
				r.noteSkipped(to, now)
			}
		}
		if r.oldest == 0 && len(r.items) > 0 {
			r.oldest = min(r.time, now)
		}
	}
	if damaged || r.damaged && r.time > before {
		to.addGap(Gap{From: before, To: max(r.time, to.Since+1), Found: now, Cause: causeDamage})
		r.damaged = damaged
	}
	r.read = e.Place
	return true
}

// addRecord adds the samples of the decoded record from since on. It reports whether all their series are known.
func (r *round) addRecord(since int64) (whole bool) {
	b := &r.record.Batch
	first := len(r.items)
	whole = true
	ordered := true
	var dropped [kinds][reasons]uint64
	for i := range b.Rows {
		row := &b.Rows[i]
		s := r.table.find(r.record.Refs[i])
		if s == nil || s.dropped {
			whole = whole && s != nil
			why := droppedByRule
			if s == nil {
				why = droppedByDamage
			}
			dropped[kindFloat][why] += uint64(row.Samples.Len())
			dropped[kindHistogram][why] += uint64(row.Histograms.Len())
			continue
		}
		for j := row.Samples.Start; j < row.Samples.End; j++ {
			if b.Timestamps[j] < since {
				dropped[kindFloat][droppedAsHistory]++
				continue
			}
			ordered = r.add(item{series: s, time: b.Timestamps[j], start: b.StartOf(j), value: math.Float64bits(b.Values[j])}) && ordered
		}
		for _, h := range b.Histograms[row.Histograms.Start:row.Histograms.End] {
			if why := r.refuses(h, since); why != reasons {
				dropped[kindHistogram][why]++
				continue
			}
			at := len(r.bytes)
			r.bytes = appendHistogram(r.bytes, h, r.table.second)
			ordered = r.add(item{series: s, time: h.Timestamp, value: uint64(len(r.histograms)), kind: kindHistogram}) && ordered
			r.histograms = append(r.histograms, series.Span{Start: at, End: len(r.bytes)})
		}
		if r.destination.config.SendExemplars && row.Exemplars.Len() > 0 {
			r.addExemplars(s, row.Exemplars, since)
		}
	}
	if !ordered { // A record has its floats before its histograms, and a sender may have had no order.
		slices.SortStableFunc(r.items[first:], func(a, b item) int { return cmp.Compare(a.time, b.time) })
	}
	if len(r.items) > first {
		r.logged = append(r.logged, logged{r.table.records, loggedAt(r.record.Header)})
	}
	if items := r.items[first:]; len(items) > 0 && r.destination.peer() == "" {
		r.markOrder(items)
		r.releaseExemplars(items)
	}
	r.counts.drop(&dropped)
	return whole
}

// refuses returns why a histogram is not sent, or reasons if it is.
func (r *round) refuses(h series.Histogram, since int64) reason {
	switch {
	case h.Timestamp < since:
		return droppedAsHistory
	case r.table.second:
		return reasons
	case !r.destination.config.SendNativeHistograms:
		return droppedAsHistogram
	case h.Int != nil && histogram.IsCustomBucketsSchema(h.Int.Schema), h.Float != nil && histogram.IsCustomBucketsSchema(h.Float.Schema):
		return droppedAsCustom
	}
	return reasons
}

// add reports whether the item is no older than the last one of its series in the record.
func (r *round) add(it item) (ordered bool) {
	s := it.series
	it.record = r.table.records
	it.filled = r.record.Source&series.Filled != 0
	ordered = s.record != it.record || r.items[s.last].time <= it.time
	s.record = it.record
	s.last = uint32(len(r.items))
	r.newest = max(r.newest, it.time)
	r.items = append(r.items, it)
	return ordered
}

// lanes divides the items by their audience, and then by the hash of their labels. Each lane keeps the order of
// the log. The result depends only on the items and on b.
func (r *round) lanes(b bounds) [][]item {
	type share struct{ items, first, lanes int }
	// No request mixes these.
	type audience struct {
		tenant  series.TenantID
		replica uint32
		behind  bool
	}
	shares := map[audience]*share{}
	var order []*share
	var last *share
	var lastAudience audience
	shareOf := func(it *item) *share {
		a := audience{it.series.tenant, it.series.replica, it.order != inOrder}
		if !b.Apart {
			it.order = inOrder
			a = audience{tenant: a.tenant}
		}
		if last == nil || a != lastAudience {
			lastAudience = a
			if last = shares[a]; last == nil {
				last = new(share)
				shares[a] = last
				order = append(order, last)
			}
		}
		return last
	}
	for i := range r.items {
		shareOf(&r.items[i]).items++
	}
	total := 0
	for _, s := range order {
		s.first = total
		s.lanes = 1
		if s.items > b.PerSend { // With an eighth to spare, few lanes need a second request.
			s.lanes = min((s.items+s.items/8)/b.PerSend+1, b.Lanes)
		}
		total += s.lanes
	}
	laneOf := func(it *item) int {
		s := shareOf(it)
		return s.first + int(uint64(it.series.hash)*uint64(s.lanes)>>32)
	}
	sizes := make([]int, total)
	for i := range r.items {
		sizes[laneOf(&r.items[i])]++
	}
	r.sorted = slices.Grow(r.sorted[:0], len(r.items))
	lanes := make([][]item, total)
	at := 0
	for i, size := range sizes {
		lanes[i] = r.sorted[at:at]
		at += size
	}
	for i := range r.items {
		lane := laneOf(&r.items[i])
		lanes[lane] = append(lanes[lane], r.items[i])
	}
	return lanes
}
