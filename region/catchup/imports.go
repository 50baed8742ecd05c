package catchup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/replica/gaps"
)

// A region tells its peers the gaps of its imports, and they mirror these gaps (gaps.Keeper.Mirror).
//
//  1. An import has its gap before its first sample, and each request of a queue asks for a digest. The digest waits
//     until the peer has stored the gap. So no sample of the import arrives before the gap.
//  2. A gap that has ended before the peer could hear of it is told once, since its samples are still queued.
//     A row has such a gap before the import goes on, so a new leader tells the gap too.
//  3. The whole list is told at each change, while the peer waits for samples, and every markEvery.

const (
	routeImports = "imports"
	// untoldMax bounds the gaps that wait for a peer. Further ones become one gap for each tenant.
	untoldMax = 64
)

// untoldKey is that of the gaps which a peer has yet to hear. The regions need not have met.
func untoldKey(peer string) []byte { return rowKey(kindMark, "\x02"+peer) }

// untoldRow has those gaps by ID.
type untoldRow struct {
	Untold []gap.Gap `json:"untold,omitempty"`
}

// importNews is what the peers have yet to hear of this region's imports.
type importNews struct {
	mu    sync.Mutex // a leaf
	list  *gap.List  // the last one that was looked at
	peers map[string]*importHearer
}

// importHearer is one peer.
type importHearer struct {
	untold map[string]*gap.Gap // pending ones by Key; importNews.mu guards the map, and no gap is changed

	telling sleep.Mutex
	version string    // of the list that the peer has stored
	next    time.Time // when that list is told again
}

// forget frees the last list, which keeps all later ones alive.
func (n *importNews) forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.list = nil
	clear(n.peers)
}

// note adds the imports that have run since a list.
func (h *importHearer) note(since *gap.List) {
	for _, g := range since.Since("") {
		if !g.OfOwnImport() || !g.Pending() {
			continue
		}
		if len(h.untold) >= untoldMax && h.untold[g.Key()] == nil {
			g.Source = gap.Several
		}
		if old := h.untold[g.Key()]; old != nil {
			g.Widen(old)
		}
		h.untold[g.Key()] = new(g.Identified())
	}
}

// untoldImports returns a peer, a copy of the gaps that it has yet to hear, and the present list.
func (t *term) untoldImports(peer string) (h *importHearer, untold map[string]*gap.Gap, list *gap.List) {
	n := &t.lookout.imports
	n.mu.Lock()
	defer n.mu.Unlock()
	if list = t.o.Gaps.Board().List(); list != n.list {
		for _, h := range n.peers {
			h.note(n.list)
		}
		n.list = list
	}
	if h = n.peers[peer]; h == nil {
		h = &importHearer{untold: map[string]*gap.Gap{}, telling: make(sleep.Mutex, 1)}
		if r, _ := readRow[untoldRow](t.o.Rows, untoldKey(peer)); r != nil { // storeUntold reports unreadable rows.
			for _, g := range r.Untold {
				h.untold[g.ID] = &g
			}
		}
		h.note(list)
		n.peers[peer] = h
	}
	if len(h.untold) > 0 {
		untold = maps.Clone(h.untold)
	}
	return h, untold, list
}

// keepImports stores what each peer has yet to hear, and reports whether a peer gets a tenant.
// This node has to lead the first shard.
func (s *Service) keepImports(tenant string) (shared bool, _ error) {
	for _, peer := range s.o.Link.Peers() {
		t, err := s.leading(context.Background())
		if err == nil {
			err = t.storeUntold(peer)
		}
		if err != nil {
			return false, err
		}
		shared = shared || !t.parted(peer, tenant)
	}
	return shared, nil
}

// storeUntold brings the row of a peer up to date. Without a change it waits for no other writer.
func (t *term) storeUntold(peer string) error {
	if r, err := t.withUntold(peer); r == nil {
		return err
	}
	defer hold(t.writing)()
	r, err := t.withUntold(peer)
	if r == nil {
		return err
	}
	return writeRow(t.o.Rows, untoldKey(peer), r)
}

