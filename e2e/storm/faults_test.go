//go:build e2e

package storm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// pauseMax is what the loss of a leader may cost at the other nodes.
const pauseMax = 3 * time.Second

// fault is something that happens to a cluster.
type fault struct {
	name   string
	victim func(*storm) *node
	// run causes the fault and ends it. The storm then waits until all nodes serve again.
	run func(*storm, *node)
	// pause bounds how long a client of another node waits; 0: it is not judged.
	pause time.Duration
	// gentle says that no request at another node may fail.
	gentle bool
	short  bool   // it is part of the short form
	needs  string // a tool, or root; a tool needs root too
	shards int    // it needs this number of shards; 0: any
	far    bool   // it needs the other region
}

var faults = []fault{
	{name: "kill the leader", victim: (*storm).leader, run: killNode, pause: pauseMax, short: true},
	{name: "kill the leader in an import", victim: (*storm).leader, run: killInImport, pause: pauseMax},
	{name: "kill the leader in a flood", victim: (*storm).leader, run: killInFlood},
	{name: "kill a follower", victim: (*storm).follower, run: killNode, pause: pauseMax, gentle: true},
	{name: "kill all", victim: (*storm).any, run: killAll, short: true},
	{name: "stop the leader", victim: (*storm).leader, run: stopNode, pause: pauseMax, gentle: true, short: true},
	{name: "stop a follower", victim: (*storm).follower, run: stopNode, pause: pauseMax, gentle: true},
	{name: "freeze the leader", victim: (*storm).leader, run: freezeNode, pause: pauseMax, short: true},
	{name: "freeze a follower", victim: (*storm).follower, run: freezeNode, pause: pauseMax},
	{name: "lose a node for half a minute", victim: (*storm).any, run: loseNode, pause: pauseMax},
	{name: "return with a backlog", victim: (*storm).follower, run: returnWithBacklog, needs: "tc"},

	{name: "cut the leader off", victim: (*storm).leader, run: cutOff, pause: pauseMax, needs: "nft", short: true},
	{name: "cut a follower off", victim: (*storm).follower, run: cutOff, pause: pauseMax, needs: "nft"},
	{name: "cut one link", victim: (*storm).follower, run: cutLink, pause: pauseMax, needs: "nft"},
	{name: "cut what the leader sends", victim: (*storm).leader, run: cutOutgoing, pause: pauseMax, needs: "nft"},
	{name: "cut what the leader receives", victim: (*storm).leader, run: cutIncoming, pause: deafMax, needs: "nft"},
	{name: "cut new connections to the leader", victim: (*storm).leader, run: cutNewConnections, needs: "nft"},
	{name: "cut UDP", victim: (*storm).any, run: cutUDP, pause: pauseMax, gentle: true, needs: "nft"},

	{name: "fill the leader's disk", victim: (*storm).leader, run: fillDisk, pause: deafMax, needs: "root"},
	{name: "fill all disks", victim: (*storm).any, run: fillAllDisks, needs: "root"},
	{name: "slow the leader's disk", victim: (*storm).leader, run: slowDisk, pause: slowMax, needs: "strace"},
	{name: "flip bits of the leader", victim: (*storm).leader, run: flipWhileRunning, pause: deafMax},
	{name: "flip bits of a stopped node", victim: (*storm).any, run: flipWhileStopped, pause: deafMax, short: true},

	{name: "replace the leader", victim: (*storm).leader, run: replaceNode, pause: pauseMax, short: true},
	{name: "replace a follower", victim: (*storm).follower, run: replaceNode, pause: pauseMax, gentle: true},
	{name: "put an old folder back", victim: (*storm).any, run: putOldFolderBack, pause: pauseMax},
	{name: "set a clock wrong", victim: (*storm).any, run: upsetClock},
	{name: "change flags", victim: (*storm).leader, run: changeFlags},
	{name: "back up and restore", victim: (*storm).any, run: backUpAndRestore, pause: pauseMax, gentle: true, short: true, shards: 1},

	{name: "cut between the regions", victim: theFarNode, run: cutRegions, pause: pauseMax, gentle: true, needs: "nft", far: true},
	{name: "cut between the regions for long", victim: theFarNode, run: cutRegionsForLong, needs: "nft", far: true},
	{name: "kill the other region", victim: theFarNode, run: killRegion, pause: pauseMax, gentle: true, far: true},
	{name: "fill the other region's disk", victim: theFarNode, run: fillRegionsDisk, pause: pauseMax, gentle: true, needs: "root", far: true},
	{name: "restore the other region", victim: theFarNode, run: restoreRegion, pause: pauseMax, gentle: true, far: true},
	{name: "replace the other region", victim: theFarNode, run: replaceRegion, pause: pauseMax, gentle: true, far: true},

	{name: "freeze a follower under queries", victim: (*storm).follower, run: freezeUnderQueries, pause: pauseMax, shards: 2},
	{name: "kill the majority of shard 2", victim: ofSecond, run: killMajority, shards: 2},
	{name: "lose shard 1", victim: ofSecond, run: loseFirstShard, shards: 2},
	{name: "cut shard 2 off", victim: ofSecond, run: cutShardOff, needs: "nft", shards: 2},
}

