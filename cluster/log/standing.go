package log

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/fields"
)

// Every second each member tells all others how it stands, so that the fittest one can lead.
// The frame is
//
//	handicap u8 | sync time in µs | committed | count, ids heard | count, ids not reached | echo (current.go)
//
// with all numbers as uvarint. Later versions may append to it. A member whose reports
// are lost counts as fit once it has been heard for standingMax.
const frameStanding byte = 16

const (
	// standingMax is how long a member's report counts.
	standingMax = 3 * time.Second
	// A disk is slow if each of its last syncs took slowSync and slowFactor times as long as
	// those of a majority. The syncs that count are at least slowCount, and took slowSpan together.
	slowSync   = 50 * time.Millisecond
	slowFactor = 4
	slowCount  = 3
	slowSpan   = 2 * time.Second
	// idsMax bounds the lists of a report.
	idsMax = 64
)

// handicap has a bit for each reason why a member should not lead. A higher bit weighs more
// than all lower ones.
type handicap uint8

const (
	slowDisk handicap = 1 << iota
	cutOff            // A member that works cannot reach this one.
	lagging           // It would have to catch up before it takes writes.
	abstaining
	fullDisk
	leaving

	// unready is how a member that starts appears to others: less fit than one that abstains.
	unready = abstaining | lagging
)

// String names the heaviest reason.
func (h handicap) String() string {
	switch {
	case h >= leaving:
		return "this node stops"
	case h >= fullDisk:
		return "this node's disk is full"
	case h >= abstaining:
		return "this node abstains"
	case h >= cutOff:
		return "a member cannot reach this node"
	case h >= slowDisk:
		return "this node's disk is much slower than those of a majority"
	}
	return "both logs should have the same leader"
}

// report is what a member tells of itself.
type report struct {
	handicap  handicap
	starting  bool          // of the own report only; others find it in the handicap
	sync      time.Duration // the mean of its last syncs, or the very last if that is longer; 0: unknown
	committed uint64
	heard     []uint64 // members whose reports it gets
	unreached []uint64 // members to which it cannot open a connection
	echo      echo
	at        time.Time
}

func (r *report) encode(group uint16) []byte {
	h := r.handicap
	if r.starting {
		h |= unready
	}
	b := append(appendFrameHead(nil, frameStanding, group), byte(h))
	b = binary.AppendUvarint(b, uint64(r.sync.Microseconds()))
	b = binary.AppendUvarint(b, r.committed)
	for _, ids := range [][]uint64{r.heard, r.unreached} {
		ids = ids[:min(len(ids), idsMax)]
		b = binary.AppendUvarint(b, uint64(len(ids)))
		for _, id := range ids {
			b = binary.AppendUvarint(b, id)
		}
	}
	return r.echo.append(b)
}

func decodeReport(body []byte) (r report, err error) {
	in := fields.New(body)
	r.handicap = handicap(in.Byte())
	r.sync = time.Duration(min(in.Uvarint(), uint64(time.Hour.Microseconds()))) * time.Microsecond
	r.committed = in.Uvarint()
	for _, ids := range []*[]uint64{&r.heard, &r.unreached} {
		count := in.Uvarint()
		if count > idsMax {
			return r, errFrame
		}
		for range count {
			*ids = append(*ids, in.Uvarint())
		}
	}
	if in.Bad() {
		return r, errFrame
	}
	r.echo = decodeEcho(in.Rest())
	return r, nil
}

// standing is what a host knows about its own fitness.
type standing struct {
	mu        sync.Mutex
	declared  handicap // abstaining and leaving
	starting  bool
	unreached []uint64
	syncs     [64]time.Duration // a ring
	synced    int
}

// Abstain makes this node leave the lead to others, or withdraws that. The node hands over to a
// member that does not abstain, and lets others win elections. It still leads if no other can.
func (h *Host) Abstain(on bool) {
	h.standing.declare(abstaining, on)
	h.wake()
}

// SetStarting says whether this node has yet to serve clients. Meanwhile only a leader that stops or
// has a full disk hands over to it. Elections are not affected, because all nodes may start together.
func (h *Host) SetStarting(on bool) {
	h.standing.mu.Lock()
	h.standing.starting = on
	h.standing.mu.Unlock()
	h.wake()
}

