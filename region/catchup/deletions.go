package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/tsdb"
)

const (
	routeDeletions   = "deletions"
	sectionDeletions = "deletions"
	// deletionsMax bounds those that a tenant asks for. None is ever dropped, since any backup may return.
	deletionsMax = 100_000
	// pullMax bounds the deletions in one reply.
	pullMax = 256
	// spreadWait is how long a request waits for the regions that answer.
	spreadWait = 5 * time.Second
	// retryPause follows a deletion that has failed.
	retryPause = 10 * time.Second
)

var (
	errUnderWay = fmt.Errorf("%w: a deletion is under way, and samples wait for it", region.ErrUnavailable)
	errDiffer   = fmt.Errorf("%w: one region has yet to carry out a deletion, and samples wait for it", region.ErrUnavailable)
)

// The states of a deletion in one region.
const (
	stateStored = ""
	stateLogged = "logged" // Some shards may have yet to carry it out, or to put back what it spares.
	stateDone   = "done"
)

// deletion is a request that several regions carry out.
type deletion struct {
	ID        uint64    `json:"id,string"`
	Tenant    string    `json:"tenant"`
	Regions   []string  `json:"regions"`
	Asked     time.Time `json:"asked"`
	Selectors []string  `json:"selectors"`
	Min       int64     `json:"min"`
	Max       int64     `json:"max"`
	// Until is when it ceases to take new writes, by the asker's clock. A row of release 0.3.0 lacks it.
	Until int64 `json:"until,omitempty"`
	// Former are the regions that had ceased to share the tenant.
	Former []string `json:"former,omitempty"`

	// The rest is each region's own. Doubts are the times that it has listed as lost.
	State  string  `json:"state,omitempty"`
	Here   sparing `json:"here,omitzero"`
	Doubts []span  `json:"doubts,omitempty"`
}

// asker returns the region that took the request.
func (d *deletion) asker() string { return d.Regions[len(d.Regions)-1] }

func (d *deletion) times() span { return hull(span{d.Min, d.Max}) }

func (d *deletion) parse() (tsdb.Deletion, error) {
	selectors, err := parser.NewParser(parser.Options{}).ParseMetricSelectors(d.Selectors)
	return tsdb.Deletion{Selectors: selectors, Min: d.Min, Max: d.Max, Spares: d.Here.Spares}, err
}

// intake is what a term knows of the batches from other regions. term.mu guards it.
type intake struct {
	admitted map[string]int // batches under way, by tenant
	taken    map[flow]int64 // when the last one was admitted
	asking   string         // the tenant whose deletion is being stored, which gets none
}

// digest stands for a tenant's deletions that name two regions. It is zero if there are none.
type digest struct {
	Sum      string `json:"sum"`
	UnderWay bool   `json:"underWay,omitempty"`
}

func (t *term) digestLocked(peer, tenant string) (all digest) {
	var sum uint64
	for _, d := range t.deletions[tenant] {
		if slices.Contains(d.Regions, peer) {
			sum += d.ID
			all.UnderWay = all.UnderWay || d.State != stateDone
		}
	}
	if sum != 0 {
		all.Sum = strconv.FormatUint(sum, 16)
	}
	return all
}

// digests returns those of the tenants that have deletions and may be shared with a peer.
func (t *term) digests(peer string) map[string]digest {
	all := map[string]digest{}
	t.mu.Lock()
	for tenant := range t.deletions {
		all[tenant] = t.digestLocked(peer, tenant)
	}
	t.mu.Unlock()
	for tenant, d := range all {
		if d == (digest{}) || errors.Is(t.o.Sharing.Shares(peer, tenant), forward.ErrNotShared) {
			delete(all, tenant)
		}
	}
	return all
}

func (s *Service) sayDigests(_ context.Context, peer string) (any, error) {
	t := s.term.Load()
	if t == nil {
		return nil, errNotLeading
	}
	return t.digests(peer), nil
}

// heard returns the digests of a peer's last hello.
func (s *Service) heard(peer string) (all map[string]digest) {
	s.o.Link.Hear(peer, sectionDeletions, &all)
	return all
}

