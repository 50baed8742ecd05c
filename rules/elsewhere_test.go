package rules

import (
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
)

func TestAnAlertKeepsFiringOnAnotherShard(t *testing.T) {
	const rule = "{alert: A, expr: switch, keep_firing_for: 20m}"
	for _, from := range []placement.Number{1, 2} {
		for _, overlap := range []int{0, 3} {
			simulateShards(t, func(t *testing.T, s *sharded) {
				must(t, s.put(Edit{}, nameIn(from, "x"), rule))
				s.wait(3)
				fired := s.wantSent("firing")[0].StartsAt
				s.on.Store(false)
				s.wait(5)
				must(t, s.put(Edit{}, nameIn(3-from, "x"), rule))
				s.wait(overlap)
				must(t, s.Delete(Edit{Namespace: "x"}, nameIn(from, "x")))
				s.wait(14 - overlap)
				for _, d := range s.wantSent("firing") {
					if !d.StartsAt.Equal(fired) {
						t.Fatalf("the alert fires since %v, want %v", d.StartsAt, fired)
					}
				}
				s.onlyAlert(map[placement.Number]*Ruler{2: s.Ruler, 1: s.second.Ruler}[from], status.Firing)
				s.wantSeries("count_over_time(ALERTS[20m:1s]) == 1200", 1)
				s.wait(3)
				s.wantSeries("ALERTS", 0)
			})
		}
	}
}

func TestAnAlertEndsWithItsFirstRoundOnAnotherShard(t *testing.T) {
	const rule, interval = "{alert: A, expr: switch}", 10 * time.Minute
	for _, from := range []placement.Number{1, 2} {
		simulateShards(t, func(t *testing.T, s *sharded) {
			slow := Group{id: rows.GroupID{Source: "x", Name: nameIn(3-from, "x")}}
			must(t, s.put(Edit{}, nameIn(from, "x"), rule))
			time.Sleep(time.Until(slow.slot(time.Now(), interval).Add(2*interval - 150*time.Second)))
			must(t, s.put(Edit{}, slow.id.Name+", interval: 10m", rule))
			must(t, s.Delete(Edit{Namespace: "x"}, nameIn(from, "x")))
			s.wait(1)
			s.on.Store(false)
			s.wait(2)
			s.wantSent("firing resolved")
			s.wantSeries("ALERTS", 0)
			s.wait(30)
			s.wantSent("resolved")
		})
	}
}

func TestARepeatedRoundKeepsItsResults(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		g := Group{id: rows.GroupID{Source: "x", Name: nameIn(2, "x")}}
		time.Sleep(time.Until(g.slot(time.Now(), time.Minute).Add(90 * time.Second)))
		must(t, s.put(Edit{}, g.id.Name, "{record: rounds, expr: rounds + 1 or vector(1)}"))
		time.Sleep(152 * time.Second)
		s.wantSeries("rounds == 3", 1)
		s.second.group.Lead()
		s.wait(1)
		s.wantSeries("rounds == 4", 1)
	})
}

func TestASeriesThatItsNextShardDoesNotRecordEndsAtTheMove(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		const moves, stays = "{record: r, expr: switch}", "{record: other, expr: switch}"
		must(t, s.put(Edit{}, nameIn(1, "x"), moves+", "+stays))
		s.wait(2)
		s.on.Store(false)
		must(t, s.put(Edit{}, nameIn(2, "x"), moves))
		must(t, s.put(Edit{}, nameIn(1, "x"), stays))
		s.wait(4)
		s.wantSeries("r offset 4m", 1)
		s.wantSeries("r offset 3m", 0)
	})
}

func TestOwedRoundsThatRunAgainKeepTheirResults(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define("{record: rounds, expr: rounds + 1 or vector(1)}")
		n.wait(3)
		// A node that stops while it catches up has stored a backlog of rounds that it has already run.
		id := rows.GroupID{Source: "x", Name: "g"}
		n.stop()
		n.storeOwed(id, "rounds", time.Now().Add(-time.Minute))
		n.start()
		n.wait(1)
		n.wantSeries("rounds == 4", 1)
	})
}