// Leave makes this node hand over every group for which it finds an heir, from now on.
func (h *Host) Leave() {
	h.standing.declare(leaving, true)
	h.wake()
}

// SetUnreached names the members to which this node cannot open a connection. They are told,
// and leave the lead to others.
func (h *Host) SetUnreached(ids []uint64) {
	h.standing.mu.Lock()
	defer h.standing.mu.Unlock()
	h.standing.unreached = slices.Clone(ids)
}

func (s *standing) declare(h handicap, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.declared &^= h
	if on {
		s.declared |= h
	}
}

// noteSync records how long a durable batch took.
func (s *standing) noteSync(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.syncs[s.synced%len(s.syncs)] = max(took, time.Microsecond)
	s.synced++
}

// own returns the host's part of a report, and the shortest of its last syncs. That is 0 if they
// are too few to judge by.
func (s *standing) own() (r report, shortest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r = report{handicap: s.declared, starting: s.starting, unreached: s.unreached}
	count := 0
	sum := time.Duration(0)
	least := time.Hour
	for count < min(s.synced, len(s.syncs)) && shortest == 0 {
		count++
		took := s.syncs[(s.synced-count)%len(s.syncs)]
		sum += took
		least = min(least, took)
		if count >= slowCount && sum >= slowSpan {
			shortest = least
		}
	}
	if count > 0 {
		// When all disks slow down together, the mean still tells of the time before.
		r.sync = max(sum/time.Duration(count), s.syncs[(s.synced-1)%len(s.syncs)])
	}
	return r, shortest
}

// receiveStanding takes the report of a member.
func (g *Group) receiveStanding(from uint64, body []byte) error {
	r, err := decodeReport(body)
	if err != nil {
		return err
	}
	r.at = g.host.options.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members.find(from) != nil {
		g.steering.reports[from] = r
		g.steering.currency.hear(from, r.echo, r.at)
	}
	return nil
}

// find returns a member, or nil.
func (m *members) find(id uint64) *Member {
	for i := range m.Known {
		if m.Known[i].ID == id {
			return &m.Known[i]
		}
	}
	return nil
}

// assessLocked returns this member's report, and forgets the old ones of others.
func (g *Group) assessLocked(now time.Time) report {
	s := &g.steering
	own, shortest := g.host.standing.own()
	own.committed = g.applying.committed
	for id, r := range s.reports {
		if now.Sub(r.at) >= standingMax {
			delete(s.reports, id)
		} else {
			own.heard = append(own.heard, id)
		}
	}
	slices.Sort(own.heard)
	if shortest >= slowSync && g.outpacedLocked(shortest) {
		own.handicap |= slowDisk
	}
	if g.cutOffLocked(&own, now) {
		own.handicap |= cutOff
	}
	if a := &g.applying; a.applied < a.resumed || a.applied < s.committed[2] {
		own.handicap |= lagging
	}
	if g.host.fullHere() {
		own.handicap |= fullDisk
	}
	return own
}

// outpacedLocked reports whether a majority syncs much faster than this member does at its best.
func (g *Group) outpacedLocked(shortest time.Duration) bool {
	faster := map[uint64]bool{}
	for id, r := range g.steering.reports {
		faster[id] = r.sync > 0 && r.sync*slowFactor < shortest
	}
	return g.members.majority(faster)
}

// cutOffLocked reports whether a member that works would have no way to this one as its leader.
func (g *Group) cutOffLocked(own *report, now time.Time) bool {
	s, self := &g.steering, g.host.options.ID
	refused, unheard := false, false
	unreached := 0
	for id, r := range s.reports {
		refused = refused || slices.Contains(r.unreached, self)
		if slices.Contains(own.unreached, id) {
			unreached++
		}
		for _, other := range r.heard {
			unheard = unheard || other != self && g.members.find(other) != nil && !slices.Contains(own.heard, other)
		}
	}
	// Members notice at different times that one has come or gone. That is no cut.
	if !unheard || s.heardAll.IsZero() {
		s.heardAll = now
	}
	// A member that reaches none of two others is more likely at fault than they are.
	return refused || unreached >= 2 || now.Sub(s.heardAll) >= standingMax
}
