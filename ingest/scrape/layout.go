package scrape

import (
	"bytes"
	"math"

	"github.com/varve-db/varve/series/decimal"
)

// layout has a hash of the last page, apart from values, timestamps and exemplars:
//
//	for each entry:  span  " "  value  [" " timestamp]  [exemplar]  "\n"
//	then:            the last span
//
// The span of an entry is the comments before its line, and its series. The entry has the span's length.
// The parser would find the same series and metadata in a page that repeats these bytes.
// The zero value matches no page.
type layout struct {
	known       bool
	openMetrics bool
	contentType string
	spans       fingerprint
	// exemplars has a hash of the last exemplar that each entry has stored, if the page had any exemplars.
	// A target shows an exemplar until it has a newer one. A scrape that is not stored ends the layout.
	exemplars []uint64

	// Of a page in protobuf, spans is the shape. marks has the mark of each entry, even if known is not set.
	protobuf bool
	marks    []fingerprint
}

// lineValue is the end of a sample's line.
type lineValue struct {
	v        float64
	at       int64
	hasAt    bool
	exemplar uint16 // how far its labels are behind the series; 0: there is none
}

// placedValue is a lineValue in its page.
type placedValue struct {
	lineValue
	from uint32 // where the span before it begins
}

// match appends the value of each entry to values, and reports whether body has the layout.
func (l *layout) match(body []byte, entries []entry, values []placedValue) ([]placedValue, bool) {
	if !l.known {
		return values, false
	}
	var spans fingerprint
	rest := body
	for i := range entries {
		span := int(entries[i].span)
		if span > len(rest) {
			return values, false
		}
		v, after, ok := cutNumbers(rest[span:], l.openMetrics)
		if v.exemplar != 0 {
			if text := v.exemplarIn(rest[span:], after); l.hasExemplar(i, text) {
				v.exemplar = 0
			} else {
				_, ok = readExemplar(text, nil)
			}
		}
		key := textKey(rest[:span])
		if !ok || key != entries[i].key && rest[0] > '#' { // Comments and blank lines begin with lower bytes.
			return values, false
		}
		spans.addBits(key)
		values = append(values, placedValue{v, uint32(len(body) - len(rest))})
		rest = after
	}
	spans.addBits(textKey(rest))
	return values, spans == l.spans
}

// cutValue reads the rest of a line behind its series. It accepts less than the parser: only a
// plain exemplar, and no other space than one blank between the parts.
func cutValue(b []byte, openMetrics bool) (v lineValue, rest []byte, ok bool) {
	v, rest, ok = cutNumbers(b, openMetrics)
	if v.exemplar != 0 {
		_, ok = readExemplar(v.exemplarIn(b, rest), nil)
	}
	return v, rest, ok
}

// exemplarIn returns the exemplar that cutNumbers has found in b before rest.
func (v lineValue) exemplarIn(b, rest []byte) []byte { return b[v.exemplar : len(b)-len(rest)-1] }

// cutNumbers is cutValue, but does not check the exemplar.
func cutNumbers(b []byte, openMetrics bool) (v lineValue, rest []byte, ok bool) {
	if len(b) >= 3 && b[0] == ' ' && b[1]-'0' <= 9 && b[2] == '\n' { // about half of all values
		return lineValue{v: float64(b[1] - '0')}, b[3:], true
	}
	if openMetrics {
		if v, rest, ok = cutCount(b); ok {
			return v, rest, true
		}
	}
	end := bytes.IndexByte(b, '\n')
	if end < 0 {
		return v, nil, false
	}
	mark := -1
	if openMetrics {
		mark = bytes.Index(b[:min(end, math.MaxUint16)], []byte(exemplarMark))
	}
	if mark < 0 {
		v, ok = readNumbers(b[:end], openMetrics)
	} else if v, ok = readNumbers(b[:mark], true); ok {
		v.exemplar = uint16(mark + len(exemplarMark))
	}
	return v, b[end+1:], ok
}

