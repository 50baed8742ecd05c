package catchup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

// A deletion that arrives late spares what was written after it was asked for.
//
//  1. The region stores from which log time on samples stay, and lists the range as a pending gap.
//  2. It erases the whole range. Its queues keep the records from that time on.
//  3. Each shard appends those records' samples again (requeue.go). They are all in the queue for the region that
//     asked, which admits nothing until the deletion is done here.
//  4. The region fetches the range from the third regions whose samples it has taken since.
//  5. What steps 3 and 4 cannot vouch for is a lost gap, here and at the peers.
const (
	// grace is how far the clocks of regions may differ unnoticed. A deletion takes what is written within one grace
	// after it, and a pending response waits for two. So no write before the request stays, and none after the response goes.
	grace = time.Second
	// followersHear is how long all nodes of a cluster take to learn of a pending gap.
	followersHear = 4 * time.Second
	// requeueMax bounds step 3.
	requeueMax = time.Hour
	// byCopy stands for all peers in intake.taken, since a copy has the samples of any region.
	byCopy = ""
)

// sparing is what one region knows of a deletion. Times are those of its own log.
type sparing struct {
	// Samples stay from Spares on. From Unsure to there, the clocks leave their order open.
	Spares int64 `json:"spares"`
	Unsure int64 `json:"unsure"`
	// Queue names the peer in whose queue they wait. Passed says that some may have gone another way.
	Queue  string `json:"queue"`
	Passed bool   `json:"passed,omitempty"`
	// Late says that the request may have had its response.
	Late bool `json:"late,omitempty"`
	// Sources are the peers that step 4 has yet to ask.
	Sources []string `json:"sources,omitempty"`
}

// prepare is step 1. It returns the deletions that it has met for the first time. The caller holds deleting.
func (t *term) prepare() (fresh map[uint64]bool, err error) {
	fresh = map[uint64]bool{}
	late := false
	for _, d := range t.underWay() {
		if d.State != stateStored {
			continue
		}
		here := d.Here
		if here.Spares == 0 {
			here = t.sparingOf(&d)
			fresh[d.ID] = here.Queue == d.asker() || d.Here.Queue != "" // An own one that was not pulled has been tried.
		}
		here.Late = t.o.Now().Add(-grace).UnixMilli() >= here.Unsure
		late = late || here.Late && !d.Here.Late
		if err := t.amend(&d, func(now *deletion) { now.Here = here }); err != nil {
			return nil, err
		}
	}
	if !late {
		return fresh, nil
	}
	if err := t.publishNow(false); err != nil {
		return nil, err
	}
	if t.o.Cluster != nil {
		sleep.For(t.ctx, followersHear)
	}
	return fresh, t.ctx.Err()
}

func (t *term) sparingOf(d *deletion) sparing {
	asker := d.asker()
	own := t.o.Link.Name()
	ahead, known := t.o.Link.Ahead(asker)
	if !known {
		_, ahead = t.o.Sharing.Contact(asker)
	}
	if ahead.Abs() < grace {
		ahead = 0
	}
	until := cmp.Or(d.Until, d.Asked.UnixMilli()+1)
	s := sparing{Spares: until - min(ahead, 0).Milliseconds(), Unsure: until - max(ahead, 0).Milliseconds(), Queue: asker}
	if !slices.Contains(t.o.Link.Peers(), asker) {
		s.Queue = cmp.Or(d.Here.Queue, d.Regions[0])
	}
	s.Passed = s.Queue != asker && asker != own || t.o.Flows.Resumed(s.Queue, d.Tenant) > s.Unsure
	t.mu.Lock()
	defer t.mu.Unlock()
	unknown := max(t.began.UnixMilli(), t.intake.taken[flow{byCopy, d.Tenant}]) >= s.Unsure
	for _, peer := range d.Regions {
		took := t.intake.taken[flow{peer, d.Tenant}] >= s.Unsure
		if peer != asker && peer != own && (took || unknown) {
			s.Sources = append(s.Sources, peer)
		}
		s.Passed = s.Passed || took && asker == own // A restore had made this region forget its deletion.
	}
	return s
}

// conclude is step 3 for the erased deletions of one tenant and queue, which are then done. The caller holds deleting.
func (t *term) conclude(erased []deletion) error {
	q := Question{Op: opRequeue, Peer: erased[0].Here.Queue, Tenants: []string{erased[0].Tenant}}
	q.Deletions = slices.DeleteFunc(slices.Clone(erased), func(d deletion) bool {
		return d.Here.Spares == 0 || t.o.Now().UnixMilli() < d.Here.Unsure
	})
	var replies []Reply
	if len(q.Deletions) > 0 {
		var err error
		if replies, err = t.askAll(t.ctx, q); err != nil {
			return err
		}
		_ = t.confirm(q.Peer) // Without an echo a restore leaves a doubt.
	}
	told, _ := t.echoOf(q.Peer)
	for i, d := range q.Deletions {
		doubt := never
		for _, r := range replies {
			// A region that has heard from the peer since had sent it those samples before its restore.
			restored := r.Breaks.Restored > d.Here.Unsure && told.Echo <= d.Here.Unsure
			if d.Here.Passed || restored || r.Breaks.Dropped > d.Here.Unsure || len(r.Spans) != len(q.Deletions) {
				doubt = d.times()
			} else {
				doubt = hull(doubt, r.Spans[i])
			}
		}
		if err := t.doubt(&d, doubt); err != nil {
			return err
		}
	}
	for _, d := range erased {
		if err := t.amend(&d, func(now *deletion) { now.State = stateDone }); err != nil {
			return err
		}
	}
	return nil
}