// Digest returns what a request with a tenant's samples has to carry. It fails while a deletion is under
// way. Any node may call it. The caller looks for the deletions of its shard afterwards.
func (s *Service) Digest(ctx context.Context, peer, tenant string) (string, error) {
	r, err := s.askFirst(ctx, Question{Op: opDigest, Peer: peer, Tenants: []string{tenant}})
	if err != nil {
		return "", err
	}
	return strings.Join(r.Names, ""), nil
}

// Admit lets in a batch whose sender has carried out the same deletions. The next deletion waits until done
// is called. This node has to lead the first shard.
func (s *Service) Admit(peer, tenant, digest string) (done func(), err error) {
	ctx := context.Background()
	if t := s.term.Load(); t != nil {
		ctx = t.ctx
	}
	t, err := s.leading(ctx)
	if err != nil {
		return nil, err
	}
	if done, err = t.admit(peer, tenant, digest); err == nil {
		t.noteTaken(peer, tenant)
	}
	return done, err
}

func (t *term) noteTaken(peer, tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.intake.taken[flow{peer, tenant}] = t.o.Now().UnixMilli()
}

func (t *term) admit(peer, tenant, sum string) (done func(), err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.underWayLocked(tenant), t.intake.asking == tenant:
		return nil, errUnderWay
	case t.digestLocked(peer, tenant).Sum != sum:
		return nil, errDiffer
	}
	t.intake.admitted[tenant]++
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.intake.admitted[tenant]--
		if t.intake.admitted[tenant] > 0 {
			return
		}
		delete(t.intake.admitted, tenant)
		if t.underWayLocked(tenant) {
			t.announceLocked()
		}
	}, nil
}

func (t *term) underWayLocked(tenant string) bool {
	return slices.ContainsFunc(t.deletions[tenant], func(d deletion) bool { return d.State != stateDone })
}

// Delete deletes a tenant's samples in all regions that share it. The result is pending while one lacks the
// deletion. This node has to lead the first shard.
func (s *Service) Delete(ctx context.Context, tenant string, wanted tsdb.Deletion) (api.Deleted, error) {
	peers := s.sharers(ctx, tenant)
	if len(peers) == 0 {
		return s.deleteAlone(ctx, tenant, wanted)
	}
	t, err := s.leading(ctx)
	if err != nil {
		return api.Deleted{}, api.Unavailable(err)
	}
	d, err := t.newDeletion(tenant, wanted, peers)
	if err != nil {
		return api.Deleted{}, err
	}
	if d.Min > d.Max {
		return api.Deleted{Warning: "a deletion in several regions ends at the present, and this one starts later"}, nil
	}
	gone, err := t.begin(&d)
	if err != nil {
		return gone, err
	}
	if lacking := t.awaitPeers(ctx, tenant, peers); len(lacking) > 0 {
		t.outlastGrace(ctx, &d)
		gone.Pending = true
		gone.Warning = strings.TrimPrefix(gone.Warning+"; these regions delete their samples later: "+strings.Join(lacking, ", "), "; ")
	}
	return gone, nil
}

// newDeletion cuts the end to the present: a region that hears of an open end next week would delete that week.
func (t *term) newDeletion(tenant string, wanted tsdb.Deletion, peers []string) (d deletion, err error) {
	now := t.o.Now()
	d = deletion{
		ID: t.o.Random(), Tenant: tenant, Regions: append(slices.Clone(peers), t.o.Link.Name()), Asked: now.UTC(),
		Min: wanted.Min, Max: min(wanted.Max, now.UnixMilli()),
	}
	for _, selector := range wanted.Selectors {
		d.Selectors = append(d.Selectors, tsdb.SelectorText(selector))
	}
	if _, err := d.parse(); err != nil {
		return d, err
	}
	d.Former, err = t.formerHolders(tenant, peers)
	return d, err
}

func (t *term) checkRoom(tenant string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.deletions[tenant]) >= deletionsMax {
		return fmt.Errorf("the tenant has had %d deletions, which is all that regions keep", deletionsMax)
	}
	return nil
}

