//go:build e2e

package storm

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

// These tests use the parts of the soak without its load. They mostly sleep.

func newIdleSoak(t *testing.T, spares int) *soak {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG")
	}
	k := newSoak(t, 1, spares)
	k.setFlags("--rules.own-alerts=true")
	return k
}

// resolvedMax is far below the five minutes for which a sample stays visible.
const resolvedMax = 90 * time.Second

// finds reports whether an instant query has a result.
func (k *soak) finds(n *node, query string, at time.Time) bool {
	var answer struct{ Data struct{ Result []any } }
	k.await("the query is answered", func() error {
		return n.decode(k.t.Context(), http.MethodGet, "/api/v1/query?time="+seconds(at.UnixMilli())+"&query="+url.QueryEscape(query), "", &answer)
	})
	return len(answer.Data.Result) > 0
}

// needSample skips the test unless a query finds a sample. A slow machine lets a node report once more before its end.
func (k *soak) needSample(n *node, query string) {
	if !k.finds(n, query, time.Now()) {
		k.t.Skipf("the machine was too slow to leave a sample of %s", query)
	}
}

func (k *soak) expectResolved(alert string) {
	began := time.Now()
	k.expect(alert+" resolves", resolvedMax, k.pager.find(alert, false))
	k.notef("  waited for %v", rounded(time.Since(began)))
}

func TestADeadLeaderHoldsNoPage(t *testing.T) {
	const alert = "VarveShardOnDetour"
	k := newIdleSoak(t, 6)
	k.foundShards()
	shards := k.shards()
	detour := func(want bool) func() error {
		return func() error {
			if all, err := k.survey(); err != nil || all.hasDetour() != want {
				return fmt.Errorf("the shards are %+v: %w", all.Shards, err)
			}
			return nil
		}
	}
	k.freeze(func() { k.await("the detour begins", detour(true)) }, shards[2].nodes...)
	k.poll(alert+" comes", 4*time.Minute, k.pager.find(alert, true))
	leader := k.shards()[0].leader
	k.expect("the detour ends", k.restMax(), detour(false)) // It asks often, so the leader has no time to report the end.
	k.kill(leader)
	k.pause(8 * time.Second)
	k.start(leader)
	k.needSample(shards[1].leader, fmt.Sprintf(`varve_cluster_shard_detour{instance=%q} == 1`, leader.Name))
	k.expectResolved(alert)
}

func TestADrainedLeaderHoldsNoPage(t *testing.T) {
	k := newIdleSoak(t, 1)
	// The leader reports once a minute, so that it can be gone before its next report.
	often := k.nodes[0].Flags
	k.setFlags("--rules.own-alerts=true", "--self-scrape.interval=1m")
	k.start(k.nodes...)
	k.awaitWhole()
	leader, follower := k.leader(), k.follower()
	third := k.others(leader, follower)[0]
	third.Flags = often
	follower.Flags = often
	k.restartCleanly(third)
	k.kill(follower)
	k.poll("VarveNodeDown comes", nodeDownAfter+patience, k.pager.find("VarveNodeDown", true))

	scrapes := func() float64 {
		r, _ := leader.call(t.Context(), http.MethodGet, "/metrics", "") // A failure gives 0.
		return valueOf("varve_server_self_scrapes_total", r.body)
	}
	before := scrapes()
	k.await("the leader reports", func() error {
		if scrapes() <= before {
			return errNotYet
		}
		return nil
	})
	k.start(follower)
	k.awaitWhole()
	k.await("the leader is drained", func() error { return k.varve("cluster", "drain", leader.Name, "--wait", "--url="+third.URL()) })
	drained := time.Now()
	k.needSample(third, fmt.Sprintf(`varve_cluster_members{instance=%q,state="down"} == 1`, leader.Name))
	k.pause(resolvedMax)
	// The time of the query decides, and not how fast the machine answers it.
	if k.finds(third, `ALERTS{alertname=~"VarveNode(Down|Behind)"}`, drained.Add(resolvedMax)) {
		k.failf("VarveNodeDown or VarveNodeBehind lasts %v after the drain", resolvedMax)
	}
	k.expectResolved("VarveNodeDown")
}

func TestASuspendedMajorityLeavesAGap(t *testing.T) {
	k := newIdleSoak(t, 0)
	k.start(k.nodes...)
	k.awaitWhole()
	began := time.Now()
	k.freeze(func() { k.pause(100 * time.Second) }, k.leader(), k.follower())
	k.awaitWhole()
	k.expectLeaderlessGaps(k.nodes[0], began, 1)

	// Neither the election after a suspended leader nor a rolling restart leaves a gap.
	began = time.Now()
	k.freeze(func() { k.pause(70 * time.Second) }, k.leader())
	k.awaitWhole()
	for _, n := range k.nodes {
		k.stop(n)
		k.start(n)
		k.awaitWhole()
	}
	k.pause(5 * time.Second)
	k.expectLeaderlessGaps(k.nodes[0], began, 0)
}
