package catchup

import (
	"cmp"
	"fmt"
	"time"

	"github.com/varve-db/varve/gap"
)

// A queue is lost with its store or shard, or when its region is removed. Nobody knows which sample times it had, since
// an import may bring any. So its gap covers all earlier times, and its text says which writes it means.
// Third regions may have got those writes, and a salvage job copies them from each.

// lostQueue returns the gap of the writes between two log times.
func lostQueue(tenant, source string, written span, region, event string) gap.Gap {
	since := gap.TimeText(written.Min)
	if written.Min <= beginning {
		since = "its start"
	}
	return gap.Gap{
		Tenant: tenant, Cause: gap.Cut, Source: source, Opened: time.UnixMilli(written.Max), Min: gap.Earliest, Max: written.Max,
		Text: fmt.Sprintf("%s %s, and may not have sent all that was written to it after %s", region, event, since),
		Advice: fmt.Sprintf("Varve copies what any other region has got. Repeat the imports that you made in %s after %s, "+
			"and import what the senders still have of that time. %s", region, since, adviceForget),
	}
}

// removal returns the gap of a peer that has ceased to share a tenant.
func (t *term) removal(peer, tenant string, have int64) gap.Gap {
	_, ahead := t.o.Sharing.Contact(peer)
	g := lostQueue(tenant, peer, span{have, t.o.Now().Add(max(ahead, 0)).UnixMilli()}, "region "+peer, "was removed")
	if have == beginning {
		g.Text = fmt.Sprintf("region %s was removed before it had given this region its history", peer)
		g.Advice = adviceBackup + " " + adviceForget
	}
	g.Ordered = true
	return g
}

// part stores what this region may lack of a peer that has ceased to share a tenant by some time.
// It lacks nothing of a peer that vouches for a drained queue.
func (t *term) part(s *standing, tenant string, by time.Time) error {
	have := cmp.Or(max(s.mark.have(tenant), t.arrive(flow{s.peer, tenant}, 0, 0).have), s.reader.Relayed)
	if have == 0 && t.o.Link.Reaches(s.peer) {
		return nil
	}
	have = max(have, beginning)
	g := t.removal(s.peer, tenant, earlier(have, s.mark.Owed[tenant]))
	_, ahead := t.o.Sharing.Contact(s.peer)
	last := span{have, by.Add(ahead + pause).UnixMilli()}
	if lag := t.o.Now().Add(ahead).UnixMilli() - have; lag < cutFrom && t.o.Link.Reaches(s.peer) && t.drained(s.peer, tenant, last) {
		return nil
	}
	return cmp.Or(t.salvage(s.peer, tenant, earlier(have, s.mark.Owed[tenant])), t.lose(g))
}

// salvage copies from all third regions what they have stored since a log time of a peer.
func (t *term) salvage(peer, tenant string, have int64) error {
	_, ahead := t.o.Sharing.Contact(peer)
	for _, third := range t.o.Link.Peers() {
		if third == peer || t.parted(third, tenant) {
			continue
		}
		_, theirs := t.o.Sharing.Contact(third)
		after := max(have+min(theirs-ahead, 0).Milliseconds(), beginning)
		if err := t.owe(third, tenant, causeSalvage, after, storeLoss{}); err != nil {
			return err
		}
	}
	return nil
}

// loseOwnQueue follows the loss of this region's store, or of one of its shards.
func (t *term) loseOwnQueue(peer string, told echo, loss storeLoss) error {
	var lost []gap.Gap
	end := loss.Found
	if born := t.born().At; born > loss.Contact {
		end = min(end, born+cutFrom) // Rules have noted no gap while the cut was presumed.
	}
	for _, tenant := range sortedSet(told.Tenants, t.expected(&standing{peer: peer})) {
		g := lostQueue(tenant, sourceStore, span{earlier(loss.Contact, told.Have), end}, "this region", "has lost a store")
		g.Advice = "If you have only turned a single node into a cluster, you need no import. " +
			"A refill does not bring back the series varve_tenant_* of tenants that no peer shares. " + g.Advice
		lost = append(lost, g)
	}
	return t.lose(lost...)
}

// losePeerQueue looks whether a peer has lost a queue. First is the first shard's mark, which rises afterwards.
func (t *term) losePeerQueue(peer string, first *mark, told echo) error {
	if first == nil {
		return nil
	}
	var lost []gap.Gap
	for _, tenant := range t.expected(&standing{peer: peer, mark: *first}) {
		have := earlier(first.Have, first.Owed[tenant]) // The source of an open job is gone too.
		switch p, ok := t.o.Delivered(peer, tenant); {
		case ok && p.Began > first.Have:
			lost = append(lost, lostQueue(tenant, peer+sourceQueue, span{have, p.Began}, "region "+peer, "has lost or dropped its queue"))
		case first.GivenUp != nil && told.GivenUp != nil && *told.GivenUp > *first.GivenUp:
			written := span{have, t.o.Now().UnixMilli()}
			lost = append(lost, lostQueue(tenant, peer+sourceShard, written, "region "+peer, "has given up a shard"))
		default:
			continue
		}
		if err := t.salvage(peer, tenant, have); err != nil {
			return err
		}
	}
	return t.lose(lost...)
}

// joinLosses makes one of the lost gaps that overlap and say the same, as each peer tells of an event. The first stays.
func (t *term) joinLosses() error {
	for _, m := range gap.MergeOverlapping(t.o.Gaps.Board().List().All(), gap.Cut, gap.Refill) {
		if err := t.o.Gaps.Narrow(t.ctx, m.Gone, []gap.Gap{m.Into}); err != nil {
			return err
		}
	}
	return nil
}