// sharers returns the peers that share a tenant, and those of which that is still open after a moment.
func (s *Service) sharers(ctx context.Context, tenant string) []string {
	ctx, cancel := context.WithTimeout(ctx, 2*pause)
	defer cancel()
	for {
		open := false
		peers := slices.DeleteFunc(s.o.Link.Peers(), func(peer string) bool {
			err := s.o.Sharing.Shares(peer, tenant)
			apart := errors.Is(err, forward.ErrNotShared)
			open = open || err != nil && !apart
			return apart
		})
		if !open || !sleep.For(ctx, pause/10) {
			return peers
		}
	}
}

// begin stores a deletion that was asked for here, and carries it out.
func (t *term) begin(d *deletion) (api.Deleted, error) {
	defer hold(t.deleting)()
	t.mu.Lock()
	t.intake.asking = d.Tenant
	d.Until = t.o.Now().Add(grace).UnixMilli()
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.intake.asking = ""
	}()
	if err := t.checkRoom(d.Tenant); err != nil {
		return api.Deleted{}, err
	}
	if err := t.keep(*d); err != nil {
		return api.Deleted{}, api.Unavailable(fmt.Errorf("the deletion is not confirmed: %w", err))
	}
	gone, err := t.erase(d, true)
	if err != nil {
		err = fmt.Errorf("the deletion is stored, and is repeated until it succeeds: %w", err)
	}
	return gone, err
}

// awaitPeers returns the peers that lack a deletion of a tenant, after a short wait for those that answer.
func (t *term) awaitPeers(ctx context.Context, tenant string, peers []string) []string {
	ctx, cancel := context.WithTimeout(ctx, spreadWait)
	defer cancel()
	for {
		changed := t.o.Link.Changed()
		peers = slices.DeleteFunc(peers, func(peer string) bool {
			theirs := t.heard(peer)[tenant]
			t.mu.Lock()
			defer t.mu.Unlock()
			return theirs == digest{Sum: t.digestLocked(peer, tenant).Sum}
		})
		if !slices.ContainsFunc(peers, t.o.Link.Reaches) || ctx.Err() != nil {
			return peers
		}
		sleep.On(ctx, changed)
	}
}

// keep stores a deletion, unless it is known.
func (t *term) keep(d deletion) error { return t.amend(&d, func(*deletion) {}) }

// amend stores a deletion as edit leaves it, and makes d that. Edit gets the stored one, or else d.
func (t *term) amend(d *deletion, edit func(*deletion)) error {
	defer hold(t.writing)()
	t.mu.Lock()
	i := slices.IndexFunc(t.deletions[d.Tenant], func(known deletion) bool { return known.ID == d.ID })
	if i >= 0 {
		*d = t.deletions[d.Tenant][i]
	}
	t.mu.Unlock()
	edit(d)
	if err := writeRow(t.o.Rows, rowKey(kindDeletion, strconv.FormatUint(d.ID, 16)), d); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if i >= 0 {
		t.deletions[d.Tenant][i] = *d
	} else {
		t.deletions[d.Tenant] = append(t.deletions[d.Tenant], *d)
	}
	t.announceLocked()
	return nil
}

// erase hands a deletion to the shards. First says that no earlier try has erased anything. The caller holds deleting.
func (t *term) erase(d *deletion, first bool) (gone api.Deleted, err error) {
	wanted, err := d.parse()
	if err != nil {
		return gone, err
	}
	if err := t.awaitBatches(d.Tenant); err != nil {
		return gone, err
	}
	if gone, err = t.o.Samples.Delete(t.ctx, d.Tenant, wanted); err != nil {
		return gone, err
	}
	return gone, t.amend(d, func(now *deletion) {
		now.State = stateLogged
		idle := first && gone.Series+gone.Samples+gone.Exemplars+gone.Windows == 0
		if !gone.Pending && (idle || now.Here.Spares == 0) {
			now.State = stateDone
			now.Here = sparing{}
		}
	})
}

// awaitBatches waits for the batches that were admitted before a deletion was stored.
func (t *term) awaitBatches(tenant string) error {
	for t.ctx.Err() == nil {
		t.mu.Lock()
		n := t.intake.admitted[tenant]
		changed := t.changed
		t.mu.Unlock()
		if n == 0 {
			break
		}
		sleep.On(t.ctx, changed)
	}
	return t.ctx.Err()
}

