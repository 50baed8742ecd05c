package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// A lag of cutFrom milliseconds is a cut, which is quiet below loudFrom.
	cutFrom, loudFrom = 15_000, 60_000
	// lateMax is how much older than its log time a sample of a cut may be, in milliseconds.
	lateMax = 60_000
	// echoWait is how long an empty store waits for its peers' echoes before it serves.
	echoWait = 2 * time.Second
	// settleFor is how long a new leader keeps the cuts that it has heard while it awaits an echo.
	settleFor = 5 * time.Second
)

// flow names the samples of one tenant from one peer.
type flow struct{ peer, tenant string }

// arrival is a have between two marks, and when it last rose during a cut.
type arrival struct {
	have int64
	rose time.Time
	// queued has the sample times that the peer has written during a cut. It is nil until the peer has told them.
	queued *span
	// silent is the last contact with a peer that has fallen silent before its first delivery, by its clock.
	silent int64
}

// lookout is what a term has seen between two marks. term.mu guards all but publishing, flushers, doubts and imports.
type lookout struct {
	publishing sync.Mutex // held from reading the state until its gaps are listed
	flushers   flushers
	judging    sleep.Mutex       // held while doubts are read or stored
	doubts     map[string]*doubt // by ID
	doubting   *doubtBatch       // the open one, or nil
	arrivals   map[flow]arrival
	silent     map[string]int64     // by peer: when it last did not answer
	restoring  map[string]time.Time // by peer: when a shard was last being restored, until the marks are compared
	birth      birth
	imports    importNews
}

// standing is what the first shard has stored of a peer.
type standing struct {
	peer   string
	mark   mark
	reader reader
}

// Recover publishes the gaps that the store knows of. It comes before the node serves reads and rules.
// A store without a mark of its own asks the peer whether it is new, emptied or restored.
func (s *Service) Recover(ctx context.Context) error {
	if own, _, _ := s.shards(); own != placement.First {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, echoWait)
	defer cancel()
	t := s.newTerm(ctx)
	all, err := t.standings()
	s.noteBlank(all)
	if errors.Join(err, t.load()) != nil {
		return nil // Run reports it, and the region serves what it has.
	}
	var asked sync.WaitGroup
	for _, one := range all {
		if one.mark.Have == 0 || one.mark.Store != s.o.Shard.StoreID() {
			asked.Go(func() { _ = t.confirm(one.peer) }) // The leader asks again.
		}
	}
	asked.Wait()
	s.atStart.echoes = t.echoes
	t.publish(all, true)
	return nil
}

// confirm fetches the first echo of a term. It tells whether the mark is the newest that this region has had.
func (t *term) confirm(peer string) error {
	if _, known := t.echoOf(peer); known {
		return nil
	}
	told, err := callPeer[echo](t.ctx, t.o.Link, peer, routeHave, 0)
	if err == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.echoes[peer] = told
		t.announceLocked()
	}
	return err
}

func (t *term) echoOf(peer string) (told echo, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	told, known = t.echoes[peer]
	return told, known
}

// standings returns those of the peers, and of all former ones.
func (t *term) standings() (all []standing, err error) {
	peers, err := rowNames(t.o.Rows, kindReader)
	for _, peer := range sortedSet(peers, t.o.Link.Peers()) {
		m, noMark := readRow[mark](t.o.Rows, rowKey(kindMark, peer))
		r, noReader := readRow[reader](t.o.Rows, rowKey(kindReader, peer))
		err = errors.Join(err, noMark, noReader)
		all = append(all, standing{peer, *cmp.Or(m, new(mark)), *cmp.Or(r, new(reader))})
	}
	return all, err
}

