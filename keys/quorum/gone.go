package quorum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/keys/crdt"
)

// A write is on W nodes, so it may be lost once the rows of W nodes are gone before the others have made up for any:
//
//  1. The leader lists only a node whose Service responds. So a node that is listed at its start, and lacks rows of
//     its own, has lost them. It notes that before it serves. So does a node on a copy of its folder.
//  2. The leader tells the nodes of the next list before it takes a silent node off the list.
//  3. A node with such a note trades news with a peer before it takes a page from there. So the first node that
//     would become complete knows of all others that are not, and tells the loss to all.
//  4. A node drops its notes once it has caught up with all listed nodes. It repeats a loss until that is accepted.

// news is what nodes tell each other about the losses of a keyspace.
type news struct {
	Stored                        string
	Lost, Accepted, Several, Weak time.Time `json:",omitzero"`
	// Blank says that the speaker's rows have vanished, and that it has yet to catch up.
	Blank bool `json:",omitempty"`
	// Dropped are the nodes that leave the list without handing their rows over.
	Dropped []string `json:",omitempty"`
	// Store is the speaker's, if it tells of itself. At the time Said it had a notice since Notice, or none.
	Store        string    `json:",omitempty"`
	Said, Notice time.Time `json:",omitzero"`
}

// noteGone counts a node whose rows have vanished.
func (l *loss) noteGone(node string, sp *space, now time.Time) {
	if _, known := l.Gone[node]; known {
		return
	}
	if l.Gone == nil {
		l.Gone = map[string]time.Time{}
	}
	l.Gone[node] = now
	l.loseNotice(node, now)
	switch {
	case len(l.Gone) >= max(min(sp.policy.W, len(sp.policy.Nodes)), 2):
		l.raise(now)
		l.Several = l.Lost
	case sp.policy.W == 1 && len(sp.policy.Nodes) > 1:
		l.raise(now)
	}
}

// restored reports whether a keyspace's reads already warn of a restore or a reset. That leaves one copy on purpose.
func (s *Service) restored(sp *space) bool {
	restored := s.options.Cluster.Restored
	return restored != nil && restored(sp.name)
}

// noteBlank is step 1. A new store has the rows of the member that it has copied, if any.
func (s *Service) noteBlank(sp *space) {
	ctx, cancel := context.WithTimeout(context.Background(), passWait)
	defer cancel()
	restored := s.restored(sp)
	_, err := s.editLoss(ctx, sp.stored, func(tx *crdt.Tx, l *loss) {
		p, err := tx.Part("")
		copied := err == nil && p.State.Site != s.options.Name
		if copied {
			delete(l.Gone, p.State.Site) // That member speaks for itself.
		}
		if err != nil || !restored && (copied || p.State.Unchecked || !strings.HasSuffix(p.State.SiteID, s.options.CopyTag)) {
			l.noteGone(s.options.Name, sp, tx.Now())
		}
	})
	if err != nil {
		s.options.Log.Error("this node cannot store that its copy is gone, so a loss may go unnoticed", "keyspace", sp.name, "error", err)
	}
}