// refetch is step 4 for one peer.
func (t *term) refetch(peer string) (rest time.Duration, err error) {
	for _, d := range t.awaiting(peer) {
		got, err := t.fetch(job{jobKey: jobKey{Peer: peer, Tenant: d.Tenant}}, d.times(), d.Selectors)
		if err == nil && got.found.postponed.metrics != nil {
			err = errOpenRounds
		}
		if err == nil {
			err = t.release(&d, peer, got.lost || got.withheld.metrics != nil)
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, nil
}

func (t *term) awaiting(peer string) []deletion {
	return t.deletionsWhere(func(d *deletion) bool { return d.State == stateDone && slices.Contains(d.Here.Sources, peer) })
}

// settleSources gives up the sources that no longer share a tenant.
func (t *term) settleSources() (err error) {
	for _, d := range t.deletionsWhere(func(d *deletion) bool { return d.State == stateDone && len(d.Here.Sources) > 0 }) {
		for _, peer := range d.Here.Sources {
			if t.parted(peer, d.Tenant) {
				err = errors.Join(err, t.release(&d, peer, true))
			}
		}
	}
	return err
}

// release takes a peer out of a deletion's sources.
func (t *term) release(d *deletion, peer string, lost bool) error {
	if lost {
		if err := t.doubt(d, d.times()); err != nil {
			return err
		}
	}
	return t.amend(d, func(now *deletion) {
		now.Here.Sources = slices.DeleteFunc(slices.Clone(now.Here.Sources), func(name string) bool { return name == peer })
	})
}

// doubt is step 5. It stores some times as lost once, so a gap that the operator forgets stays away.
func (t *term) doubt(d *deletion, times span) error {
	if len(minus([]span{times}, d.Doubts)) == 0 {
		return nil
	}
	g := d.gap(times)
	g.Source += " " + strconv.FormatUint(d.ID, 16)
	g.Opened = d.Asked
	g.Text = fmt.Sprintf("a deletion from region %s arrived late, and may have erased samples that were written after it", d.asker())
	g.Advice = fmt.Sprintf("Repeat the imports of these series that you made after %s. %s", timeText(d.Asked.UnixMilli()), adviceForget)
	if err := t.lose(g); err != nil {
		return err
	}
	return t.amend(d, func(now *deletion) { now.Doubts = []span{hull(hull(now.Doubts...), times)} })
}

// doubtsFor returns the lost times of the deletions that name a peer.
func (t *term) doubtsFor(peer string) map[uint64]span {
	all := map[uint64]span{}
	for _, d := range t.deletionsWhere(func(d *deletion) bool { return len(d.Doubts) > 0 && slices.Contains(d.Regions, peer) }) {
		all[d.ID] = hull(d.Doubts...)
	}
	return all
}

// shareDoubts takes over those of a peer, whose erased samples would have come here too.
func (t *term) shareDoubts(theirs map[uint64]span) (err error) {
	for _, d := range t.deletionsWhere(func(d *deletion) bool { _, told := theirs[d.ID]; return told }) {
		err = errors.Join(err, t.doubt(&d, theirs[d.ID]))
	}
	return err
}

// erasures returns one pending gap for each tenant whose spared samples are not all back.
func (t *term) erasures() (all []gap.Gap) {
	for _, d := range t.deletionsWhere(func(d *deletion) bool { return d.Here.Late && (d.State != stateDone || len(d.Here.Sources) > 0) }) {
		g := d.gap(d.times())
		g.State = gap.Filling
		g.Text = "a deletion has arrived late, and the samples that were written after it are being put back"
		g.Advice = "Check with varve region status that all regions are up. If one is gone for good, remove it from region.peers and reload."
		if len(all) == 0 || all[len(all)-1].Tenant != g.Tenant {
			all = append(all, g)
		}
		last := &all[len(all)-1]
		last.Widen(&g)
		if slices.ContainsFunc(d.Here.Sources, func(peer string) bool { return !t.o.Link.Reaches(peer) }) {
			last.State = gap.Away
		}
	}
	return all
}

// gap covers some times of the deleted series.
func (d *deletion) gap(times span) gap.Gap {
	g := gap.Gap{Tenant: d.Tenant, Cause: gap.Refill, Source: sourceDeletion, Min: max(times.Min, gap.Earliest), Max: times.Max}
	wanted, _ := d.parse() // It was parsed before it was stored.
	for i, selector := range wanted.Selectors {
		other := g
		other.Matchers = selector
		if i == 0 {
			g = other
		}
		g.Widen(&other)
	}
	return g
}

// outlastGrace holds back a pending response.
func (t *term) outlastGrace(ctx context.Context, d *deletion) {
	sleep.For(ctx, min(time.UnixMilli(d.Until).Add(grace).Sub(t.o.Now()), 2*grace))
}