const (
	// deafMax is for a leader that has to notice a fault itself, before the others can elect.
	deafMax = 5 * time.Second
	// slowMax lets a step of a client wait for several slow syncs.
	slowMax = 8 * time.Second
)

func faultNamed(name string) fault {
	return faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })]
}

func (f fault) lacks() string {
	switch {
	case f.needs != "" && !isolated:
		return "root, ip or namespaces"
	case f.needs != "" && f.needs != "root" && !installed(f.needs):
		return f.needs
	}
	return ""
}

// suffer runs one fault under load, and judges what the clients have seen.
func (s *storm) suffer(f fault) {
	if s.dice.IntN(3) == 0 {
		n := s.any()
		s.await(n.Name+" flushes", func() error { return n.admin("flush") })
	}
	victim := f.victim(s)
	if s.untimed || s.short {
		f.pause = 0
	}
	mixed := slices.ContainsFunc(s.nodes, func(n *node) bool { return n.Binary != program })
	s.suffered[f.name]++
	s.notef("%s: %s; leaders: %v", f.name, victim, s.leaders())
	began := time.Now()
	s.load.rush(time.Second)
	time.Sleep(time.Duration(200+s.dice.IntN(400)) * time.Millisecond)
	f.run(s, victim)
	s.settle()
	s.judgePauses(f, victim, began, mixed)
	s.verify(s.far...)
	if f.far {
		victim = s.any()
	}
	s.verify(victim)
	s.expect("the nodes do not differ", patience/3, victim.compare)
	s.expectNoGaps()
}

// judgePauses judges the clients of all nodes but the victim. In a mixed cluster the older release
// sets the limits: it waits 5 s for a silent leader, and only its samples pass a stop unharmed.
func (s *storm) judgePauses(f fault, victim *node, began time.Time, mixed bool) {
	if mixed && f.pause > 0 {
		f.pause += 5 * time.Second
	}
	var longest span
	var whose *client
	var excused string
	for _, c := range s.load.clients {
		pauses, failures := c.takeRecord()
		if c.node == victim || c.door.roams || c.needsLink() {
			continue
		}
		for _, p := range pauses {
			if p.from.Before(began) {
				p.from = began
			}
			if p.length() > longest.length() {
				longest = p
				whose = c
			}
			if f.pause == 0 || p.length() <= f.pause {
				continue
			}
			if stalled := s.stalls.total(p.from, p.to); p.length()-stalled > f.pause {
				s.failf("%s: %s paused for %v from %s, the limit is %v; the machine stalled for %v; last error: %v",
					f.name, c, rounded(p.length()), clock(p.from), f.pause, rounded(stalled), p.err)
			} else {
				s.excused++
			}
		}
		if f.gentle && (!mixed || c.door.name == "samples") {
			excused = cmp.Or(s.judgeFailures(f, c, failures, began), excused)
		}
	}
	if excused != "" {
		s.notef("  a stall excuses failed requests, such as: %s", excused)
	}
	if whose != nil {
		s.notef("  longest pause: %v from %s, %s; the machine stalled for %v",
			rounded(longest.length()), clock(longest.from), whose, rounded(s.stalls.total(longest.from, longest.to)))
		s.pauses[f.name] = append(s.pauses[f.name], longest.length())
	}
}

