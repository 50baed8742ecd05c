package catchup

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/region/samples"
)

// AwaitRead waits for the samples that peers have acknowledged so far, and returns the gaps of those that may be missing.
// See gap.Gap.Of for the names of the tenants.
func (s *Service) AwaitRead(ctx context.Context, tenants string) []gap.Gap {
	w := waiter{Tenants: strings.Split(tenants, "|")}
	if tenants == "" {
		w.Tenants = sortedSet(s.o.Sharing.Named())
	}
	return s.lags(ctx, w, s.o.Now())
}

// AwaitRound takes steps 1 and 2 of late.go, at any node.
func (s *Service) AwaitRound(ctx context.Context, r gap.Round) {
	w := waiter{Tenants: []string{r.Tenant}, Round: true}
	for _, read := range r.Reads {
		w.Patient = w.Patient || slices.ContainsFunc(read, func(one gap.Selection) bool { return s.regionOf(one) != s.o.Link.Name() })
	}
	lags := s.lags(ctx, w, r.Due)
	if ctx.Err() != nil {
		return
	}
	for i := range lags {
		w.Doubts = append(w.Doubts, s.doubtsOf(r, lags[i].Source)...)
	}
	if len(w.Doubts) == 0 {
		return
	}
	if _, ok := s.askWaiter(ctx, w, r.Due, awaitMax); !ok && ctx.Err() == nil { // Nobody will look for late samples.
		for i := range w.Doubts {
			s.o.Gaps.Lose(s.lossOfDoubt(&w.Doubts[i]))
		}
	}
}

// lags is term.await from any node. Without the first shard's leader, all peers lag.
func (s *Service) lags(ctx context.Context, w waiter, due time.Time) (all []gap.Gap) {
	var flows []flow
	for _, peer := range s.o.Link.Peers() {
		for _, tenant := range w.Tenants {
			if s.o.Flows.Allows(peer, tenant) {
				flows = append(flows, flow{peer, tenant})
			}
		}
	}
	if len(flows) == 0 {
		return nil
	}
	if lags, ok := s.askWaiter(ctx, w, due, awaitMax+pause); ok {
		return lags
	}
	for _, f := range flows {
		all = append(all, lagOf(f))
	}
	return all
}

// askWaiter tries for some time, unless the first shard is known to be away.
func (s *Service) askWaiter(ctx context.Context, w waiter, due time.Time, limit time.Duration) (lags []gap.Gap, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil && s.listedCut(flow{samples.FirstAway, w.Tenants[0]}) == nil {
		w.Ago = max(s.o.Now().Sub(due), 0)
		if r, err := s.askFirst(ctx, Question{Op: opAwait, Waiter: &w}); err == nil {
			return r.Lags, true
		}
		sleep.For(ctx, flushesApart)
	}
	return nil, false
}

func (s *Service) answerWaiter(ctx context.Context, w *waiter) (r Reply, err error) {
	due := s.o.Now().Add(-w.Ago)
	t, err := s.leading(ctx)
	if err != nil {
		return r, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	if len(w.Doubts) > 0 {
		return r, t.storeDoubts(ctx, w.Doubts, due)
	}
	r.Lags = t.await(ctx, w, due)
	return r, ctx.Err()
}

// lagOf returns the gap of a flow that lags, and may be too young for a cut. A queue may have any series and times.
func lagOf(f flow) gap.Gap {
	g := gap.Gap{
		Tenant: f.tenant, Cause: gap.Cut, Source: f.peer, State: gap.Away, Quiet: true, Min: gap.Earliest, Max: gap.Open,
		Text: fmt.Sprintf("region %s has not delivered its newest samples", f.peer), Advice: adviceLink(f.peer),
	}
	return g.Identified()
}

// listedCut returns the cut of a flow that lasts, or nil.
func (s *Service) listedCut(f flow) *gap.Gap {
	all := s.o.Gaps.Board().List().All()
	for i := range all {
		if g := &all[i]; g.Cause == gap.Cut && g.Source == f.peer && g.Of(f.tenant) && (g.Pending() || g.Accepted) {
			return g
		}
	}
	return nil
}

// loudCut is listedCut for a cut in which all recordings become a gap.
func (s *Service) loudCut(f flow) *gap.Gap {
	for _, g := range []*gap.Gap{s.listedCut(f), s.listedCut(flow{samples.FirstAway, f.tenant})} {
		if g != nil && !g.Quiet && !g.Presumed {
			return g
		}
	}
	return nil
}

// regionOf returns the region that a selection names in region.label, or "".
func (s *Service) regionOf(read gap.Selection) string {
	for _, m := range read.Matchers {
		if m.Type == labels.MatchEqual && m.Name == s.o.Label &&
			(m.Value == s.o.Link.Name() || slices.Contains(s.o.Link.Peers(), m.Value)) {
			return m.Value
		}
	}
	return ""
}

// doubtsOf returns the doubts of a round that runs without a peer. Selections share a doubt if they name the same
// region, and end about as long before the round.
func (s *Service) doubtsOf(r gap.Round, peer string) (all []doubt) {
	cut := s.loudCut(flow{peer, r.Tenant})
	for name, reads := range r.Reads {
		if cut != nil && slices.ContainsFunc(reads, cut.Meets) {
			s.o.Gaps.Recorded(r.Tenant, name, r.At, cut) // The cut may end before the rule runs.
			continue
		}
		for _, read := range reads {
			other := s.regionOf(read)
			if other == peer {
				other = ""
			}
			source := fmt.Sprint(peer, "/", other, "/", bits.Len64(uint64(max(r.Due.UnixMilli()-read.Max, 0)/1000)))
			i := 0
			for i < len(all) && all[i].Gap.Source != source {
				i++
			}
			if i == len(all) {
				all = append(all, doubt{Gap: gap.Gap{Tenant: r.Tenant, Source: source, Min: r.At.UnixMilli()}, Reads: never})
			}
			all[i].Gap.Names = append(all[i].Gap.Names, name)
			all[i].Reads = hull(all[i].Reads, span{read.Min, read.Max})
		}
	}
	for i := range all {
		names, lag := r.Readers(all[i].Gap.Names)
		all[i].Gap.Names = names
		all[i].Gap.Max = r.At.Add(lag).UnixMilli()
	}
	return all
}
