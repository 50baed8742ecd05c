//go:build e2e

package storm

import (
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/varve-db/varve/gap"
)

// soakFault is a fault of the soak. Unless it tells the pager of a cause, nothing may page.
type soakFault struct {
	name string
	run  func(*soak)
	// leavesGap says that a shard has no leader for over a minute.
	leavesGap bool
}

// In the first round, the faults after the frozen majority meet its detour.
var soakFaults = []soakFault{
	{name: "drain and grow", run: (*soak).drainAndGrow},
	{name: "kill shard 1", run: (*soak).killFirstShard, leavesGap: true},
	{name: "freeze a majority", run: (*soak).freezeMajority, leavesGap: true},
	{name: "kill a leader", run: func(k *soak) { k.killLeader(k.nextShard()) }},
	{name: "wipe a node", run: func(k *soak) { k.wipe(k.nextShard()) }},
	{name: "cut a leader off", run: func(k *soak) { k.cutLeaderOff(k.nextShard()) }},
	{name: "lose a node", run: func(k *soak) { k.loseFollower(k.nextShard()) }},
	{name: "cut one link", run: func(k *soak) { k.cutOneLink(k.nextShard()) }},
	{name: "freeze a leader", run: func(k *soak) { k.freezeLeader(k.nextShard()) }},
}

// outageAlerts are true while a shard has no majority.
var outageAlerts = []string{shardAlert, "VarveNoLeader", "VarveRuleGroupsStopped", "VarveTransactionPrepared", "VarveNodeDown"}

// inflict runs a fault, waits until all clients are served again, and counts the gaps without a leader.
func (k *soak) inflict(f soakFault) {
	k.notef("%s", f.name)
	k.suffered[f.name]++
	began := time.Now()
	f.run(k)
	k.poll("all doors work", 2*patience, k.load.served(k.balancer.front))
	want := 0
	if f.leavesGap {
		want = 1
	}
	k.expectLeaderlessGaps(k.nodes[0], began, want)
	failed := 0
	for _, c := range k.load.clients {
		_, failures := c.takeRecord()
		failed += len(failures)
	}
	k.notef("  over after %v; %d requests have failed", rounded(time.Since(began)), failed)
}

func (k *soak) expectLeaderlessGaps(n *node, since time.Time, want int) {
	err := k.try(time.Minute, func() error {
		var list struct{ Data struct{ Gaps []gap.Gap } }
		err := n.decode(k.t.Context(), http.MethodGet, "/api/v1/gaps", "", &list)
		found := slices.DeleteFunc(list.Data.Gaps, func(g gap.Gap) bool { return g.Cause != gap.NoLeader || g.Opened.Before(since) })
		if err == nil && len(found) != want {
			return fmt.Errorf("they are %+v", found)
		}
		return err
	})
	if err != nil {
		k.failUnlessStarved(time.Now(), "expected %d new gaps without a leader: %v", want, err)
	}
}

// nextShard takes turns, so that no shard has the elections of all faults.
func (k *soak) nextShard() liveShard {
	all := k.shards()
	k.turn++
	return all[k.turn%len(all)]
}

// mortal returns one of some nodes that is not the veteran.
func (k *soak) mortal(nodes []*node) *node {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == k.veteran })
	return nodes[int(k.dice.Float64()*float64(len(nodes)))]
}

// moment is too short for any page.
func (k *soak) moment() time.Duration { return time.Duration(8+k.dice.IntN(8)) * time.Second }

// killLeader freezes the veteran instead.
func (k *soak) killLeader(shard liveShard) {
	if shard.leader == k.veteran {
		k.freezeLeader(shard)
		return
	}
	k.kill(shard.leader)
	k.pause(k.moment())
	k.start(shard.leader)
	k.awaitReplicas(shard)
}

func (k *soak) freezeLeader(shard liveShard) {
	k.freeze(func() { k.pause(k.moment()) }, shard.leader)
	k.awaitReplicas(shard)
}

func (k *soak) freeze(meanwhile func(), nodes ...*node) {
	for _, n := range nodes {
		k.signal(n, syscall.SIGSTOP)
	}
	meanwhile()
	for _, n := range nodes {
		k.signal(n, syscall.SIGCONT)
	}
}