func (p span) length() time.Duration { return p.to.Sub(p.from) }

// judgeFailures returns the last failure that a stall excuses.
func (s *storm) judgeFailures(f fault, c *client, failures []span, began time.Time) (excused string) {
	// A node that stalls for most of an election's timeout may cause one.
	const before, stallMax = 1200 * time.Millisecond, time.Second
	for _, failure := range failures {
		switch {
		case failure.from.Before(began) || c.door.breaks != nil && c.door.breaks(failure.err):
		case s.stalls.total(failure.from.Add(-before), failure.to) > stallMax+failure.length()/2:
			s.excused++
			excused = fmt.Sprintf("%s failed at %s: %v", c, clock(failure.from), failure.err)
		default:
			s.failf("%s: %s failed at %s after %v: %v", f.name, c, clock(failure.from), rounded(failure.length()), failure.err)
		}
	}
	return excused
}

func killNode(s *storm, n *node) {
	s.kill(n)
	s.awaitService(s.others(n)...)
	s.start(n)
}

func killAll(s *storm, _ *node) {
	s.kill(s.all()...)
	s.start(s.all()...)
}

func stopNode(s *storm, n *node) {
	s.stop(n)
	s.awaitService(s.others(n)...)
	s.start(n)
}

// freezeNode has reads wait at the node, which it must not answer from its old state.
func freezeNode(s *storm, n *node) {
	s.signal(n, syscall.SIGSTOP)
	time.Sleep(100 * time.Millisecond)
	s.expect("the others go on", patience/3, s.load.served(s.others(n)...))
	answered := s.readAll(n)
	time.Sleep(100 * time.Millisecond)
	s.signal(n, syscall.SIGCONT)
	answered()
}

// loseNode checks when the others suspect a silent node, and when they call it down.
func loseNode(s *storm, n *node) {
	watcher, frozen := s.shard(n.second, n)[0], s.dice.IntN(2) == 0
	began := time.Now()
	if frozen {
		s.signal(n, syscall.SIGSTOP)
	} else {
		s.kill(n)
	}
	for _, step := range []struct {
		state       string
		least, most time.Duration
	}{{"suspect", 8 * time.Second, 12 * time.Second}, {"down", 28 * time.Second, 33 * time.Second}} {
		s.expect(n.Name+" is "+step.state, step.most-time.Since(began), func() error { return watcher.sees(n, step.state) })
		if took := time.Since(began); took < step.least {
			s.failf("%s is %s after only %v", n, step.state, rounded(took))
		}
	}
	if frozen {
		s.signal(n, syscall.SIGCONT)
	} else {
		s.start(n)
	}
}

// returnWithBacklog lets a node miss half a million samples and 48 MiB, which take it 8 s to receive.
func returnWithBacklog(s *storm, n *node) {
	s.kill(n)
	s.burst("history", 1000)
	large, at := content(0, 16<<20), s.others(n)[0]
	for range 3 {
		s.await("a large value is taken", func() error {
			ctx, cancel := context.WithTimeout(s.t.Context(), patience)
			defer cancel()
			_, err := at.call(ctx, http.MethodPut, "/kv/v1/files/backlog", large)
			return err
		})
	}
	defer s.throttle(n, "50mbit")()
	s.start(n)
	s.expect(n.Name+" has caught up", 25*time.Second, s.load.served(n))
}