func sortedSet(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// keepPublishing never waits for another node.
func (t *term) keepPublishing() {
	awaited := func(peer string) bool {
		_, known := t.echoOf(peer)
		return !known && t.o.Now().Sub(t.began) < settleFor
	}
	for t.ctx.Err() == nil {
		changed := t.changes()
		t.look()
		_ = t.publishNow(!slices.ContainsFunc(t.o.Link.Peers(), awaited)) // keepSettling reports unreadable rows.
		sleep.OnFor(t.ctx, changed, pause)
	}
}

func (t *term) look() {
	restores := t.restoresShard()
	if len(t.o.Link.Peers()) == 0 {
		t.lookout.imports.forget()
	}
	for _, peer := range t.o.Link.Peers() {
		t.untoldImports(peer) // This frees the lists that have passed.
		reaches := t.o.Link.Reaches(peer)
		t.mu.Lock()
		if !reaches {
			t.lookout.silent[peer] = t.o.Now().UnixMilli()
		}
		if restores {
			t.lookout.restoring[peer] = t.o.Now()
		}
		t.mu.Unlock()
	}
}

// compared notes that the jobs are stored which the marks of a time have called for.
func (t *term) compared(peer string, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.lookout.restoring[peer].Before(at) {
		delete(t.lookout.restoring, peer)
	}
}

func (t *term) publishNow(withCuts bool) error {
	t.lookout.publishing.Lock()
	defer t.lookout.publishing.Unlock()
	all, err := t.standings()
	if err == nil {
		t.publish(all, withCuts)
	}
	return err
}

// publish replaces the pending gaps. A job is stored before its mark, and is read after it. So a cut ends only
// once its refill is listed.
func (t *term) publish(all []standing, withCuts bool) {
	t.o.Gaps.Publish(gap.Refill, append(t.refills(all), t.erasures()...))
	if withCuts {
		t.o.Gaps.Publish(gap.Cut, t.cuts(all))
	}
	t.lookout.flushers.setStandings(all)
}

// expected returns the tenants of which a peer sends samples, or did until the last call of settle.
func (t *term) expected(s *standing) []string {
	known := sortedSet(t.o.Sharing.Named(), slices.Collect(maps.Keys(s.mark.Tenants)))
	shared := slices.DeleteFunc(known, func(tenant string) bool { return t.o.Sharing.Shares(s.peer, tenant) != nil })
	return sortedSet(s.reader.Expected, shared)
}

// parted reports whether a peer has surely ceased to share a tenant.
func (t *term) parted(peer, tenant string) bool {
	return !slices.Contains(t.o.Link.Peers(), peer) || errors.Is(t.o.Sharing.Shares(peer, tenant), forward.ErrNotShared)
}

// cuts returns the gaps of the peers that lag.
func (t *term) cuts(all []standing) (cuts []gap.Gap) {
	loud := map[flow]bool{}
	for _, g := range t.o.Gaps.Board().List().All() {
		if g.Cause == gap.Cut && !g.Quiet && g.Max == gap.Open {
			loud[flow{g.Source, g.Tenant}] = true
		}
	}
	current := map[string]string{} // by tenant: the rest of a pattern
	for _, s := range all {
		expected := t.expected(&s)
		for _, tenant := range sortedSet(expected, t.undecided(&s)) {
			if g, open := t.cut(&s, tenant); open {
				g.Quiet = g.Quiet && !loud[flow{s.peer, tenant}]
				cuts = append(cuts, g)
			} else if _, sends := slices.BinarySearch(expected, tenant); sends {
				current[tenant] += "|" + regexp.QuoteMeta(s.peer)
			}
		}
	}
	compiled := map[string]gap.Matchers{}
	for i, g := range cuts {
		others := current[g.Tenant]
		if compiled[others] == nil && t.o.Label != "" {
			whole := regexp.QuoteMeta(t.o.Link.Name()) + others
			compiled[others] = gap.Matchers{labels.MustNewMatcher(labels.MatchNotRegexp, t.o.Label, whole)}
		}
		cuts[i].Matchers = compiled[others]
	}
	for _, s := range all { // Each takes the place of a narrower cut.
		cuts = append(cuts, t.unheard(&s)...)
	}
	return cuts
}

// cut returns the gap of a flow without its matchers, and whether there is one.
func (t *term) cut(s *standing, tenant string) (g gap.Gap, open bool) {
	now := t.o.Now()
	_, ahead := t.o.Sharing.Contact(s.peer)
	theirs := now.Add(ahead).UnixMilli()
	a := t.arrive(flow{s.peer, tenant}, t.have(s, tenant), theirs-cutFrom)
	a.have = cmp.Or(a.have, s.reader.Relayed)
	if a.have == 0 {
		return t.firstCut(s, tenant)
	}
	if theirs-a.have < cutFrom {
		return g, false
	}
	g = lagOf(flow{s.peer, tenant})
	g.Min = a.have - lateMax - max(ahead, 0).Round(time.Minute).Milliseconds()
	g.Quiet = theirs-a.have < loudFrom
	if a.queued != nil {
		g.Min = max(min(g.Min, a.queued.Min), gap.Earliest)
	}
	if a.queued == nil || !t.o.Link.Reaches(s.peer) {
		g.Text += ", nor any older samples that were imported there meanwhile"
	}
	if now.Sub(a.rose) < gap.StallAfter {
		g.State = gap.Filling
	}
	return g, true
}

// have returns the peer's log time up to which a tenant's samples are here, or are left to a job.
func (t *term) have(s *standing, tenant string) int64 {
	have := max(s.mark.have(tenant), t.arrive(flow{s.peer, tenant}, 0, 0).have)
	if p, ok := t.o.Delivered(s.peer, tenant); ok {
		told, known := t.echoOf(s.peer)
		have = cmp.Or(have, p.Began)
		sound := s.mark.Have == 0 || known && s.mark.Have >= told.Echo && s.mark.Store == t.o.Shard.StoreID()
		if sound && have >= p.Since { // Else a job has to be stored first.
			have = max(have, p.Through)
		}
	}
	return have
}

// undecided returns the tenants that a silent peer may share, if it has never delivered.
func (t *term) undecided(s *standing) []string {
	if s.mark.Have != 0 || s.reader.Relayed != 0 || t.o.Link.Reaches(s.peer) {
		return nil
	}
	return slices.DeleteFunc(t.o.Sharing.Named(), func(tenant string) bool {
		return !t.o.Flows.Allows(s.peer, tenant) || t.parted(s.peer, tenant)
	})
}

// firstCut is cut for a peer that has answered, and has yet to say since when it has a queue.
func (t *term) firstCut(s *standing, tenant string) (g gap.Gap, open bool) {
	last, ahead := t.o.Sharing.Contact(s.peer)
	_, answered := t.echoOf(s.peer) // An echo ends the cut of a new store, and may come before the first hello.
	if last == 0 && (s.met() || answered && !t.o.Link.Reaches(s.peer)) {
		last = t.began.UnixMilli()
	}
	theirs := t.o.Now().Add(ahead).UnixMilli()
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.lookout.arrivals[flow{s.peer, tenant}]
	if a.silent == 0 && theirs-last >= cutFrom {
		a.silent = last
		t.lookout.arrivals[flow{s.peer, tenant}] = a
	}
	return gap.Gap{
		Tenant: tenant, Cause: gap.Cut, Source: s.peer, State: gap.Away, Quiet: theirs-a.silent < loudFrom,
		Min: gap.Earliest, Max: gap.Open,
		Text: fmt.Sprintf("region %s fell silent before it had confirmed any delivery", s.peer), Advice: adviceLink(s.peer),
	}, a.silent != 0
}

// askQueued asks a peer that answers during a cut which sample times it has yet to deliver.
func (t *term) askQueued(peer string) (rest time.Duration, _ error) {
	for _, g := range t.o.Gaps.Board().List().All() {
		if g.Cause != gap.Cut || g.Source != peer || g.Max != gap.Open {
			continue
		}
		f := flow{peer, g.Tenant}
		have := t.arrive(f, 0, 0).have
		if have == 0 {
			continue
		}
		offer, err := callPeer[spansReply](t.ctx, t.o.Link, peer, routeSpans, spansRequest{g.Tenant, have})
		if err != nil {
			continue // The gap's text says what its range leaves out.
		}
		rest = markEvery
		t.mu.Lock()
		if a := t.lookout.arrivals[f]; a.have == have || !a.rose.IsZero() { // Else the cut has ended.
			a.queued = new(hull(offer.Spans...))
			t.lookout.arrivals[f] = a
			t.announceLocked()
		}
		t.mu.Unlock()
	}
	return rest, nil
}

// arrive raises the have of a flow. A rise from before a log time is progress in a cut.
func (t *term) arrive(f flow, have, cutBefore int64) arrival {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.lookout.arrivals[f]
	if have <= a.have {
		return a
	}
	a.rose = time.Time{}
	if a.have != 0 && have <= cutBefore {
		a.rose = t.o.Now()
	}
	if cutBefore != 0 && have > cutBefore {
		a.queued = nil
	}
	a.have = have
	t.lookout.arrivals[f] = a
	return a
}

// passUnwritten raises the haves of the shared tenants that a peer does not have. No job brings them past a break.
func (t *term) passUnwritten(peer string, m mark, written []string) {
	for _, tenant := range t.expected(&standing{peer: peer, mark: m}) {
		if _, has := slices.BinarySearch(written, tenant); has {
			continue
		}
		f := flow{peer, tenant}
		have := t.arrive(f, 0, 0).have
		if p, ok := t.o.Delivered(peer, tenant); ok && have < p.Since && (have == 0 || t.loseDoubts(f) == nil) {
			t.arrive(f, p.Since, 0)
		}
	}
}

func (t *term) keepSettling() {
	for t.ctx.Err() == nil {
		all, err := t.standings()
		if err == nil {
			err = t.settleBirth(all)
		}
		for i := 0; i < len(all) && err == nil; i++ {
			err = errors.Join(t.settle(&all[i]), t.settleJobs(all[i].peer))
		}
		err = errors.Join(err, t.settleDoubts(), t.o.Gaps.Disown(t.ctx, t.parted))
		t.report("listing gaps", errors.Join(err, t.settleSources(), t.settleSeen(), t.narrowLosses(), t.joinLosses()))
		sleep.For(t.ctx, pause)
	}
}

// settle stores which tenants are expected of a peer. The cut of a tenant that leaves the list is stored as lost first.
func (t *term) settle(s *standing) error {
	tenants := t.expected(s)
	stay := slices.DeleteFunc(slices.Clone(tenants), func(tenant string) bool { return t.parted(s.peer, tenant) })
	if s.reader.Told.IsZero() || slices.Equal(stay, s.reader.Expected) {
		return nil
	}
	now := t.o.Now()
	for _, tenant := range tenants {
		if slices.Contains(stay, tenant) {
			continue
		}
		if err := t.part(s, tenant, now); err != nil {
			return err
		}
	}
	defer hold(t.writing)()
	key := rowKey(kindReader, s.peer)
	r, err := readRow[reader](t.o.Rows, key)
	if r == nil {
		return err
	}
	r.Expected = stay
	return writeRow(t.o.Rows, key, r)
}
