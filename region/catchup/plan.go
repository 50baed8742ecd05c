package catchup

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/region"
)

// planner decides which times a job copies. It is pure.
type planner struct {
	self  string
	peers []string
	job   *job
	offer spansReply
	facts pedigree
	// kept is that of this region's holder. Had are the times that this store had when it met the peer.
	kept, had []span
	held      bool  // see merger
	queued    int64 // when the peer's queue began, or 0
}

// plan asks the peer for the times of a job's samples.
func (t *term) plan(j job) error {
	reply, err := callPeer[spansReply](t.ctx, t.o.Link, j.Peer, routeSpans, spansRequest{Tenant: j.Tenant, After: j.After})
	if err != nil {
		return err
	}
	if _, others, ended := t.shards(); len(others)+ended > 0 && j.Plan.Loss.Contact != 0 && j.Cause != causeReplaced {
		reply.Facts = append(reply.Facts, t.untimedUntil(j.Plan.Loss.Found)) // Other shards may have a lost shard's results.
	}
	if err := t.learn(j.Tenant, reply.Facts...); err != nil {
		return err
	}
	if err := t.expectThirds(j.Tenant, &reply); err != nil {
		return err
	}
	recorded, err := t.recorded(t.ctx, j.Tenant)
	if err != nil {
		return err
	}
	r, err := t.meet(t.ctx, j.Peer, t.o.Sharing.Tenants(j.Peer), 0)
	if err != nil {
		return err
	}
	had, met := r.History[j.Tenant]
	if !met {
		had = never
	}
	return t.change(j.jobKey, func(now *job) error {
		if now.Version != j.Version {
			return errChanged
		}
		p := planner{self: t.o.Link.Name(), peers: t.o.Link.Peers(), job: now, offer: reply, facts: t.pedigreeOf(j.Tenant)}
		progress, _ := t.o.Delivered(j.Peer, j.Tenant)
		p.queued = progress.Began
		p.kept = t.holder(j.Tenant).kept
		p.held = t.holdsCopy(now)
		if now.Owed != beginning || len(within(p.kept, had)) > 0 { // Else another refill has brought them.
			p.had = []span{had}
		}
		return t.adopt(&p, recorded)
	})
}

// adopt gives a job its times. The pedigree and the list of gaps learn of them first.
func (t *term) adopt(p *planner, recorded []string) error {
	j := p.job
	var spans, history []span
	var lost []gap.Gap
	if j.Asked == nil {
		spans, lost = p.refill()
		history = overlap(spans, p.facts.own(j.Peer))
		lost = append(lost, p.beyondThePeer(recorded, t.fading(j.Tenant))...)
	} else {
		spans, history = p.history()
	}
	j.After = 0
	j.Plan.Noted = true
	if contested := p.contested(spans); len(contested) > 0 {
		j.Spans = contested
		j.Plan.Checking = p.wayApart()
		return nil
	}
	begun := history
	if j.Asked == nil {
		relayed := minus(overlap(spans, p.facts.adopted(j.Peer, "")), p.kept)
		begun = minus(slices.Concat(history, relayed), p.labelledHere())
	} else if j.Asked.Name == "" { // Their samples are twins.
		copied := p.facts.times(factCopied, func(f fact) bool { return f.By == p.self && f.From == j.Peer })
		begun = minus(history, overlap(copied, p.labelledHere()))
	}
	if err := t.learn(j.Tenant, j.copying(p.self, begun)); err != nil {
		return err
	}
	j.Spans = union(slices.Concat(j.Spans, spans))
	j.Plan.Brings = union(slices.Concat(j.Plan.Brings, history))
	j.Plan.Doubted = p.doubted()
	return t.lose(append(lost, p.inherited(spans)...)...)
}

// copying returns the fact that a region's job copies some times.
func (j *job) copying(self string, times []span) fact {
	f := fact{Kind: factCopies, By: self, From: j.Peer, Spans: times}
	if j.Asked != nil {
		f.Name = j.Asked.Name
		f.Value = j.Asked.Value
		f.At = j.Began.UnixMilli()
	}
	return f
}

