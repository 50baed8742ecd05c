package cluster

import (
	"encoding/json"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/varve-db/varve/cluster/aside"
)

// Notes are what a member tells the others when it changes, not each second. Nobody
// modifies Notes once they are shared.
type Notes struct {
	// Problems has a text for people by kind.
	Problems map[string]string `json:"problems,omitempty"`
	// Settings has a value or its digest by name.
	Settings map[string]string `json:"settings,omitempty"`
	// Aside has the stores that the node has set aside.
	Aside []aside.Store `json:"aside,omitempty"`
}

const (
	// NotesBytesMax bounds the Notes of a member in JSON. Larger ones are not sent.
	NotesBytesMax = 48 << 10
	// streamsNoticed is how many heartbeats come by stream, with no packet between them,
	// before packets count as blocked.
	streamsNoticed = 5
)

// ownNotes belong to the goroutine that sends heartbeats.
type ownNotes struct {
	source  func() *Notes
	offered *Notes // the last that source returned
	sent    *Notes // the last that were small enough
}

// exchange is how heartbeats and notes travel between this node and one life of another.
type exchange struct {
	notes    *Notes
	revision uint64  // of notes
	has      *uint64 // the revision of this node's notes that it has; nil: its version takes none

	packet       time.Time // when its last heartbeat came as a packet
	packetNumber uint64
	streams      int    // heartbeats by stream since then
	deaf         bool   // it gets no packets from this node
	calling      bool   // a stream to it is open
	to           string // where it sends its packets for this node
}

// take reads the parts of a heartbeat that count even if the same heartbeat came another way.
func (e *exchange) take(b *heartbeat, now time.Time) {
	if b.Notes != nil && b.Revision > e.revision {
		e.notes, e.revision = b.Notes, b.Revision
	}
	switch {
	case b.Stream:
		e.streams++
	case b.Number > e.packetNumber:
		e.packet, e.packetNumber, e.streams = now, b.Number, 0
	}
}

// letter is a heartbeat for one receiver.
type letter struct {
	id, address string
	beat        heartbeat
	notes       bool // the receiver lacks this node's notes
	stream      bool // it goes by stream too
}

// letters addresses a heartbeat to all others. A stream doubles the packet while packets are
// missed in either direction, and while the receiver lacks the notes.
func (r *roster) letters(b heartbeat, now time.Time) []letter {
	list := make([]letter, 0, len(r.lives))
	for id, l := range r.lives {
		if id == r.self {
			continue
		}
		has := l.link.revision
		b.Has = &has
		b.To = l.gossip
		b.Ahead = l.offset.best()
		b.Deaf = now.Sub(l.link.packet) >= freshMax
		one := letter{id: id, address: l.gossip, beat: b}
		one.notes = l.link.has != nil && *l.link.has < b.Revision && l.state(now) == Up
		one.stream = l.known && !l.link.calling && (one.notes || b.Deaf || l.link.deaf)
		l.link.calling = l.link.calling || one.stream
		list = append(list, one)
	}
	return list
}

// refreshNotes takes over this node's notes if they have changed.
func (m *Members) refreshNotes() {
	own := &m.ownNotes
	if own.source == nil {
		return
	}
	notes := own.source()
	if notes == own.offered {
		return
	}
	own.offered = notes
	if text, err := json.Marshal(notes); err != nil || len(text) > NotesBytesMax {
		m.log.Error("problems and settings of this node are not sent to the others", "bytes", len(text), "limit", NotesBytesMax, "error", err)
		return
	}
	own.sent = notes
	m.mu.Lock()
	defer m.mu.Unlock()
	m.beat.Revision++
}

// post sends a heartbeat. Notes go in a packet of their own, as a large packet is lost more
// easily.
func (m *Members) post(l letter) {
	to := memberlist.Address{Addr: l.address, Name: l.id}
	packet := func(text []byte) error { return m.gossip.SendToAddress(to, text) }
	m.send(l, packet)
	if l.notes {
		l.beat.Notes = m.ownNotes.sent
		m.send(l, packet)
	}
	if !l.stream {
		return
	}
	l.beat.Stream = true
	m.streaming.Go(func() {
		m.send(l, func(text []byte) error {
			at, err := netip.ParseAddrPort(l.address)
			if err != nil {
				return err
			}
			return m.gossip.SendReliable(&memberlist.Node{Name: l.id, Addr: net.IP(at.Addr().AsSlice()), Port: at.Port()}, text)
		})
		m.mu.Lock()
		defer m.mu.Unlock()
		if receiver := m.roster.lives[l.id]; receiver != nil {
			receiver.link.calling = false
		}
	})
}

func (m *Members) send(l letter, by func([]byte) error) {
	text, err := json.Marshal(l.beat)
	if err == nil {
		err = by(text)
	}
	if err != nil {
		m.log.Debug("heartbeat not sent", "to", l.address, "error", err)
	}
}
