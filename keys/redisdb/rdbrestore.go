package redisdb

import (
	"errors"
	"fmt"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/keys/rdb"
	"github.com/varve-db/varve/keys/redisdb/effect"
)

// decodePayload is decodeDump for a payload of Redis. It fills c, or a new collection if that is
// nil. A payload that filled a new collection cannot fail in one of its type.
func (r *request) decodePayload(payload []byte, c *collection) ([]byte, *collection) {
	var in rdb.Reader
	switch {
	case r.failed() || r.failIf(!in.OpenPayload(payload, overdraftBytesMax), errPayload):
	case !in.Next() || in.Type > rdb.Foreign:
		r.fail(payloadRefusal(in.Err()))
	case in.Type == rdb.Foreign:
		r.fail(fmt.Sprintf("%s: Varve does not have the %s", errMalformed, in.Text))
	case in.Type == rdb.String:
		return in.Text, nil
	default:
		if c == nil {
			elements := packedElementsMax
			if r.call != nil {
				elements = r.call.Payload.Elements
			}
			c = r.db.newFor(effect.Type(in.Type), elements, len(payload))
		}
		state := in.Elements(func(e *rdb.Element) bool { return r.restoreElement(c, e) })
		if err := in.Err(); err != nil {
			r.fail(payloadRefusal(err))
		} else if c.kind == effect.Stream {
			r.restoreState(c, state, in.Rest())
		}
		r.checkRestored(c)
	}
	return nil, c
}

func payloadRefusal(err error) string {
	if errors.Is(err, rdb.ErrUnsupported) {
		return errMalformed + ": " + err.Error()
	}
	return errMalformed
}

// checkRestored refuses a collection that no command could have made.
func (r *request) checkRestored(c *collection) {
	r.failIf(c.empty() || c.deadlines != nil && c.deadlines.orphans > 0 && !c.exists(), errMalformed)
}

func (r *request) restoreElement(c *collection, e *rdb.Element) bool {
	const elementBytesMax = 128 << 20 // no request can bring more
	if r.failIf(e.Size() > elementBytesMax, "ERR an element of the payload is larger than the limit of 128 MiB") {
		return false
	}
	switch c.kind {
	case effect.List:
		c.insertElement(c.len(), e.Name)
	case effect.Set:
		c.put(e.Name, nil)
	case effect.SortedSet:
		c.setScore(c.findMember(e.Name), e.Score)
	case effect.Hash:
		r.checkFieldNames([][]byte{e.Name})
		c.putField(e.Name, e.Value, false)
		if e.Expires != 0 {
			c.setDeadline(e.Name, e.Expires)
		}
	case effect.Stream:
		r.text = r.text[:0]
		for _, field := range e.Fields {
			r.text = fields.Append(r.text, field)
		}
		c.addEntry(restoredID(e.ID), r.text)
	}
	return !r.failed()
}

func (r *request) restoreState(c *collection, s rdb.StreamState, rest []byte) {
	const errName = "ERR the payload has a group or consumer whose name is longer than the limit of 1024 bytes"
	c.setCounters(restoredID(s.Last), restoredID(s.MaxDeleted), max(s.Added, int64(c.len())))
	for _, from := range s.Groups {
		if r.failIf(len(from.Name) > readerNameBytesMax, errName) {
			return
		}
		g := c.ensureGroup(from.Name)
		c.moveGroup(g, restoredID(from.Last), from.Read)
		for _, member := range from.Consumers {
			if r.failIf(len(member.Name) > readerNameBytesMax, errName) {
				return
			}
			reader, _ := c.ensureConsumer(g, member.Name, member.Seen)
			reader.active = reader.seen
			for _, p := range member.Pending {
				c.deliver(g, reader, restoredID(p.ID), p.Time, p.Deliveries)
			}
		}
	}
	if cell, rest, _ := fields.Cut(rest); len(cell) == 1 && cell[0] == cellTopic {
		settings, _, _ := fields.Cut(rest)
		r.failIf(!c.setStreamCell(cell, settings), errMalformed)
	}
}

func restoredID(id rdb.ID) streamID { return streamID{id.Millis, id.Sequence} }
