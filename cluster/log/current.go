package log

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/fields"
)

// A member learns how old its data is from the reports that members send each second anyway:
//
//  1. Its report has a stamp, which stands for the time of sending.
//  2. Each other member sends that stamp back in its next report, with the last index of its own log.
//  3. An entry that was acknowledged before the stamp is in a majority of the logs. So once this member has applied
//     up to the last indexes of a majority, it has that entry.
//
// This needs no leader and no clock of another node. A frame that is late only makes the data look older.

const (
	// tagEcho begins the echo at the end of a report: tag u8 | stamp | seen | last | accounted, as uvarint.
	// Release 0.9.0 neither sends nor reads accounted.
	tagEcho byte = 1
	// echoesMax bounds the echoes of one member that wait for entries. A further one replaces the newest.
	echoesMax = 64
)

// echo is the part of a report that tells the age. The zero value is none.
type echo struct {
	stamp uint64 // of the sender
	seen  uint64 // the receiver's newest stamp that the sender has
	last  uint64 // of the sender's log
	// accounted is 1 plus the age of the sender's currency.accounted in milliseconds; 0: it does not say.
	accounted uint64
}

func (e echo) append(b []byte) []byte {
	if e == (echo{}) {
		return b
	}
	b = append(b, tagEcho)
	for _, v := range []uint64{e.stamp, e.seen, e.last, e.accounted} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// decodeEcho takes anything else for a field of a later version.
func decodeEcho(rest []byte) echo {
	in := fields.New(rest)
	tag := in.Byte()
	e := echo{stamp: in.Uvarint(), seen: in.Uvarint(), last: in.Uvarint()}
	if tag != tagEcho || in.Bad() {
		return echo{}
	}
	if accounted := in.Uvarint(); !in.Bad() {
		e.accounted = accounted
	}
	return e
}

// currency is what a member knows about the age of its data. Group.mu guards it.
type currency struct {
	// A stamp is base plus the milliseconds since began. Base is random, so that a stamp of an earlier process counts for nothing.
	base  uint64
	began time.Time

	witnesses map[uint64]*witness // by member, this one too
	members   *members
	floor     uint64 // A majority of members counts once the entry that made them members is applied.
	at        time.Time

	// accounted is the time up to which some member has heard a majority, or has recorded that nobody did.
	// Resumed is when this member saw at jump ahead of accounted. See vacancy.go.
	accounted, resumed time.Time
}

// witness is what one member has echoed.
type witness struct {
	waiting []echo // whose last entries are not applied here, oldest first
	stamp   uint64 // of the newest other echo
}

// Current returns a time before which this node has applied all that was acknowledged. It is about two seconds ago while a
// majority is heard, and zero if there is none since the start.
func (g *Group) Current() time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.steering.currency.at
}

func (c *currency) stamp(now time.Time) uint64 {
	return c.base + uint64(max(now.Sub(c.began).Milliseconds(), 0))
}

func (c *currency) timeOf(stamp uint64) time.Time {
	return c.began.Add(time.Duration(stamp-c.base) * time.Millisecond)
}

// hear takes the echo of a member.
func (c *currency) hear(from uint64, e echo, now time.Time) {
	if c.witnesses == nil || e.seen < c.base || e.seen > c.stamp(now) {
		return
	}
	// The age counts from this member's own stamp, because the report may have waited in a socket for long.
	if age := e.accounted - 1; e.accounted > 0 && age <= e.seen-c.base {
		c.account(c.timeOf(e.seen - age))
	}
	w := c.witnesses[from]
	if w == nil {
		w = new(witness)
		c.witnesses[from] = w
	}
	w.waiting = append(w.waiting[:min(len(w.waiting), echoesMax-1)], e)
}

// advanceLocked is part of the cycle, once a tick. It returns the echo for this member's report, which counts here too if it is due.
func (g *Group) advanceLocked(now time.Time, due bool) echo {
	c, applied := &g.steering.currency, g.applying.applied
	if c.witnesses == nil {
		*c = currency{base: g.readers.life>>2 + 1, began: now, witnesses: map[uint64]*witness{}}
	}
	if g.host.diverged.Load() != nil { // Its indexes mean other entries.
		return echo{}
	}
	own := echo{stamp: c.stamp(now), last: g.log.last}
	if due {
		c.hear(g.host.options.ID, echo{seen: own.stamp, last: own.last}, now)
	}
	if c.members != g.members {
		c.members = g.members
		c.floor = g.state.taken
	}
	if c.settle(applied) && applied >= c.floor {
		c.count()
	}
	return own
}

// settle takes the echoes whose entries are applied, and reports whether there were any.
func (c *currency) settle(applied uint64) (news bool) {
	for id, w := range c.witnesses {
		if c.members.find(id) == nil {
			delete(c.witnesses, id)
			continue
		}
		w.waiting = slices.DeleteFunc(w.waiting, func(e echo) bool {
			if e.last <= applied {
				w.stamp = max(w.stamp, e.seen)
				news = true
			}
			return e.last <= applied
		})
	}
	return news
}

// count finds the newest stamp that a majority has reached.
func (c *currency) count() {
	reached := map[uint64]bool{}
	for _, candidate := range c.witnesses {
		if candidate.stamp == 0 {
			continue
		}
		for id, w := range c.witnesses {
			reached[id] = w.stamp >= candidate.stamp
		}
		if at := c.timeOf(candidate.stamp); at.After(c.at) && c.members.majority(reached) {
			c.at = at
		}
	}
}