// withUntold returns the next row of a peer. It returns nil if the row is up to date.
func (t *term) withUntold(peer string) (*untoldRow, error) {
	_, untold, _ := t.untoldImports(peer)
	var all []gap.Gap
	for _, id := range slices.Sorted(maps.Keys(untold)) {
		all = append(all, *untold[id])
	}
	r, err := readRow[untoldRow](t.o.Rows, untoldKey(peer))
	if err != nil || r == nil && all == nil || r != nil && gap.Version(r.Untold) == gap.Version(all) {
		return nil, err
	}
	return &untoldRow{all}, nil
}

// precedeSamples returns nil once a peer knows of the imports whose samples a request of some tenants may have.
func (t *term) precedeSamples(ctx context.Context, peer string, tenants []string) error {
	_, untold, _ := t.untoldImports(peer)
	for _, g := range untold {
		if slices.Contains(tenants, g.Tenant) {
			return t.tellImports(ctx, peer)
		}
	}
	return nil
}

// retellImports is a step of term.repeat. The status tells of a link or a queue that fails.
func (t *term) retellImports(peer string) (rest time.Duration, _ error) {
	_ = t.tellImports(t.ctx, peer)
	return pause / 2, t.storeUntold(peer)
}

func (t *term) tellImports(ctx context.Context, peer string) error {
	h, _, _ := t.untoldImports(peer)
	if !sleep.Lock(ctx, h.telling) {
		return ctx.Err()
	}
	defer h.telling.Unlock()
	_, untold, list := t.untoldImports(peer)
	told := gaps.Imports{Store: t.o.Shard.StoreID(), Time: t.o.Now().UnixMilli()}
	for _, g := range list.All() {
		if g.OfOwnImport() && untold[g.ID] == nil {
			told.Gaps = append(told.Gaps, g)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(untold)) {
		told.Gaps = append(told.Gaps, *untold[id])
	}
	told.Gaps = slices.DeleteFunc(told.Gaps, func(g gap.Gap) bool {
		withheld := t.o.Sharing.Shares(peer, g.Tenant) != nil
		if withheld && !t.parted(peer, g.Tenant) { // Its samples wait too.
			delete(untold, g.ID)
			told.Partial = true
		}
		return withheld
	})
	if err := t.sendImports(ctx, peer, h, told); err != nil {
		return fmt.Errorf("tell %s of an import: %w", peer, err)
	}
	t.lookout.imports.mu.Lock()
	defer t.lookout.imports.mu.Unlock()
	maps.DeleteFunc(h.untold, func(id string, g *gap.Gap) bool { return untold[id] == g })
	return nil
}

// sendImports needs h.telling.
func (t *term) sendImports(ctx context.Context, peer string, h *importHearer, told gaps.Imports) error {
	version := gap.Version(told.Gaps)
	if version == h.version && t.o.Now().Before(h.next) {
		return nil
	}
	namesTenant := func(m *labels.Matcher) bool { return strings.HasSuffix(m.Name, "tenant") } // See Options.Hides.
	for i, g := range told.Gaps {
		told.Gaps[i].Matchers = slices.DeleteFunc(slices.Clone(g.Matchers), namesTenant)
	}
	if err := t.stillLeads(); err != nil {
		return err
	}
	h.next = time.Time{}
	waits, err := callPeer[bool](ctx, t.o.Link, peer, routeImports, told)
	if err != nil {
		return err
	}
	h.version = version
	if !waits {
		h.next = t.o.Now().Add(markEvery)
	}
	return nil
}

func (t *term) serveImports(ctx context.Context, peer string, told gaps.Imports) (waits bool, err error) {
	told.Gaps = slices.DeleteFunc(told.Gaps, func(g gap.Gap) bool { return !g.OfOwnImport() || t.parted(peer, g.Tenant) })
	s := standing{peer: peer}
	if m, _ := readRow[mark](t.o.Rows, rowKey(kindMark, peer)); m != nil { // keepSettling reports unreadable rows.
		s.mark = *m
	}
	have := map[string]int64{}
	for _, g := range t.o.Gaps.Board().List().All() {
		if g.Cause == gap.Import {
			have[g.Tenant] = t.have(&s, g.Tenant)
		}
	}
	for _, j := range t.openJobs(peer) { // A job is stored before its have rises.
		if j.refills() {
			delete(have, j.Tenant)
		}
	}
	return t.o.Gaps.Mirror(ctx, peer, told, have)
}
