package block

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/chunks"
)

// Activity tells which series of a generation have samples in a time range.
//
// A generation consists of periods: its slices if it is sealed, else its flushes. The slices
// between the first and the last of a range are one period, so a series costs at most three. The first
// query that asks for a series in a period reads the times of its first and last sample
// there, from rows that it would read anyway. They stay in Facts: four bytes a series, or
// as runs where a query asks for most series of a page (Filter).
// The rows of a period never change. Several goroutines may use an Activity.
type Activity struct {
	reader  *Reader
	facts   *Facts
	times   *TimesCache
	periods []period // that overlap the range
	// memo has the spans of timestamps, which lie in one period each. It is nil while a goroutine uses it.
	memo atomic.Pointer[sliceMemo]
}

// period is neighbouring slices, or a flush. Its time is divided into ticks, numbered from 1.
type period struct {
	number   uint32 // of the flush; or of the first slice in the high half, and the last in the low
	series   uint32 // higher ordinals came with later flushes
	min, max int64  // milliseconds, inclusive
	from, to uint32 // ticks of the range that is asked for
}

// A span is the tick of a series' first sample in the high half, that of its last in the low.
const (
	spanUnknown = 0
	spanNone    = math.MaxUint16 << 16
	ticksMax    = math.MaxUint16 - 1
	// spanPage is how many neighbouring series share an entry of Facts.
	spanPage = 1024
)

func (p *period) tickWidth() int64 { return (p.max-p.min)/ticksMax + 1 }

func (p *period) tick(t int64) uint32 {
	return uint32((min(max(t, p.min), p.max)-p.min)/p.tickWidth()) + 1
}

func (p *period) widen(span uint32, first, last int64) uint32 {
	return joinSpans(span, p.tick(first)<<16|p.tick(last))
}

func joinSpans(a, b uint32) uint32 {
	return min(a>>16, b>>16)<<16 | max(a&math.MaxUint16, b&math.MaxUint16)
}

func (p *period) overlaps(span uint32) bool { return span>>16 <= p.to && span&math.MaxUint16 >= p.from }

// Activity returns the activity in [mint, maxt] of some of the generation's flushes. It is
// nil where all series count: the range covers the generation, or that holds windows.
func (r *Reader) Activity(flushes []Summary, mint, maxt int64, facts *Facts, times *TimesCache) *Activity {
	outside := func(f Summary) bool { return f.MinTime < mint || f.MaxTime > maxt }
	if r.generation.ID.Resolution != Raw || !slices.ContainsFunc(r.generation.Flushes, outside) {
		return nil
	}
	a := &Activity{reader: r, facts: facts, times: times}
	include := func(p period) {
		if p.min <= p.max && p.min <= maxt && p.max >= mint {
			p.from, p.to = p.tick(mint), p.tick(maxt)
			a.periods = append(a.periods, p)
		}
	}
	for _, f := range flushes {
		if f.Sealed == nil {
			include(period{number: f.Flush, series: f.FirstOrdinal + f.NewSeries, min: f.MinTime, max: f.MaxTime})
			continue
		}
		first, last := f.Sealed.Slices.of(mint), f.Sealed.Slices.of(maxt)
		if first < last {
			include(r.periodOfSlices(first, first))
		}
		if first+1 < last {
			include(r.periodOfSlices(first+1, last-1))
		}
		include(r.periodOfSlices(last, last))
	}
	return a
}

// appendName appends a text that tells the activities of one generation apart. A nil Activity has none.
func (a *Activity) appendName(name []byte) []byte {
	if a == nil {
		return name
	}
	name = append(name, '@')
	for _, p := range a.periods {
		name = append(strconv.AppendUint(name, uint64(p.number)<<32|uint64(p.from<<16|p.to), 10), ',')
	}
	return name
}

// periodOfSlices returns the period of the slices [first, last] of a sealed generation.
func (r *Reader) periodOfSlices(first, last int) period {
	f := &r.generation.Flushes[0]
	plan := f.Sealed.Slices
	p := period{number: uint32(first<<16 | last), series: r.ordinals, min: f.MinTime, max: f.MaxTime}
	if first > 0 {
		p.min = plan.end(first - 1)
	}
	if last < plan.Count-1 {
		p.max = plan.end(last) - 1
	}
	return p
}