// cutCount is cutNumbers for a count without a timestamp in OpenMetrics, as buckets have. It spares the search for an exemplar.
func cutCount(b []byte) (v lineValue, rest []byte, ok bool) {
	const exactDigits = 15 // that a float holds
	count, end := int64(0), 1
	for ; end < len(b) && end <= exactDigits && b[end]-'0' <= 9; end++ {
		count = count*10 + int64(b[end]-'0')
	}
	if end == 1 || end == len(b) || b[0] != ' ' {
		return v, nil, false
	}
	if b[end] == '\n' {
		return lineValue{v: float64(count)}, b[end+1:], true
	}
	if bytes.HasPrefix(b[end:], []byte(exemplarMark)) {
		if feed := bytes.IndexByte(b, '\n'); feed >= 0 {
			return lineValue{v: float64(count), exemplar: uint16(end + len(exemplarMark))}, b[feed+1:], true
		}
	}
	return v, nil, false
}

// readNumbers reads a value and perhaps a timestamp, each behind a blank.
func readNumbers(b []byte, openMetrics bool) (v lineValue, ok bool) {
	if len(b) < 2 || b[0] != ' ' {
		return v, false
	}
	number, stamp := b[1:], []byte(nil)
	if blank := bytes.IndexByte(number, ' '); blank >= 0 {
		number, stamp = number[:blank], number[blank+1:]
		v.hasAt = true
	}
	if v.v, ok = decimal.Float(number); ok && v.hasAt {
		v.at, ok = readTimestamp(stamp, openMetrics)
	}
	return v, ok
}

func readTimestamp(b []byte, openMetrics bool) (int64, bool) {
	if openMetrics {
		seconds, ok := decimal.Float(b)
		return int64(seconds * 1000), ok && !math.IsNaN(seconds) && !math.IsInf(seconds, 0)
	}
	if len(b) == 0 || b[0]-'0' > 9 { // the text format has no signs
		return 0, false
	}
	return decimal.Int(b)
}

// repeat takes the values of a page that has the layout.
func (p *pass) repeat(body []byte, values []placedValue) error {
	honor := p.cache.config.HonorTimestamps
	var r reading
	for i, v := range values {
		p.scraped++
		e := &p.cache.entries[i]
		e.seen = true
		if e.dropped() {
			continue
		}
		ownTime := v.hasAt && honor
		r.text = body[v.from:][:e.span]
		r.v = v.v
		r.at = p.at
		if ownTime {
			r.at = v.at
		}
		accepted, err := p.add(i, &r, ownTime)
		if err != nil {
			return err
		}
		if accepted && v.exemplar != 0 {
			r.exemplar = body[v.from+e.span+uint32(v.exemplar):]
			p.to.addPlainExemplar(i, &r)
		}
		p.kept++
	}
	return nil
}

// learner finds the layout of a page while it is parsed.
type learner struct {
	body        []byte // nil once the page is known to have no layout
	done        int    // bytes of it
	spans       fingerprint
	openMetrics bool
	gaveUp      bool // also for a page in protobuf, of which it has no body
}

func (l *learner) giveUp() {
	l.body = nil
	l.gaveUp = true
}

// sample takes the next series, whose text the parser has cut from the page.
func (l *learner) sample(text []byte, e *entry) {
	if l.body == nil {
		return
	}
	from := cap(l.body) - cap(text)
	if from < l.done || from >= len(l.body) || len(text) == 0 || &l.body[from] != &text[0] {
		l.giveUp() // the parser reads a copy
		return
	}
	_, rest, ok := cutValue(l.body[from+len(text):], l.openMetrics)
	if !ok || int64(len(l.body)) > math.MaxInt32 {
		l.giveUp()
		return
	}
	l.line(from, from+len(text), len(l.body)-len(rest), e)
}

// line takes the next series by the offsets of its line.
func (l *learner) line(from, seriesEnd, end int, e *entry) {
	if l.body == nil {
		return
	}
	key := e.key
	if from > l.done {
		key = textKey(l.body[l.done:seriesEnd])
	}
	e.span = uint32(seriesEnd - l.done)
	l.spans.addBits(key)
	l.done = end
}

// layout returns what was learnt of a page that was parsed to its end.
func (l *learner) layout(contentType string) layout {
	if l.body == nil {
		return layout{}
	}
	l.spans.addBits(textKey(l.body[l.done:]))
	return layout{known: true, openMetrics: l.openMetrics, contentType: contentType, spans: l.spans}
}