// deletionsWhere returns copies, those of each tenant together.
func (t *term) deletionsWhere(counts func(*deletion) bool) (all []deletion) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, list := range t.deletions {
		for i := range list {
			if counts(&list[i]) {
				all = append(all, list[i])
			}
		}
	}
	return all
}

func (t *term) underWay() []deletion {
	return t.deletionsWhere(func(d *deletion) bool { return d.State != stateDone })
}

// carryOut takes all deletions as far as the shards allow, and reports whether one waits for a shard.
func (t *term) carryOut() (waits bool, failure error) {
	defer hold(t.deleting)()
	fresh, err := t.prepare()
	if err != nil {
		return false, err
	}
	erased := map[flow][]deletion{}
	for _, d := range t.underWay() {
		if d.State == stateStored && d.Here.Spares != 0 {
			if _, err := t.erase(&d, fresh[d.ID]); err != nil {
				failure = err
				continue
			}
		}
		if f := (flow{d.Here.Queue, d.Tenant}); d.State == stateLogged {
			erased[f] = append(erased[f], d)
		}
	}
	for f, list := range erased {
		deleting, err := t.o.Samples.Deleting(t.ctx, f.tenant)
		if !deleting && err == nil {
			err = t.conclude(list)
		}
		waits = waits || deleting
		failure = cmp.Or(failure, err)
	}
	return waits, failure
}

// finishDeletions carries out those of other regions, and those that a failure or a former leader has left.
func (t *term) finishDeletions() {
	for t.ctx.Err() == nil {
		changed := t.changes()
		waits, failure := t.carryOut()
		t.report("a deletion", failure)
		switch {
		case failure != nil:
			sleep.For(t.ctx, retryPause)
		case waits:
			sleep.For(t.ctx, pause)
		default:
			sleep.On(t.ctx, changed)
		}
	}
}

// pullRequest asks for a tenant's deletions that name both regions, but for the known ones.
type pullRequest struct {
	Tenant string   `json:"tenant"`
	Known  []uint64 `json:"known"`
}

// pull fetches the deletions that a peer has and this region lacks, after a restore also its own.
func (t *term) pull(peer string) (rest time.Duration, err error) {
	own := t.digests(peer)
	for tenant, theirs := range t.heard(peer) {
		if theirs.Sum == own[tenant].Sum || t.o.Sharing.Shares(peer, tenant) != nil {
			continue
		}
		// A deletion flushes, and the first contact takes all that is flushed for history.
		if _, err := t.meet(t.ctx, peer, t.o.Sharing.Tenants(peer), 0); err != nil {
			return 0, err
		}
		q := pullRequest{Tenant: tenant}
		t.mu.Lock()
		for _, d := range t.deletions[tenant] {
			q.Known = append(q.Known, d.ID)
		}
		t.mu.Unlock()
		lacking, err := callPeer[[]deletion](t.ctx, t.o.Link, peer, routeDeletions, q)
		if err != nil {
			return 0, err
		}
		for _, d := range lacking {
			if _, err := d.parse(); err != nil || d.Tenant != tenant || !slices.Contains(d.Regions, t.o.Link.Name()) {
				return 0, fmt.Errorf("deletion %x cannot be read, or is not for this region and tenant", d.ID)
			}
			d.State = stateStored
			d.Here = sparing{Queue: peer}
			doubts := hull(d.Doubts...)
			d.Doubts = nil
			if err := errors.Join(t.doubt(&d, doubts), t.keep(d)); err != nil {
				return 0, err
			}
		}
	}
	return 0, nil
}

func (t *term) serveDeletions(_ context.Context, peer string, q pullRequest) (lacking []deletion, err error) {
	if err := t.o.Sharing.Shares(peer, q.Tenant); err != nil {
		return nil, err
	}
	slices.Sort(q.Known)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range t.deletions[q.Tenant] {
		if _, known := slices.BinarySearch(q.Known, d.ID); !known && slices.Contains(d.Regions, peer) && len(lacking) < pullMax {
			lacking = append(lacking, d)
		}
	}
	return lacking, nil
}
