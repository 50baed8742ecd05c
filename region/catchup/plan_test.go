package catchup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

// planFromUS is that of a job in eu. The times 10 to 20 were us's own, and it has 10 to 90.
func planFromUS(j job, facts ...fact) *planner {
	j.Peer = "us"
	return &planner{
		self: "eu", peers: []string{"ap", "us"}, job: &j, facts: pedigree{{Kind: factOwn, By: "us", Spans: []span{{10, 20}}}}.with(facts),
		offer: spansReply{Shared: true, Spans: []span{{10, 90}}, History: span{10, 50}},
	}
}

func TestALabelGoesOnlyOnAPeersOwnHistory(t *testing.T) {
	early := []span{{0, 20}}
	for _, c := range []struct {
		end  int64
		fact fact
		want string
	}{
		{20, fact{}, ""},
		{0, fact{}, "--end=1970-01-01T00:00:00.02Z --label=r=us for the times that were its own"},
		{20, fact{Kind: factCopies, By: "us", From: "ap", Spans: early}, "without --label"},
		{20, fact{Kind: factCopies, By: "ap", From: "us", Name: "site", Value: "west", Spans: early}, "--label=site=west"},
	} {
		p := planFromUS(job{Asked: &History{End: c.end, Name: "r", Value: "us"}}, c.fact)
		if spans, _ := p.history(); (len(spans) > 0) != (c.want == "") || !strings.Contains(p.job.Plan.Refusal, c.want) {
			t.Errorf("%+v: got %v, %q", c, spans, p.job.Plan.Refusal)
		}
	}
}

func TestARefillMixesNoHistoriesUnasked(t *testing.T) {
	ofAP := fact{Kind: factOwn, By: "ap", Spans: []span{{0, 15}}}
	for name, c := range map[string]struct {
		*planner
		from int64
	}{
		"one history":   {planFromUS(job{}), 10},
		"two histories": {planFromUS(job{}, ofAP), 16},
		"asked before":  {planFromUS(job{}, ofAP, fact{Kind: factCopies, By: "eu", From: "us", Spans: []span{always}}), 10},
	} {
		spans, lost := c.refill()
		if !slices.Equal(spans, []span{{c.from, 90}}) || (len(lost) > 0) != (c.from > 10) {
			t.Errorf("%s: got %#v, and the gaps %v", name, spans, lost)
		}
	}
}

func TestAReplacedRegionListsWhatItsPeerLacks(t *testing.T) {
	p := planFromUS(job{Owed: beginning, Plan: planned{Loss: storeLoss{Contact: 80, Found: 90}}},
		fact{Kind: factOwn, By: "eu", Spans: []span{{85, 88}}}) // of the new store
	if lost := p.beyondThePeer(nil, span{}); len(lost) > 0 {
		t.Errorf("with equal retentions: %v", lost)
	}
	if lost := p.beyondThePeer(nil, span{-2 * retentionsDiffer, 0}); len(lost) != 1 || lost[0].Max != 0 {
		t.Errorf("with a longer retention: %v", lost)
	}
	p.offer.Lost = []gap.Gap{{Cause: gap.Repair, Min: 1, Max: 5}, {Cause: gap.Cut, Source: "eu" + sourceQueue, Opened: time.UnixMilli(90), Max: 90}}
	if lost := p.inherited(p.offer.Spans); len(lost) != 1 || lost[0].Cause != gap.Repair {
		t.Errorf("of the peer's gaps: %v", lost)
	}
}

func TestALabelReachesTheHistoryThatAnOlderPeerHasNotNoted(t *testing.T) {
	p := planner{job: &job{Asked: &History{Name: "r", Value: "us"}}, offer: spansReply{Spans: []span{{10, 90}}, History: never}, queued: 50}
	if spans, _ := p.history(); !slices.Equal(spans, []span{{10, 50}}) {
		t.Errorf("got %#v", spans)
	}
}

func TestPrintedCommandsNameTheTenant(t *testing.T) {
	p := planFromUS(job{jobKey: jobKey{Tenant: "team"}, Asked: &History{Name: "r", Value: "us"}, LeftOut: &span{}})
	for _, text := range []string{
		p.objection(p.offer.Spans), p.wayApart(), p.job.adviceCopy(), p.job.status().Notes[0], refill("us", "team", always).Advice,
	} {
		if n := strings.Count(text, " --tenant=team "); n == 0 || n != strings.Count(text, "varve region copy") {
			t.Error(text)
		}
	}
}

func TestCopiedResultsBringThePeersDoubts(t *testing.T) {
	p := planFromUS(job{Spans: []span{{10, 90}}})
	p.offer.Lost = []gap.Gap{
		{Cause: gap.Recording, Names: []string{"m"}, Min: 5, Max: 55},
		{Cause: gap.Recording, Names: []string{"other"}, Min: 5, Max: 55},
		{Cause: gap.Repair, Min: 5, Max: 55},
	}
	p.job.Plan.Doubted = p.doubted()
	for stored, want := range map[string][]span{`m 13=1`: {{40, 55}}, `m 33=1 43=1 53=1 63=1`: nil} {
		m := mergerFromUS(nil, runsAt(0, 0), runsAt(3, 0))
		merged(t, m, stored, `m 40=1 50=1 60=1`)
		var got []span
		for _, g := range p.job.doubts(m.found) {
			got = append(got, span{g.Min, g.Max})
		}
		if !slices.Equal(got, want) {
			t.Errorf("beside %s, the gaps are %#v, want %#v", stored, got, want)
		}
	}
}
