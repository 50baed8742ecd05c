package shardtest

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

// causesNamed expects the causes that an answer names, and returns its gaps.
func (f *fleet) causesNamed(r response, want ...gap.Cause) []gap.Gap {
	f.t.Helper()
	named := gap.Parse(r.header.Get(gap.Header))
	if r.code != http.StatusOK || !slices.EqualFunc(named, want, func(g gap.Gap, c gap.Cause) bool { return g.Cause == c }) {
		f.t.Fatalf("want the gaps %v, got %q in %v", want, r.header.Get(gap.Header), r)
	}
	return named
}

//test:unraced
func TestAShardThatIsGivenUpIsAGapUntilItIsForgotten(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1, 1}, flags: []string{"--cluster.detour-after=0"}}, func(f *fleet) {
		f.share(false)
		f.writePast(1, "m", 1)
		past := everything(time.Now())
		f.causesNamed(f.get(2, past))
		f.kill(3)
		time.Sleep(time.Minute)
		dead := f.causesNamed(f.get(2, past+"&partial=allow"), gap.Shard)[0]
		f.contains("the list", f.get(2, "/api/v1/gaps"), dead.ID, "shard 3 does not respond")
		f.demand(1, http.MethodPost, commands+"drain?shard=3&lose_data=true&dry_run=true", "")
		f.causesNamed(f.get(1, past+"&partial=allow"), gap.Shard)
		f.demand(1, http.MethodPost, commands+"drain?shard=3&lose_data=true", "")
		lost := f.causesNamed(f.get(2, past), gap.GivenUp)[0] // at once, by the view of shard 1
		f.restart(1, 2)
		f.awaitReady(1, 2)
		f.contains("a query", f.get(1, past), `"infos":["samples may be missing: shard 3 was given up`)
		f.contains("a strict query", f.get(1, past+"&gaps=deny"), "422", lost.ID)
		f.causesNamed(f.get(2, past, "X-Scope-OrgID", "a|b"), gap.GivenUp)
		f.causesNamed(f.get(2, instant("m", time.Now().Add(6*time.Minute))))
		f.contains("a tenant", f.ask(2, http.MethodDelete, "/api/v1/admin/gaps/"+lost.ID, "", "X-Scope-OrgID", "a"), "403")
		f.demand(2, http.MethodDelete, "/api/v1/admin/gaps/"+lost.ID, "")
		time.Sleep(20 * time.Second)
		f.causesNamed(f.get(1, past))
		f.contains("the list", f.get(2, "/api/v1/gaps"), `"gaps":[]`)
	})
}

//test:unraced
func TestARestoredShardIsAGapFromItsBackupOn(t *testing.T) {
	l, place := backedUp(t, 1, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.write(1, fortySeries("m", time.Now()))
		time.Sleep(30 * time.Second)
		f.backUp(1, place)
		f.kill(2)
		f.orderRestore(1, "?shard=2")
		f.awaitReady(3)
		f.causesNamed(f.get(1, instant("m", time.Now())), gap.Restore)
		f.causesNamed(f.get(1, instant("m", time.Now().Add(-time.Hour))))
		time.Sleep(10 * time.Second)
		f.contains("the list", f.get(1, "/api/v1/gaps"), `"cause":"restore"`)
		f.contains("the metrics", f.get(1, "/metrics"), `varve_gaps{cause="restore",state="lost"} 1`)
	})
}

//test:unraced
func TestAMemberThatGoesOnAloneHasAGap(t *testing.T) {
	withFleet(t, layout{shards: []int{1}}, func(f *fleet) {
		time.Sleep(time.Minute)
		f.stop(1)
		time.Sleep(time.Hour)
		f.must(f.reset(1, true))
		f.readOnly(f.nodes[1].folder, func() {
			f.causesNamed(f.get(reference, instant("m", time.Now().Add(-30*time.Minute))), gap.Restore)
			f.causesNamed(f.get(reference, instant("m", time.Now().Add(-2*time.Hour))))
		})
	})
}