// Mark sets active[i] if the span of series ordinals[i] in a period overlaps the range,
// to within a tick. It also marks series in damaged rows, so that reading them warns.
// It returns how many are marked; active must begin cleared.
func (a *Activity) Mark(ordinals []uint32, active []bool) (marked int, err error) {
	var unknown []unknownSpan
	for at := len(a.periods) - 1; at >= 0 && marked < len(ordinals); at-- {
		p := &a.periods[at]
		unknown = unknown[:0]
		var page []atomic.Uint32
		number := uint32(math.MaxUint32)
		for i, ordinal := range ordinals {
			if active[i] || ordinal >= p.series {
				continue
			}
			if ordinal/spanPage != number {
				number = ordinal / spanPage
				page = a.page(p, number)
			}
			if page == nil {
				unknown = append(unknown, unknownSpan{i, nil})
			} else if span := page[ordinal%spanPage].Load(); span == spanUnknown {
				unknown = append(unknown, unknownSpan{i, &page[ordinal%spanPage]})
			} else if p.overlaps(span) {
				active[i] = true
				marked++
			}
		}
		n, err := a.learn(p, unknown, ordinals, active)
		if err != nil {
			return 0, err
		}
		marked += n
	}
	return marked, nil
}

// unknownSpan is a series whose span has to be read.
type unknownSpan struct {
	at   int            // in the caller's ordinals
	slot *atomic.Uint32 // nil if Facts has no room
}

// page returns the spans of neighbouring series, nil if Facts has no room for them.
func (a *Activity) page(p *period, number uint32) []atomic.Uint32 {
	var name [8]byte
	binary.LittleEndian.PutUint64(name[:], uint64(p.number)<<32|uint64(number))
	id := a.reader.generation.ID
	if kept, ok := a.facts.get(factKey{id, factSpans, string(name[:])}).([]atomic.Uint32); ok {
		return kept
	}
	n := int(min(spanPage, p.series-number*spanPage))
	if !a.facts.admits(4 * n) {
		return nil
	}
	return a.facts.put(factKey{id, factSpans, string(name[:])}, make([]atomic.Uint32, n), 4*n).([]atomic.Uint32)
}

// learn reads and keeps unknown spans, and marks their series as Mark does.
func (a *Activity) learn(p *period, unknown []unknownSpan, ordinals []uint32, active []bool) (marked int, err error) {
	if len(unknown) == 0 {
		return 0, nil
	}
	slices.SortFunc(unknown, func(x, y unknownSpan) int { return cmp.Compare(ordinals[x.at], ordinals[y.at]) })
	wanted, spans := make([]uint32, len(unknown)), make([]uint32, len(unknown))
	for i, u := range unknown {
		wanted[i], spans[i] = ordinals[u.at], spanNone
	}
	err = a.readSpans(p, wanted, spans)
	damaged := IsDamage(err)
	if err != nil && !damaged {
		return 0, err
	}
	for i, u := range unknown {
		if !damaged && u.slot != nil {
			u.slot.Store(spans[i])
		}
		if damaged || p.overlaps(spans[i]) {
			active[u.at] = true
			marked++
		}
	}
	return marked, nil
}

// readSpans widens spans by the samples that ascending ordinals have in a period.
func (a *Activity) readSpans(p *period, ordinals, spans []uint32) error {
	r := a.reader
	var list []chunks.Chunk
	visit := func(i int, row []byte) (err error) {
		list, err = chunks.DecodeList(list[:0], row, r.generation.ID.Start, 0)
		for k := range list {
			spans[i] = p.widen(spans[i], list[k].MinTime, list[k].MaxTime)
		}
		return err
	}
	if !r.Sealed() {
		return r.Chunks(p.number, ordinals, visit)
	}
	scratch := takeScratch(a.times)
	defer returnScratch(scratch)
	c, err := r.NewSealedCursor(p.min, p.max, scratch)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // widenSpans has returned every error
	memo := a.memo.Swap(nil)
	if memo == nil {
		memo = r.newMemo(len(ordinals))
	}
	defer a.memo.Store(memo)
	if err := c.widenSpans(p, ordinals, spans, memo); err != nil || !c.HasHistograms() {
		return err
	}
	return new(SealedReader).Histograms(r, ordinals, Range{Min: p.min, Max: p.max, Charge: func(int64) error { return nil }}, visit)
}

var scratches = sync.Pool{New: func() any { return new(SealedScratch) }}

// takeScratch lends a scratch for one cursor, until returnScratch.
func takeScratch(times *TimesCache) *SealedScratch {
	scratch := scratches.Get().(*SealedScratch)
	scratch.Shared = times
	return scratch
}

func returnScratch(scratch *SealedScratch) {
	scratch.Reset()
	scratch.Shared = nil
	scratch.Few = false
	scratches.Put(scratch)
}