// history returns the times of a copy on request, and those that the pedigree notes. It ends a job that it refuses.
func (p *planner) history() (spans, noted []span) {
	a := p.job.Asked
	old := hull(hull(p.facts.own(p.job.Peer)...), p.offer.History)
	bounds := a.bounds(old)
	if !p.offer.Shared { // At its first contact, release 0.3.0 has noted only the flushed samples.
		bounds = a.bounds(hull(old, span{a.Start, p.queued}))
	}
	spans = within(union(p.offer.Spans), bounds)
	noted = within([]span{old}, bounds)
	if a.Name == "" {
		relayed := append(p.facts.adopted(p.job.Peer, p.self), p.facts.before(p.job.Peer, p.self))
		return spans, append(noted, within(relayed, bounds)...)
	}
	if why := p.objection(spans); why != "" {
		p.job.refuse(why)
		return nil, nil
	}
	return spans, slices.Concat(noted, spans)
}

// objection says why a label must not go on some times, or returns "".
func (p *planner) objection(spans []span) string {
	a := p.job.Asked
	peer := p.job.Peer
	command := copyCommand(peer, p.job.Tenant)
	if len(p.facts.labelled(always)) >= labelsMax {
		return fmt.Sprintf("the tenant has had %d copies with different labels, which is all that regions keep: leave out --label", labelsMax)
	}
	for _, f := range p.facts.labelled(hull(spans...)) {
		if f.From == peer && f.By != p.self && (f.Name != a.Name || f.Value != a.Value) {
			return fmt.Sprintf("%s has this history with another label: run %s --start=%s --label=%s",
				f.By, command, timeText(a.Start), terminal.ShellWord(f.Name+"="+f.Value))
		}
	}
	own := minus(p.facts.own(peer), p.facts.adopted(peer, p.self))
	shared := minus(spans, own)
	if !p.offer.Shared || len(shared) == 0 {
		return ""
	}
	why := fmt.Sprintf("%s shares its samples of %s with another region, so a label would double them: run ", peer, hull(shared...))
	if alone := within(own, hull(spans...)); len(alone) > 0 && alone[0].Min < alone[0].Max {
		why += fmt.Sprintf("%s --start=%s --end=%s --label=%s for the times that were its own, and then ",
			command, timeText(alone[0].Min), timeText(alone[0].Max), terminal.ShellWord(a.Name+"="+a.Value))
	}
	return why + fmt.Sprintf("%s --start=%s without --label", command, timeText(a.Start))
}

// labelledHere returns the peer's own times that this region has copied with a label.
func (p *planner) labelledHere() []span {
	asked := p.facts.times(factCopies, func(f fact) bool { return f.By == p.self && f.From == p.job.Peer && f.Name != "" })
	return overlap(asked, p.facts.own(p.job.Peer))
}

// refill returns all times that the peer has written, but for those in which it would mix two histories unasked.
func (p *planner) refill() (spans []span, lost []gap.Gap) {
	j := p.job
	apart, elsewhere := p.apart()
	spans = union(p.offer.Spans)
	j.LeftOut = nil
	if left := minus(overlap(spans, apart), elsewhere); len(left) > 0 && !j.Plan.Salvage {
		j.LeftOut = new(hull(left...))
		lost = append(lost, j.loss("history", *j.LeftOut, "left out the times that it had before the first contact", j.adviceCopy()))
	}
	return minus(spans, apart), lost
}

// apart returns the times that a refill leaves out, and those that the refill from another peer brings.
func (p *planner) apart() (apart, elsewhere []span) {
	j := p.job
	own := p.facts.own(j.Peer)
	counts := func(name string) bool { return name != j.Peer && name != p.self }
	apart = overlap(own, slices.Concat(p.kept, p.had,
		p.facts.times(factMet, func(f fact) bool { return f.From == j.Peer && counts(f.By) }),
		p.facts.times(factOwn, func(f fact) bool { return counts(f.By) })))
	apart = slices.Concat(apart, overlap([]span{p.offer.History}, p.kept), p.unjoined())
	apart = minus(apart, p.facts.times(factCopies, func(f fact) bool { return f.By == p.self && f.From == j.Peer }))
	var mixed []span
	if !p.held { // The label would go on the history of others too.
		mixed = overlap(p.labelledHere(), p.facts.adopted(j.Peer, ""))
	}
	if j.Plan.Loss.Contact != 0 {
		third := func(name string) bool { return name != j.Peer && slices.Contains(p.peers, name) }
		elsewhere = slices.Concat(
			overlap(apart, p.facts.times(factCopies, func(f fact) bool { return f.By == p.self && third(f.From) && f.Name == "" })),
			overlap(mixed, p.facts.times(factCopied, func(f fact) bool { return third(f.By) && f.From == j.Peer })))
	}
	return union(slices.Concat(apart, mixed)), elsewhere
}

