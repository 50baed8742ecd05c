package region

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	routeHello = "hello"
	routeNews  = "news"
	// sectionsMax is how long the sections of a hello may take. helloMax also covers the search for a leader.
	sectionsMax = time.Second
	helloMax    = leaderWait + 2*sectionsMax
)

// hellosKey, N | "hellos", holds the stored sections in JSON, by peer and name. Each node writes its own.
var hellosKey = keyspace.AppendString([]byte{keyspace.Node}, "hellos")

// Section is one part's share of the hello.
type Section struct {
	// Say returns what a peer is told, for JSON. The leader of the first shard's samples calls it for each
	// node of each peer, every second. After an error the hello lacks the section.
	Say func(ctx context.Context, peer string) (any, error)
	// Stored has each node write the section to its disk when it changes, and know it after a restart.
	Stored bool
}

// Heard is the last that a peer has said in a section. A hello that lacks the section leaves it as it is.
type Heard struct {
	// ID is the peer's Link.ID.
	ID   string          `json:"id"`
	JSON json.RawMessage `json:"said"`
	// At is when this node asked, by its own clock. It is zero if the section was read from the disk.
	At time.Time `json:"-"`
}

// said has sections by peer and name. It is replaced, never changed.
type said map[string]map[string]Heard

// hellos is what this node says and has heard.
type hellos struct {
	store   kv.Store
	storing sync.Mutex // held while heard is replaced
	row     []byte     // as stored

	mu       sync.Mutex
	sections map[string]Section
	heard    said
	changed  chan struct{}
}

func (h *hellos) open(store kv.Store, log *slog.Logger) {
	h.store = store
	h.sections = map[string]Section{}
	h.changed = make(chan struct{})
	row, err := store.Get(hellosKey)
	if err == nil {
		h.row = row
		err = json.Unmarshal(row, &h.heard)
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		log.Warn("the last hellos of other regions cannot be read, and are learned anew", "error", err)
	}
}

// Say adds a section to this region's hello.
func (l *Link) Say(name string, s Section) {
	h := &l.hellos
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sections = maps.Clone(h.sections)
	h.sections[name] = s
}

// Hear decodes a peer's last section of a name into value. It returns false if there is none that fits.
// Every node hears all peers. It remembers those that region.peers has ceased to name.
func (l *Link) Hear(peer, name string, value any) (Heard, bool) {
	_, heard := l.hellos.snapshot()
	last, known := heard[peer][name]
	return last, known && json.Unmarshal(last.JSON, value) == nil
}

// HasHeard reports whether this node has ever stored a hello.
func (l *Link) HasHeard() bool {
	_, heard := l.hellos.snapshot()
	return len(heard) > 0
}

// Announce has the leaders of the peers pull a hello now. One that misses this pulls the next hello within a second.
func (l *Link) Announce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pingPause)
	defer cancel()
	var all sync.WaitGroup
	for _, peer := range l.Peers() {
		all.Go(func() { _, _ = l.Call(ctx, peer, Request{Route: routeNews}) })
	}
	all.Wait()
}

func (l *Link) serveNews(_ context.Context, c *Call) error {
	if p := l.peer(c.Peer); p != nil {
		sleep.Wake(p.wake)
	}
	return nil
}

// Changed returns a channel that is closed at the next hello, reload, or change of what Reaches says.
func (l *Link) Changed() <-chan struct{} {
	l.hellos.mu.Lock()
	defer l.hellos.mu.Unlock()
	return l.hellos.changed
}

func (h *hellos) announce() {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *hellos) snapshot() (map[string]Section, said) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sections, h.heard
}

// hello is the reply to the route.
type hello struct {
	ID       string                     `json:"id"`
	Sections map[string]json.RawMessage `json:"sections"`
}

func (l *Link) serveHello(ctx context.Context, c *Call) error {
	ctx, cancel := context.WithTimeout(ctx, sectionsMax)
	defer cancel()
	sections, _ := l.hellos.snapshot()
	names := slices.Collect(maps.Keys(sections))
	texts := make([]json.RawMessage, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() {
			value, err := sections[name].Say(ctx, c.Peer)
			if err == nil {
				texts[i], err = json.Marshal(value)
			}
			if err != nil {
				l.o.Log.Debug("a hello lacks a section", "peer", c.Peer, "section", name, "error", err)
			}
		})
	}
	all.Wait()
	reply := hello{ID: l.ID(), Sections: map[string]json.RawMessage{}}
	for i, name := range names {
		if texts[i] != nil {
			reply.Sections[name] = texts[i]
		}
	}
	return c.ReplyJSON(reply)
}

// pullHello has the next ping try another address if this one gives no hello: its node may be cut off.
func (p *peer) pullHello(c *contact) error {
	ctx, cancel := context.WithTimeout(c.life, helloMax)
	defer cancel()
	asked := p.link.o.Now()
	var got hello
	err := p.stream(ctx, c.address, Request{Route: routeHello}, func(frame []byte) error { return json.Unmarshal(frame, &got) })
	if err != nil {
		if c.life.Err() == nil {
			p.next.CompareAndSwap(c.index, c.index+1)
		}
		return fmt.Errorf("%s: %w", c.address, err)
	}
	return p.link.hellos.take(p.name, got, asked)
}

// take stores a hello and makes it known. A node whose disk fails still hears.
func (h *hellos) take(peer string, got hello, at time.Time) error {
	h.storing.Lock()
	defer h.storing.Unlock()
	sections, before := h.snapshot()
	after := said{}
	maps.Copy(after, before)
	after[peer] = map[string]Heard{}
	maps.Copy(after[peer], before[peer])
	for name, text := range got.Sections {
		after[peer][name] = Heard{ID: got.ID, JSON: text, At: at}
	}
	err := h.keep(after, sections)
	h.mu.Lock()
	h.heard = after
	h.mu.Unlock()
	h.announce()
	return err
}

func (h *hellos) keep(heard said, sections map[string]Section) error {
	stored := said{}
	for peer, all := range heard {
		stored[peer] = maps.Clone(all)
		maps.DeleteFunc(stored[peer], func(name string, _ Heard) bool { return !sections[name].Stored })
	}
	row, err := json.Marshal(stored)
	if err != nil || bytes.Equal(row, h.row) {
		return err
	}
	var b kv.Batch
	b.UseReserve()
	b.Set(hellosKey, row)
	if err := h.store.Apply(&b, kv.Sync); err != nil {
		return fmt.Errorf("store the hello: %w", err)
	}
	h.row = row
	return nil
}
