package catchup

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/region/residency"
)

// birth tells of a store that began empty. Only its peers know whether it replaces another store. So it may lack samples
// of any time until each peer has answered, or until one that has answered vouches for the absent ones.
type birth struct {
	At int64 `json:"born"` // 0: the store had samples when it first ran in a region
	// Awaited are the peers of that time that have yet to answer.
	Awaited []string `json:"awaited,omitempty"`
}

// noteBlank comes before the node takes writes.
func (s *Service) noteBlank(all []standing) {
	written := func(tenant string) bool {
		spans, err := s.o.Shard.WrittenSince(tenant, 0)
		return len(spans) > 0 || err != nil
	}
	if !slices.ContainsFunc(all, standing.met) && !slices.ContainsFunc(s.o.Sharing.Named(), written) {
		s.atStart.blank = birth{At: s.o.Now().UnixMilli(), Awaited: s.o.Link.Peers()}
	}
}

func (s standing) met() bool { return !s.reader.Told.IsZero() }

// loadBirth prefers the stored row. A blank node of a cluster that has met its peers is only a new member.
func (t *term) loadBirth() error {
	stored, err := readRow[birth](t.o.Rows, rowKey(kindMark))
	all, unread := t.standings()
	if stored != nil {
		t.lookout.birth = *stored
	} else if !slices.ContainsFunc(all, standing.met) {
		t.lookout.birth = t.atStart.blank
	}
	return cmp.Or(err, unread)
}

func (t *term) born() birth {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.lookout.birth
}

// unheard returns the cuts of a peer that a new store awaits. At first they are only presumed, unless a peer knew
// this region: the regions of a new installation start some seconds apart.
func (t *term) unheard(s *standing) (cuts []gap.Gap) {
	b := t.born()
	first, answered := t.echoOf(s.peer)
	answered = answered && (first.Echo == 0 || len(first.Tenants) > 0) // Else the peer has yet to admit this store.
	if answered || s.mark.Have != 0 || !slices.Contains(b.Awaited, s.peer) {
		return nil
	}
	knew := func(peer string) bool {
		told, _ := t.echoOf(peer)
		return told.Echo > 0 || t.atStart.echoes[peer].Echo > 0
	}
	peers := t.o.Link.Peers()
	g := gap.Gap{
		Cause: gap.Cut, Source: s.peer, State: gap.Away, Min: gap.Earliest, Max: gap.Open, Advice: adviceLink(s.peer),
		Text:     fmt.Sprintf("this region has a new data folder, and region %s has yet to say which samples it has", s.peer),
		Presumed: t.o.Now().UnixMilli()-b.At < cutFrom && !slices.ContainsFunc(peers, knew),
	}
	removed := !slices.Contains(peers, s.peer)
	shared := func(tenant string) bool {
		return t.o.Flows.Allows(s.peer, tenant) && (removed || !t.parted(s.peer, tenant))
	}
	if shared(residency.Everyone) && len(s.reader.Vouched) == 0 { // This store does not know the names of the tenants.
		return []gap.Gap{g}
	}
	for _, g.Tenant = range sortedSet(t.o.Sharing.Named()) {
		if !slices.Contains(s.reader.Vouched, g.Tenant) && (removed || shared(g.Tenant)) {
			cuts = append(cuts, g)
		}
	}
	return cuts
}

// settleBirth stores which peers are still awaited. The cuts of a removed one are stored as lost first.
func (t *term) settleBirth(all []standing) error {
	b := t.born()
	if b.At == 0 {
		return nil
	}
	var lost []gap.Gap
	b.Awaited = slices.DeleteFunc(slices.Clone(b.Awaited), func(peer string) bool {
		s := standing{peer: peer}
		if i := slices.IndexFunc(all, func(s standing) bool { return s.peer == peer }); i >= 0 {
			s = all[i]
		}
		if slices.Contains(t.o.Link.Peers(), peer) {
			told, answered := t.echoOf(peer)
			return s.mark.Have != 0 || answered && told.Echo == 0 && s.met() // Else a restart would forget the peer.
		}
		for _, g := range t.unheard(&s) {
			lost = append(lost, t.removal(peer, g.Tenant, beginning))
		}
		return true
	})
	stored, err := readRow[birth](t.o.Rows, rowKey(kindMark))
	if err != nil || stored != nil && slices.Equal(stored.Awaited, b.Awaited) {
		return err
	}
	if err := t.lose(lost...); err != nil {
		return err
	}
	if err := writeRow(t.o.Rows, rowKey(kindMark), b); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lookout.birth = b
	return nil
}

// vouches reports whether this region has all of a tenant that a third one had, up to its mark.
func (t *term) vouches(s *standing, tenant string) bool {
	self := t.o.Link.Name()
	facts := t.pedigreeOf(tenant)
	copied := facts.times(factCopied, func(f fact) bool { return f.By == self })
	direct := facts.times(factCopied, func(f fact) bool { return f.By == self && f.From == s.peer })
	return s.mark.Have != 0 && len(minus([]span{facts.before(s.peer, self)}, copied)) == 0 && len(minus(facts.own(s.peer), direct)) == 0 &&
		!slices.ContainsFunc(t.openJobs(s.peer), func(j job) bool { return j.Tenant == tenant && !j.Plan.Salvage })
}
