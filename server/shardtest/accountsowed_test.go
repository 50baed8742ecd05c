package shardtest

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

// This file has the story in which a shard dies while recordings owe rounds to an import.

const (
	owingGroups   = 5 // Each shard gets some.
	owingInterval = 5 * time.Second
)

var owedFault = storyMove{name: "a shard dies while rounds are owed", do: (*story).dieWhileOwing}

func playOwed(t *testing.T, s *story) {
	s.shortenWarmUp()
	l := layout{shards: []int{1, 1}, options: cacheAll, flags: []string{"--cluster.detour-after=10s"}}
	withFleet(t, s.paging(t, l, canaryRules()), func(f *fleet) {
		f.share(false)
		defer s.open(f)()
		s.writeAt(1)
		for n := range owingGroups {
			const group = `{name: g%d, interval: %s, rules: [{record: r%[1]d, expr: 'sum(last_over_time(m[1h]))'}]}`
			s.insistOn(http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(group, n, owingInterval))
		}
		s.pass(3 * owingInterval)
		s.take("fault", owedFault)
		s.settle(func() { s.pass(time.Second) })
		s.pass(5 * owingInterval)
		for n := range owingGroups {
			s.checkEachRound(fmt.Sprint("r", n))
		}
		s.audit("in the end")
	})
}

func (s *story) dieWhileOwing() {
	s.mayOpen(gap.Import, gap.Owed)
	from, to := time.Now().Add(-30*time.Minute), time.Now().Add(-10*time.Minute)
	report := fmt.Sprintf("/api/v1/gaps/import?id=a-1&match=m&min=%d&max=%d&state=", from.UnixMilli(), to.UnixMilli())
	s.insistOn(http.MethodPost, report+"running", "")
	s.pass(oneOf(s.random, 20*time.Second, 50*time.Second))
	s.contains("the gaps in the import", s.get(1, gapsPath), `"cause":"owed"`)
	s.crash(s.kill, func() {
		s.insistOn(http.MethodPost, report+"done", "")
		s.pass(oneOf(s.random, 45*time.Second, 75*time.Second))
	}, 2)
}

// checkEachRound wants each round since a recording's first to be stored, or to lie in a gap that the answer names.
func (s *story) checkEachRound(name string) {
	a := s.read(1, "recordings", instant(name+"[1h]", time.Now()), "")
	s.must(s.accept(a))
	var stored []int64
	for p := range s.points(a) {
		stored = append(stored, p.time)
	}
	if len(stored) == 0 {
		s.wrong(a, "has no round of %s", name)
		return
	}
	for at := slices.Min(stored); at < a.asked.Add(-owingInterval).UnixMilli(); at += owingInterval.Milliseconds() {
		if !slices.Contains(stored, at) && !slices.ContainsFunc(a.gaps, func(g gap.Gap) bool { return g.Min <= at && at <= g.Max }) {
			s.wrong(a, "lacks the round of %s at %s", name, gap.TimeText(at))
			return
		}
	}
}