// hear stores the news of a node, and returns this node's. It first drops the notes that it has made up for.
func (s *Service) hear(ctx context.Context, from string, n news) (*news, error) {
	sp := s.current().spaces[n.Stored]
	if sp == nil {
		return nil, errors.New("the node does not know this declaration of the keyspace")
	}
	now := s.options.Now()
	lag, unknown := s.site.Lag(crdt.PartID{Space: sp.stored}, sp.policy.Nodes)
	known := false
	var said time.Time
	l, err := s.editLoss(ctx, sp.stored, func(tx *crdt.Tx, l *loss) {
		known = !l.Lost.IsZero()
		said = tx.Now()
		p, err := tx.Part("")
		level := err == nil && !p.State.Filling && unknown == ""
		for _, since := range l.Gone {
			level = level && now.Sub(since) >= lag
		}
		if level {
			l.Gone = nil
		}
		l.join(n.Lost, n.Accepted)
		if n.Several.After(l.Several) {
			l.Several = n.Several
		}
		if n.Weak.After(l.Weak) {
			l.Weak = n.Weak
		}
		for _, node := range n.Dropped {
			l.noteGone(node, sp, now)
		}
		if n.Blank && len(l.Gone) > 0 {
			l.noteGone(from, sp, now)
		}
		if n.Store != "" && from != s.options.Name {
			l.hearNotice(from, &n, now)
		}
		maps.DeleteFunc(l.Notices, func(node string, _ notice) bool { return !slices.Contains(sp.policy.Nodes, node) })
	})
	if err != nil {
		return nil, fmt.Errorf("store the losses of %s: %w", sp.name, err)
	}
	if !known && !l.Lost.IsZero() {
		s.options.Log.Error("a keyspace has lost copies, and may lack acknowledged writes", "keyspace", sp.name)
	}
	_, blank := l.Gone[s.options.Name]
	return &news{
		Stored: sp.stored, Lost: l.Lost, Accepted: l.Accepted, Several: l.Several, Weak: l.Weak, Blank: blank,
		Store: s.storeID(), Said: said, Notice: l.Notices[s.options.Name].Since,
	}, nil
}

// trade exchanges news with some nodes. Noticed counts the other nodes that have stored a notice of this one.
func (s *Service) trade(ctx context.Context, stored string, nodes ...string) (noticed int, _ error) {
	own, err := s.hear(ctx, s.options.Name, news{Stored: stored})
	if err != nil {
		return 0, err
	}
	for name, r := range s.ask(ctx, nodes, question{News: own}) {
		if r.Unreadable != "" {
			r.err = errors.New(r.Unreadable)
		} else if r.News != nil {
			_, r.err = s.hear(ctx, name, *r.News)
			if name != s.options.Name && !own.Notice.IsZero() {
				noticed++
			}
		}
		err = errors.Join(err, r.err)
	}
	return noticed, err
}

// checkPeer is step 3. It follows the peer's reply, so the news is not that of an earlier store.
func (s *Service) checkPeer(ctx context.Context, stored, peer string) error {
	sp := s.current().spaces[stored]
	if sp == nil || len(s.lossOf(stored).Gone) == 0 {
		return nil
	}
	_, err := s.trade(ctx, stored, peer)
	if err == nil && !s.lossOf(stored).Lost.IsZero() {
		_, _ = s.trade(ctx, stored, s.heard(sp.policy.Nodes)...) // spreadLosses repeats it.
	}
	return err
}

// heard returns those of some nodes that send heartbeats.
func (s *Service) heard(nodes []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(name string) bool {
		p, err := s.network.find(name)
		return err != nil || p.silent
	})
}

// spreadLosses is step 4. What fails is repeated at the next look.
func (s *Service) spreadLosses(ctx context.Context, h *holding) {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	s.weak.forgetUnlisted(h)
	for _, sp := range h.spaces {
		l := s.lossOf(sp.stored)
		if !sp.listed || len(l.Gone)+len(l.Notices) == 0 && l.Lost.IsZero() {
			continue
		}
		told := s.tellAll(ctx, sp)
		if _, given := l.Notices[s.options.Name]; given {
			s.reviewNotice(ctx, sp, told)
		}
	}
}

// announceList is step 2. It also brings a known loss to the new nodes.
func (s *Service) announceList(ctx context.Context, sp *space, next []string, states map[string]*Copy) error {
	n := &news{Stored: sp.stored}
	for _, node := range sp.policy.Nodes {
		if c := states[node]; c != nil && c.Lost.After(n.Lost) {
			n.Lost = c.Lost
		} else if c == nil && !slices.Contains(next, node) && !s.restored(sp) {
			n.Dropped = append(n.Dropped, node)
		}
	}
	if len(n.Dropped) == 0 && n.Lost.IsZero() {
		return nil
	}
	for _, r := range s.ask(ctx, next, question{News: n}) {
		if r.err == nil && r.Unreadable == "" {
			return nil
		}
	}
	return fmt.Errorf("none of the nodes %v has noted the change", next)
}
