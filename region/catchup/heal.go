package catchup

import (
	"cmp"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
)

// describe completes the offer of a tenant's times with what its reader cannot get from here.
func (t *term) describe(reply *spansReply, peer, tenant string) error {
	all, err := t.standings()
	reply.Facts = t.pedigreeOf(tenant)
	reply.Fading = t.fading(tenant)
	reply.Thirds = map[string]int64{}
	for _, s := range all {
		if _, met := s.reader.History[tenant]; met && s.peer != peer {
			reply.Shared = true
			if have := earlier(s.mark.have(tenant), s.mark.Owed[tenant]); slices.Contains(s.reader.Expected, tenant) {
				reply.Thirds[s.peer] = cmp.Or(have, s.reader.Relayed)
			}
			if t.vouches(&s, tenant) {
				reply.Vouched = append(reply.Vouched, s.peer)
			}
		}
	}
	for _, g := range t.o.Gaps.Board().List().All() {
		lost := !g.Pending() && !g.Accepted && !g.Cause.FoundByReads() && !g.OfOwnImport() // The reader mirrors that gap.
		if g.Of(tenant) && !g.Quiet && (lost || g.Cause == gap.Recording) {
			if g.Max == gap.Open {
				g.Max = t.o.Now().UnixMilli()
			}
			reply.Lost = append(reply.Lost, g)
		}
	}
	return err
}

// fading returns the times of which the retention keeps only some series. It keeps none before, and all after.
func (t *term) fading(tenant string) span {
	some, all := t.o.Kept(tenant)
	return span{max(some, gap.Earliest), max(all, gap.Earliest)}
}

// expectThirds notes how far a peer has the samples of the regions that this store has never heard. So their cuts are listed.
func (t *term) expectThirds(tenant string, offer *spansReply) error {
	defer hold(t.writing)()
	all, err := t.standings()
	if err != nil {
		return err
	}
	for _, s := range all {
		have := offer.Thirds[s.peer]
		if have == 0 || s.mark.Have != 0 || t.parted(s.peer, tenant) {
			continue
		}
		r := s.reader
		if r.Told.IsZero() {
			_, _, ended := t.shards()
			r = reader{History: map[string]span{}, Ended: ended, Told: time.UnixMilli(have), Traced: true}
		}
		r.Relayed = earlier(have, r.Relayed)
		if slices.Contains(offer.Vouched, s.peer) {
			r.Vouched = sortedSet(r.Vouched, []string{tenant})
		}
		r.Expected = sortedSet(r.Expected, []string{tenant})
		if err := writeRow(t.o.Rows, rowKey(kindReader, s.peer), r); err != nil {
			return err
		}
	}
	return t.publishNow(len(offer.Thirds) > 0)
}

// narrowLosses shortens the gap of a restore, or of a shard that was given up, once a peer has brought the samples back.
// The time of the lost queue stays, and so does the whole gap for each tenant without a refill.
func (t *term) narrowLosses() error {
	for _, g := range t.o.Gaps.Board().List().All() {
		restored := g.Cause == gap.Restore && g.Source == ""
		lostStore := restored || g.Cause == gap.GivenUp
		if g.Tenant != "" || g.Marks.Narrowed || !lostStore {
			continue
		}
		healed, contact := t.healed(&g)
		if len(healed) == 0 || contact-lateMax <= g.Min {
			continue
		}
		tail := g
		tail.Min = contact - lateMax
		tail.WrittenAfter = 0 // The refill has brought the older samples.
		tail.Marks.Narrowed = true
		tail.Text = textNarrowed
		rest := []gap.Gap{tail}
		for _, tenant := range sortedSet(t.o.Sharing.Named()) {
			if !healed[tenant] {
				g.Tenant = tenant
				rest = append(rest, g)
			}
		}
		if err := t.o.Gaps.Narrow(t.ctx, g.ID, rest); err != nil {
			return err
		}
	}
	return nil
}

// textNarrowed is the text of a gap that a refill has narrowed.
const textNarrowed = "a store was restored or given up, and the other regions may not have had its last writes"

// healed returns the tenants whose refill after a loss has ended, and the last contact before the loss.
// It leaves out the peers that still have work.
func (t *term) healed(g *gap.Gap) (tenants map[string]bool, contact int64) {
	tenants = map[string]bool{}
	for _, peer := range t.o.Link.Peers() {
		m, _ := readRow[mark](t.o.Rows, rowKey(kindMark, peer)) // It rises once all jobs are stored.
		if m == nil || m.Have < g.Max || slices.ContainsFunc(t.openJobs(peer), func(j job) bool { return j.refills() }) {
			continue
		}
		t.mu.Lock()
		for _, j := range t.jobs {
			follows := j.Plan.Loss.Contact != 0 && j.Plan.Loss.Contact <= g.Max && g.Max <= j.Plan.Loss.Found
			if j.Peer == peer && follows && !j.Cancelled && !j.Plan.Loss.Unsure && (g.Cause == gap.Restore || j.Owed == beginning) {
				tenants[j.Tenant] = true
				contact = earlier(j.Plan.Loss.Contact, contact)
			}
		}
		t.mu.Unlock()
	}
	return tenants, contact
}