// cutOff checks that a node without a majority refuses all but stale reads, and says so.
func cutOff(s *storm, n *node) {
	s.separate(allPackets, n, s.others(n)...)
	s.expect("the others go on", patience/3, s.load.served(s.others(n)...))
	answered := s.readAll(n)
	s.expect(n.Name+" says that it is not ready", readyInVainMax, func() error {
		if r, err := n.send(s.t.Context(), http.MethodGet, "/-/ready", ""); r.status != http.StatusServiceUnavailable {
			return fmt.Errorf("it answers %d, %v", r.status, err)
		}
		return nil
	})
	fresh, stale := "vector(1)", "count(storm_number)&stale=1h"
	if s.sharded { // only a query for samples asks a shard, and the other one is out of reach
		fresh = "count(storm_number)"
		stale += "&partial=allow"
	}
	refusals := []struct{ method, path, body string }{
		{http.MethodGet, "/api/v1/query?query=" + fresh, ""},
		{http.MethodPost, "/api/v1/import/prometheus", "storm_alone 1\n"},
		{http.MethodPut, "/kv/v1/alone/key", "no"},
	}
	checks := []func() error{
		func() error { return expectError(s.varve("health", "--url="+n.URL()), "varve health succeeds") },
		func() error { return expectError(s.backUp(n, filepath.Join(s.folder, "alone")), "a backup succeeds") },
		func() error {
			r, err := n.call(s.t.Context(), http.MethodGet, "/api/v1/query?query="+stale, "")
			if err == nil && r.header.Get("X-Varve-Stale") == "" {
				return errors.New("a stale answer is not marked")
			}
			return err
		},
	}
	for _, q := range refusals {
		checks = append(checks, func() error {
			ctx, cancel := context.WithTimeout(s.t.Context(), patience)
			defer cancel()
			if r, err := n.send(ctx, q.method, q.path, q.body); r.status != http.StatusServiceUnavailable {
				return fmt.Errorf("%s %s: %d, %v; want 503", q.method, q.path, r.status, err)
			}
			return nil
		})
	}
	if err := together(checks); err != nil {
		s.failf("%s is cut off: %v", n, err)
	}
	// The node may list the alerts that it knows. It cannot know the data of any other door.
	if doors := slices.DeleteFunc(answered(), func(name string) bool { return name == "alerts" }); len(doors) > 0 {
		s.failf("%s is cut off, and answers reads of %v", n, doors)
	}
	s.heal()
	s.expect(n.Name+" answers after the cut", 10*time.Second, func() error {
		_, err := n.call(s.t.Context(), http.MethodGet, "/api/v1/query?query=vector(1)", "")
		return err
	})
}

func expectError(err error, otherwise string) error {
	if err == nil {
		return errors.New(otherwise)
	}
	return nil
}

func together(checks []func() error) (all error) {
	results := make(chan error)
	for _, check := range checks {
		go func() { results <- check() }()
	}
	for range checks {
		all = errors.Join(all, <-results)
	}
	return all
}

// outlastReadiness waits until a node that says "ready" in vain would have been noticed.
func outlastReadiness() { time.Sleep(readyInVainMax + 4*time.Second) }

// cutLink separates a follower from a leader. Both still reach all others.
func cutLink(s *storm, n *node) {
	s.separate(allPackets, n, s.leader())
	outlastReadiness()
	s.heal()
}

func cutOutgoing(s *storm, n *node) {
	for _, o := range s.others(n) {
		s.drop(allPackets, o, n)
	}
	outlastReadiness()
	s.heal()
}

func cutIncoming(s *storm, n *node) {
	s.drop(allPackets, n, s.others(n)...)
	outlastReadiness()
	s.heal()
}

// cutNewConnections is a reloaded firewall. A follower that restarts has no connection left.
func cutNewConnections(s *storm, n *node) {
	follower := s.follower()
	s.drop(newConnections, n, s.others(n)...)
	s.stop(follower)
	s.start(follower)
	s.expect("the others serve", 20*time.Second, s.load.served(s.others(n)...))
	outlastReadiness()
	s.heal()
}

// cutUDP lasts until silent nodes would be down. All of them work, so none is.
func cutUDP(s *storm, _ *node) {
	for _, n := range s.nodes {
		s.drop(datagrams, n, s.others(n)...)
	}
	time.Sleep(35 * time.Second)
	for _, n := range s.nodes {
		for _, o := range s.shard(n.second, n) {
			if n.sees(o, "down") == nil {
				s.failf("without UDP %s says that %s is down", n, o)
			}
		}
	}
	s.heal()
}

