package rules

import (
	"fmt"
	"os"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
)

// Prometheus gives the alert to the namesake, which sends it as resolved while the moved rule fires.
func TestARuleKeepsItsAlertIfAReloadMovesItAndAddsANamesake(t *testing.T) {
	const firing, file = "{alert: A, expr: switch, for: 1m}", "groups: [{name: %s, rules: [%s]}, {name: %s, rules: [%s]}]"
	for _, shards := range [][]placement.Number{{1}, {1, 2}} {
		for _, from := range []placement.Number{1, 2} {
			simulateShards(t, func(t *testing.T, s *sharded) {
				s.work(shards...)
				path := s.path("a.yml")
				for _, rules := range [][2]string{{firing, ""}, {"{alert: A, expr: nothing}", firing}} {
					must(t, os.WriteFile(path, fmt.Appendf(nil, file, nameIn(from, path), rules[0], nameIn(3-from, path), rules[1]), 0o600))
					s.reload()
					must(t, s.second.Apply(Settings{Files: s.files}))
					s.wait(8)
					s.wantSent("firing")
				}
				s.wantStoredAlertIn(path)
			})
		}
	}
}

func TestAnEditOfOneOfTwoEqualRulesResolvesNoAlert(t *testing.T) {
	eachChange(t, func(_ *testing.T, n *node, apply func()) {
		n.writeFile("a.yml", "{alert: A, expr: vector(1), for: 5m}")
		n.writeFile("b.yml", "{alert: A, expr: vector(1), for: 5m}")
		n.reload()
		n.expect(7, "firing firing", "firing")
		n.writeFile("a.yml", "{alert: A, expr: vector(2), for: 5m}")
		apply()
		n.expect(3, "firing firing", "firing")
	})
}