func (k *soak) cutLeaderOff(shard liveShard) {
	k.separate(allPackets, shard.leader, slices.DeleteFunc(slices.Clone(k.nodes), func(n *node) bool { return n == shard.leader })...)
	k.pause(k.moment())
	k.heal()
	k.awaitReplicas(shard)
}

func (k *soak) cutOneLink(shard liveShard) {
	k.separate(allPackets, shard.leader, shard.followers()[k.dice.IntN(2)])
	k.pause(k.moment())
	k.heal()
	k.awaitReplicas(shard)
}

// wipe lets a node copy its shard at the low rate. A long copy counts as a node that is down.
func (k *soak) wipe(shard liveShard) {
	if k.length > time.Hour {
		defer k.pager.excuse(0, "VarveNodeDown")()
	}
	replaceNode(k.storm, k.mortal(shard.nodes))
	k.awaitReplicas(shard)
}

// nodeDownAfter is when VarveNodeDown is due.
const nodeDownAfter = 150 * time.Second

// loseFollower keeps a node down until that pages. It must not page much earlier.
func (k *soak) loseFollower(shard liveShard) {
	n := k.mortal(shard.followers())
	k.kill(n)
	k.pause(nodeDownAfter - 5*time.Second)
	defer k.pager.excuse(0, "VarveNodeDown")()
	k.expect("VarveNodeDown comes", lateMax, k.pager.find("VarveNodeDown", true))
	k.start(n)
	k.awaitReplicas(shard)
}

// outlastPage waits until the absence of a shard has paged, and is long enough for a gap.
func (k *soak) outlastPage() {
	k.pause(70 * time.Second)
	k.expect(shardAlert+" comes", lateMax, k.pager.find(shardAlert, true))
}

// freezeMajority returns while the shard's detour lasts.
func (k *soak) freezeMajority() {
	k.awaitRest()
	further := k.shards()[1:]
	shard := further[k.dice.IntN(len(further))]
	defer k.pager.excuse(shard.number, outageAlerts...)()
	order := k.dice.Perm(3)
	k.freeze(k.outlastPage, shard.nodes[order[0]], shard.nodes[order[1]])
	k.awaitReplicas(shard)
	k.expect(shardAlert+" ends", lateMax, k.pager.find(shardAlert, false))
}

func (k *soak) killFirstShard() {
	k.awaitRest()
	shard := k.shards()[0]
	defer k.pager.excuse(0, outageAlerts...)()
	k.kill(shard.nodes...)
	k.outlastPage()
	k.start(shard.nodes...)
	k.awaitReplicas(shard)
}

// drainAndGrow ends the last shard as the guide says, and forms it again. A fault hits each move.
func (k *soak) drainAndGrow() {
	k.awaitRest()
	all := k.shards()
	last := all[len(all)-1]
	for _, n := range last.nodes {
		n.spare.Store(true) // The balancer leaves it out.
	}
	began := time.Now()
	k.await("drain is accepted", func() error {
		return k.varve("cluster", "drain", fmt.Sprint("--shard=", last.number), "--url="+k.nodes[0].URL())
	})
	k.hitMove()
	calm := time.Now()
	k.awaitRest()
	k.pause(5 * time.Second)
	k.notef("  the drain took %v", rounded(time.Since(began)))
	for _, c := range k.load.clients {
		_, failures := c.takeRecord()
		k.judgeFailures(fault{name: "the end of a drain"}, c, failures, calm)
	}
	began = time.Now()
	k.growFromSpares()
	k.hitMove()
	k.awaitRest()
	k.notef("  the grow took %v", rounded(time.Since(began)))
}

// hitMove disturbs a leader when about a quarter of a move is done. It returns once all clients are served again.
func (k *soak) hitMove() {
	k.pause(k.length / 60)
	hits := []func(liveShard){k.killLeader, k.freezeLeader, k.cutLeaderOff}
	k.suffered["a fault amid a move"]++
	hits[k.dice.IntN(len(hits))](k.nextShard())
	k.awaitService(k.balancer.front)
}