// fillDisk leaves less than the reserve, or less than its last quarter.
func fillDisk(s *storm, n *node) {
	defer s.fill(n, []int64{96, 24}[s.dice.IntN(2)])()
	outlastReadiness()
	s.expect("the others go on", deafMax, s.load.served(s.others(n)...))
}

// fillAllDisks stops writes, but not reads.
func fillAllDisks(s *storm, n *node) {
	s.refusing.Store(true)
	var undo []func()
	for _, n := range s.nodes {
		undo = append(undo, s.fill(n, 96))
	}
	s.expect("writes are refused", 15*time.Second, func() error {
		if r, err := n.send(s.t.Context(), http.MethodPut, "/kv/v1/full/key", "no"); r.status != http.StatusServiceUnavailable {
			return fmt.Errorf("a put gets %d, %v", r.status, err)
		}
		return nil
	})
	time.Sleep(3 * time.Second)
	s.expect("reads go on", 10*time.Second, func() error {
		_, err := n.rows(s.t.Context(), "kept", pagePrefix(0))
		_, failure := n.call(s.t.Context(), http.MethodGet, "/api/v1/query?query=vector(1)", "")
		return cmp.Or(err, failure)
	})
	for _, free := range undo {
		free()
	}
	s.refusing.Store(false)
}

func slowDisk(s *storm, n *node) {
	defer s.delaySyncs(n, []time.Duration{700 * time.Millisecond, 1100 * time.Millisecond}[s.dice.IntN(2)])()
	s.expect(n.Name+" hands over", 20*time.Second, func() error { return s.shard(n.second, n)[0].seesOthersLead(n) })
	s.awaitService(s.others(n)...)
	time.Sleep(3 * time.Second)
}

func replaceNode(s *storm, n *node) {
	s.kill(n)
	s.empty(n)
	s.start(n)
}

// putOldFolderBack gives a node a store that has forgotten what the node has confirmed since.
func putOldFolderBack(s *storm, n *node) {
	old := n.Folder + ".old"
	s.kill(n)
	s.must(os.CopyFS(old, os.DirFS(n.Folder)))
	s.start(n)
	s.settle()
	s.kill(n)
	s.empty(n)
	s.must(os.Rename(old, n.Folder))
	s.start(n)
}

// oddFlags would drop the history, forget and evict Redis's keys, and hide the topic.
var oddFlags = []string{
	"--retention.time=7d", "--retention.grace=0s", "--topics.database=1",
	"--redis.policies=2:durability=none 3:max-memory=1MiB,eviction=allkeys-lru",
}

// changeFlags gives other flags to all nodes but the leader, and lets one of them lead.
func changeFlags(s *storm, n *node) {
	for _, o := range s.others(n) {
		o.Flags = oddFlags
		s.restartCleanly(o)
	}
	s.stop(n)
	s.expect("the others go on", patience/3, s.load.served(s.others(n)...))
	s.verify(s.others(n)[0])
	s.start(n)
	s.awaitWhole()
	for _, o := range s.others(n) {
		o.Flags = nil
		s.stop(o)
		s.start(o)
		s.awaitWhole()
	}
}

// backUpAndRestore serves a backup as a single node, which needs all that was acknowledged before it.
func backUpAndRestore(s *storm, n *node) {
	restored := s.newSingleNode("restored")
	repository := restored.Folder + ".backups"
	began := time.Now()
	err := s.backUp(n, repository)
	if err == nil {
		err = s.varve("restore", "--from="+repository, "--storage.path="+restored.Folder)
	}
	if err == nil {
		err = s.varve("check", "--storage.path="+restored.Folder)
	}
	if err != nil {
		s.failf("%v", err)
		return
	}
	s.start(restored)
	s.await("the restored node is ready", restored.ready)
	s.verifyAsOf(restored, began)
	s.stop(restored)
	s.must(errors.Join(os.RemoveAll(repository), os.RemoveAll(restored.Folder)))
}