// unjoined returns this store's own times in which another region has a history that this one has not copied.
// The peer may have got that history since the first contact.
func (p *planner) unjoined() (all []span) {
	for _, f := range p.facts {
		if f.Kind == factMet && f.From == p.self {
			copied := p.facts.times(factCopies, func(c fact) bool { return c.By == p.self && (c.From == f.By || c.Name == "") })
			all = append(all, minus(overlap(f.Spans, p.kept), copied)...)
		}
	}
	return all
}

// beyondThePeer returns the gaps of what a lost store had and the peer has not. Recorded are the metrics of this
// region's rules, and fading tells of its retention.
func (p *planner) beyondThePeer(recorded []string, fading span) (lost []gap.Gap) {
	j := p.job
	if j.Plan.Loss.Contact == 0 {
		return nil
	}
	since := j.Owed - lateMax
	if j.Owed == beginning {
		since = gap.Earliest
		copied := p.facts.times(factCopied, func(f fact) bool { return f.From == p.self && slices.Contains(p.peers, f.By) })
		had := within(p.facts.own(p.self), span{-timeMax, j.Plan.Loss.Contact}) // The new store may have flushed before it met the peer.
		if alone := minus(had, copied); len(alone) > 0 {
			lost = append(lost, j.loss("own", hull(alone...), "lacks the history that only this region had", adviceBackup))
		}
	}
	expired := span{max(fading.Min, since), p.offer.Fading.Min}
	if p.offer.Fading.Max > fading.Max+retentionsDiffer {
		expired.Max = p.offer.Fading.Max
	}
	if expired.Max > expired.Min+retentionsDiffer {
		lost = append(lost, j.loss("expired", expired, "lacks the times beyond its retention", adviceBackup))
	}
	names := slices.DeleteFunc(slices.Clone(recorded), func(name string) bool { return slices.Contains(p.offer.Recorded, name) })
	if len(names) > 0 {
		g := j.loss("recorded", span{since, j.Plan.Loss.Found}, "lacks the results of rules that only this region has",
			"Run varve rules backfill"+region.TenantFlag(j.Tenant)+".")
		g.Names = names
		lost = append(lost, g)
	}
	return lost
}

// inherited returns the peer's own losses in times that this region has only from there.
func (p *planner) inherited(spans []span) []gap.Gap {
	j := p.job
	times := hull(spans...)
	switch {
	case j.Asked != nil && j.Plan.Refusal == "":
		times = hull(within([]span{j.Asked.bounds(times)}, span{-timeMax, p.offer.History.Max})...)
	case j.Plan.Loss.Contact == 0:
		return nil
	case j.Owed == beginning:
		times = always
	default:
		times = hull(times, span{j.Owed - lateMax, j.Plan.Loss.Found})
	}
	return p.lostThere(times)
}

// doubted returns planned.Doubted. This region has its own results, except for times in which its rules did not run.
func (p *planner) doubted() []gap.Gap {
	if p.job.Asked != nil || p.job.Plan.Loss.Contact != 0 {
		return nil
	}
	return slices.DeleteFunc(p.lostThere(hull(p.job.Spans...)), func(g gap.Gap) bool { return g.Cause != gap.Recording })
}

// lostThere returns the peer's losses in some times, as this region lists them.
func (p *planner) lostThere(times span) (lost []gap.Gap) {
	j := p.job
	contact := time.UnixMilli(j.Plan.Loss.Contact)
	for _, g := range p.offer.Lost {
		source := parseLossSource(g.Source)
		told := source.queueOf == p.self && !g.Opened.Before(contact)
		g.Min = max(g.Min, times.Min)
		g.Max = min(g.Max, times.Max)
		if g.Min > g.Max || told { // This region has a gap of its own for its lost queue.
			continue
		}
		g.Tenant = j.Tenant
		g.Ordered = true
		g.Accepted = false
		if g.Cause == gap.Recording { // The copy brings those values here.
			g.Marks.Input = gap.Refill
		}
		if source.ownQueue {
			g.Source = j.Peer + sourceQueue
			g.Text = strings.Replace(g.Text, sourceStore, "region "+j.Peer, 1)
		}
		if g.Cause != gap.Cut && !source.deletion { // Those read the same in all regions.
			g.Text = fmt.Sprintf("the copy from region %s has a gap of that region, with the cause %s", j.Peer, g.Cause)
			g.Advice = fmt.Sprintf("Run varve gaps%s in %s to see what is missing. %s", region.TenantFlag(j.Tenant), j.Peer, adviceForget)
		}
		lost = append(lost, g)
	}
	return lost
}
