package rules

import (
	"fmt"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

// A reload moves a firing rule, and puts a silent rule of the same name in its place. With the same
// labels, the two files also describe an edit and a new rule. Prometheus reads them so.
func TestAReloadGivesANamesakeWhatPrometheusGivesIt(t *testing.T) {
	const firing, file = "{alert: A, expr: vector(1), for: 1m}", "groups: [{name: %s, rules: [%s]}, {name: %s, rules: [%s]}]"
	for namesake, inherits := range map[string]bool{"{alert: A, expr: nothing}": true, "{alert: A, expr: nothing, labels: {a: b}}": false} {
		for _, shards := range [][]placement.Number{{1}, {1, 2}} {
			simulateShards(t, func(t *testing.T, s *sharded) {
				s.work(shards...)
				path, ref := s.path("a.yml"), &reference{}
				for _, rules := range [][2]string{{firing, ""}, {namesake, firing}} {
					must(t, os.WriteFile(path, fmt.Appendf(nil, file, nameIn(1, path), rules[0], nameIn(2, path), rules[1]), 0o600))
					s.takeSent()
					s.reload()
					must(t, s.second.Apply(Settings{Files: s.files}))
					before := ref.groups
					ref, _ = newReference(t, path)
					for i, g := range before {
						ref.groups[i].CopyState(g)
					}
					for range 5 {
						s.wait(1)
						for _, g := range ref.groups {
							g.Eval(t.Context(), time.Now())
						}
					}
				}
				got, want := map[bool]bool{}, map[bool]bool{}
				for _, d := range s.takeSent() {
					got[d.kind == "resolved"] = true
				}
				for _, a := range ref.sent {
					want[!a.EndsAt.After(time.Now()) && a.StartsAt.Before(time.Now().Add(-5*time.Minute))] = true
				}
				if !maps.Equal(got, want) || want[true] != inherits {
					t.Errorf("%s on shards %v: sent as resolved: %v, by Prometheus: %v", namesake, shards, got, want)
				}
			})
		}
	}
}
