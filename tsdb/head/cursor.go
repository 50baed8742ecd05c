package head

import (
	"fmt"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
)

// Cursor is a place in the open chunk of one series of a frozen epoch. It only moves forward.
// The zero value is the chunk's beginning.
type Cursor struct {
	at     chunks.FloatPlace
	page   uint32
	offset uint16 // in the page's data
	number uint8  // of the page, see pageUnits
}

// Passed returns the number of samples before the cursor.
func (c *Cursor) Passed() int { return c.at.Before }

// Cut fills out with what the epoch holds of out.Ref, but Open has only the samples in [from, to). Their bytes
// are copied into buffer. Later says that the open chunk has samples behind them. The cursor must not
// lie behind from, and does not move beyond to.
func (e *Epoch) Cut(out *Series, cursor *Cursor, from, to int64, buffer *[]byte) (later bool, err error) {
	*out = Series{Ref: out.Ref, Open: chunks.Chunk{Encoding: chunks.EncFloat}}
	s := e.stripeAt(int(out.Ref/index.PageRefs), false)
	if s == nil {
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	position := uint32(out.Ref % index.PageRefs)
	s.fillOthers(e, position, out)
	c := &s.open[position]
	later = c.count > 0 && c.state.Time >= to
	switch {
	case !c.overlaps(from, to-1):
	case c.minTime >= from && !later:
		out.Open, *buffer, err = c.copy(&e.pages, always, (*buffer)[:0])
	default:
		out.Open, err = c.cut(&e.pages, cursor, from, to, buffer)
	}
	return later, err
}

// FirstFrom returns the first timestamp from a time on in the open chunk of ref, and moves the cursor there.
// The chunk must have such a sample.
func (e *Epoch) FirstFrom(ref index.Ref, cursor *Cursor, from int64) (int64, error) {
	s := e.stripeAt(int(ref/index.PageRefs), false)
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.open[ref%index.PageRefs].advance(&e.pages, cursor, from, nil)
	return cursor.at.Next, err
}

// cut returns the samples in [from, to) as a chunk in buffer.
func (c *openChunk) cut(p *pages, cursor *Cursor, from, to int64, buffer *[]byte) (out chunks.Chunk, err error) {
	if err := c.advance(p, cursor, from, nil); err != nil {
		return out, err
	}
	begin := cursor.at
	*buffer = (*buffer)[:0]
	if err := c.advance(p, cursor, to, buffer); err != nil {
		return out, err
	}
	out = chunks.Chunk{
		Encoding: chunks.EncFloat, Count: cursor.at.Before - begin.Before,
		MinTime: c.minTime, MaxTime: cursor.at.Time, Data: *buffer,
	}
	if begin.Before > 0 {
		*buffer, out.MinTime, err = chunks.AppendTail(*buffer, begin.FloatState, out.Data)
		out.Data = (*buffer)[len(out.Data):]
	}
	return out, err
}

// advance moves the cursor over the samples before until, and appends their bytes to passed, unless that is nil.
// It decodes no page of which it knows that all samples lie before until.
func (c *openChunk) advance(p *pages, cursor *Cursor, until int64, passed *[]byte) (err error) {
	if cursor.page == 0 {
		cursor.page = c.first
	}
	known := c.lastKnownBefore(p, cursor, until)
	decoding := known == cursor.page
	for {
		page := p.from(cursor.page)
		used, next := int(c.used), uint32(0)
		if cursor.page != c.tail {
			used, next = pageUsed(page), pageNext(page)
		}
		data := page[pageShapes[cursor.number].header:][cursor.offset:used]
		size := len(data)
		if decoding {
			if size, err = cursor.at.Skip(data, until); err != nil {
				return fmt.Errorf("cut open chunk: %w", err)
			}
		}
		if passed != nil {
			*passed = append(*passed, data[:size]...)
		}
		if size < len(data) || next == 0 {
			cursor.offset += uint16(size)
			return nil
		}
		cursor.page, cursor.number, cursor.offset = next, following(cursor.number), 0
		decoding = decoding || next == known
	}
}

// lastKnownBefore returns the page from which advance has to decode, or 0 for none. It gives the cursor
// the state of that place.
func (c *openChunk) lastKnownBefore(p *pages, cursor *Cursor, until int64) (known uint32) {
	if c.state.Time < until {
		cursor.at = chunks.FloatPlace{FloatState: c.state, Before: int(c.count)}
		return 0
	}
	known = cursor.page
	for id, number := cursor.page, cursor.number; id != c.tail; {
		id, number = pageNext(p.from(id)), following(number)
		if !isIndexed(number) {
			continue
		}
		x := pageIndexOf(p.from(id))
		if x.state.Time >= until {
			break
		}
		known, cursor.at = id, chunks.FloatPlace{FloatState: x.state, Before: int(x.before)}
	}
	return known
}
