//go:build e2e

package storm

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// lookback is short, so that rules work again soon after a detour has begun.
const lookback = time.Minute

// TestShards grows a cluster to two shards, splits a whole tenant, moves keys, cancels a drain, drains the second shard and
// grows again, while nodes fail. It then restores a backup. The long form adds 20,000 samples a second, and the faults on both shards.
func TestShards(t *testing.T) {
	length, seed := lengthAndSeed(t)
	s := newStorm(t, seed)
	spares := s.addSpares()
	s.short = length == 0
	s.untimed = length == 0 || os.Getenv("VARVE_STORM_LIGHT") != ""
	chosen := s.chooseFaults(length > 0)
	older := os.Getenv("VARVE_OLDER")
	first := s.serving()
	for _, n := range first {
		if length > 0 {
			n.Binary = cmp.Or(older, program)
		}
	}
	s.found(flowDoor, singlesDoor, fixedDoor, bankDoor, redisClusterDoor, redisHashDoor, mongoBankDoor, mongoStagesDoor)
	s.seal()
	for _, n := range first {
		if n.Binary != program {
			s.suffer(upgrade(n))
		}
	}
	s.start(spares...)
	leave := s.door("forwarding").leave
	leave(true)
	s.order("layout", "anonymous", "--whole")
	s.grow()
	s.order("layout", "anonymous", "--split", "--by=i")
	s.churn("split", func() error { return s.rests("active", halfOfSlots) })
	s.settle()
	s.expectBalance()
	var backedUp time.Time
	s.amidMoves(func() {
		s.shakeLeaders()
		backedUp = s.backUpShards(ofSecond(s))
	})
	// A fault meets the other shard in the next round.
	order := s.dice.Perm(len(chosen))
	for i, end := 0, time.Now().Add(length); time.Now().Before(end); i++ {
		s.aimsAtSecond = (i%len(order)+i/len(order))%2 == 0
		leave(i%3 == 2)
		if f := chosen[order[i%len(order)]]; s.dice.IntN(2) == 0 {
			s.suffer(f)
		} else {
			s.amidMoves(func() { s.suffer(withMoves(f)) })
		}
		s.await("the moves end", func() error { return s.rests("active", halfOfSlots) })
	}
	s.aimsAtSecond = false
	if length > 0 {
		s.amidMoves(func() { backedUp = s.backUpShards(ofSecond(s)) })
	}
	leave(true)
	s.cancelDrain()
	s.drain(func() { leave(false) })
	s.grow()
	s.finish()
	s.restoreShards(backedUp)
}

// addSpares prepares the nodes of a second shard. It comes before any node starts.
func (s *storm) addSpares() (spares []*node) {
	s.sharded = true
	s.backups = filepath.Join(s.newDisk(), "backups")
	for _, server := range s.nodes[0].Cluster.Add(3) {
		n := s.addNode(server)
		n.second = true
		n.spare.Store(true)
		spares = append(spares, n)
	}
	return spares
}

// withMoves allows for the requests that wait for a move which the fault has stopped, and fail after 5 s.
func withMoves(f fault) fault {
	f.name += " amid moves"
	f.gentle = false
	if f.pause > 0 {
		f.pause += 5 * time.Second
	}
	return f
}

// shakeLeaders freezes the leader that is the anchor of transactions, and cuts off the one that directs moves.
// Each is away until another node leads.
func (s *storm) shakeLeaders() {
	shake := func(name string, second bool, begin, end func(*node)) {
		s.aimsAtSecond = second
		n := s.leader()
		s.aimsAtSecond = false
		s.notef("%s: %s", name, n)
		s.suffered[name]++
		s.load.rush(2 * time.Second)
		time.Sleep(time.Duration(200+s.dice.IntN(400)) * time.Millisecond)
		begin(n)
		s.await(n.Name+" is deposed", func() error { return s.shard(second, n)[0].seesOthersLead(n) })
		end(n)
	}
	shake("freeze the leader of shard 2", true, func(n *node) { s.signal(n, syscall.SIGSTOP) }, func(n *node) { s.signal(n, syscall.SIGCONT) })
	if faultNamed("cut the leader off").lacks() == "" {
		shake("cut the leader of shard 1 off", false, func(n *node) { s.separate(allPackets, n, s.others(n)...) }, func(*node) { s.heal() })
	}
}

// flowDoor sends 2,000 series at the present time, ten times a second in the long form.
func flowDoor(s *storm) *door {
	every := 100 * time.Millisecond
	if s.untimed {
		every = time.Second
	}
	turns := time.NewTicker(every)
	d := numberedDoor("flow", every/10, s.block("storm_flow", 2000, 1, time.Now(), every))
	write := d.write
	d.write = func(ctx context.Context, n *node) error {
		<-turns.C
		return write(ctx, n)
	}
	d.read = nil // a page has 200,000 samples
	d.roams = true
	d.queues = s.untimed
	d.flags = []string{"--query.lookback-delta=" + lookback.String()}
	return d
}

// singlesDoor sends requests of one series, which need only one shard.
func singlesDoor(s *storm) *door {
	return numberedDoor("singles", time.Second, s.block("storm_single", 1, 16, time.Now().Add(-time.Hour), time.Millisecond))
}

// fixedDoor writes five days once. Its queries have to get the same response ever after.
func fixedDoor(*storm) *door {
	end := time.Now().Add(-time.Hour)
	var series []prompb.TimeSeries
	for lane := range 100 {
		one := sample("storm_fixed", "lane", strconv.Itoa(lane), end.Add(-120*time.Hour).UnixMilli(), 0)
		for hour := 119; hour >= 0; hour-- {
			at := end.Add(-time.Duration(hour) * time.Hour).UnixMilli()
			one.Samples = append(one.Samples, prompb.Sample{Timestamp: at, Value: float64(lane * hour)})
		}
		series = append(series, one)
	}
	responses := map[string]string{}
	ask := func(ctx context.Context, n *node) error {
		for _, query := range []string{"sum(sum_over_time(storm_fixed[6d]))", `storm_fixed{lane=~"."}[6d]`} {
			r, err := n.call(ctx, http.MethodGet, "/api/v1/query?query="+url.QueryEscape(query)+"&time="+seconds(end.UnixMilli()), "")
			switch {
			case err != nil:
				return err
			case responses[query] == "" && strings.Contains(r.body, `"metric"`): // only while the door is prepared
				responses[query] = r.body
			case r.body != responses[query]:
				return wrongf("%s gives %.300s, before %.300s", query, r.body, responses[query])
			}
		}
		return nil
	}
	return &door{name: "fixed queries", every: time.Second, read: ask, prepare: func(ctx context.Context, n *node) error {
		if err := n.remoteWrite(ctx, series...); err != nil {
			return err
		}
		return ask(ctx, n)
	}}
}

// sharding is what a node says of all shards.
type sharding struct {
	Shards []struct {
		State, Summary       string
		Slots, Held, Erasing int
		Nodes                []struct{ Bytes float64 }
	}
	Keys []struct {
		Name, Summary string
		SlotsLeft     int
		Parts         []struct{ Shard, Slots int }
	}
}

// rests returns an error until shard 2 has a state and a number of slots, and nothing is left to move or erase.
func (s *storm) rests(state string, slots int) error {
	status, err := s.nodes[0].status()
	all := status.Sharding.Shards
	if len(all) != 2 || all[1].State != state || all[1].Slots != slots || all[0].Held+all[0].Erasing+all[1].Held+all[1].Erasing > 0 {
		return cmp.Or(err, fmt.Errorf("the shards are %+v", all))
	}
	return status.keysRest()
}

const halfOfSlots = 8192

func (s *storm) grow() {
	s.await("grow is accepted", func() error {
		err := s.varve("cluster", "grow", "--yes", "--history=all", "--url="+s.any().URL())
		if err != nil && !isolated && strings.Contains(err.Error(), "% full") {
			s.t.Skipf("the machine's disk is too full: %v", err)
		}
		return err
	})
	for _, n := range s.nodes {
		n.spare.Store(false)
	}
	s.churn("grow", func() error { return s.rests("active", halfOfSlots) })
	s.sendHome()
	s.expectHome()
	s.notef("  the keys are at home")
	s.settle()
	s.notef("  all clients are served")
	s.verify(s.nodes[0], ofSecond(s))
}

// order repeats a command of varve cluster until it is accepted.
func (s *storm) order(arguments ...string) {
	s.await(arguments[0]+" is accepted", func() error {
		return s.varve(slices.Concat([]string{"cluster"}, arguments, []string{"--yes", "--url=" + s.any().URL()})...)
	})
}

// cancelDrain pauses the moves, so that the drain cannot end first.
func (s *storm) cancelDrain() {
	s.order("drain", "--shard=2")
	s.await("the moves pause", func() error { return s.nodes[0].moves("pause") })
	s.awaitService(s.nodes...)
	s.order("cancel")
	s.await("the moves resume", func() error { return s.nodes[0].moves("resume") })
	s.churn("cancel", func() error {
		status, err := s.nodes[0].status()
		if all := status.Sharding.Shards; len(all) != 2 || all[1].State != "active" || all[1].Slots != halfOfSlots {
			return cmp.Or(err, fmt.Errorf("the shards are %+v", all))
		}
		return status.keysRest()
	})
	s.settle()
	s.verify(ofSecond(s))
}

func (n *node) moves(verb string) error {
	_, err := n.call(context.Background(), http.MethodPost, "/api/v1/admin/cluster/"+verb, "")
	return err
}

// drain calls meanwhile once it is under way.
func (s *storm) drain(meanwhile func()) {
	s.await("drain is accepted", func() error { return s.varve("cluster", "drain", "--shard=2", "--url="+ofSecond(s).URL()) })
	s.churn("drain", func() error {
		meanwhile()
		return s.rests("ended", 0)
	})
	for _, n := range s.shard(true) {
		n.spare.Store(true)
	}
	s.settle()
	s.verify(s.any())
}

// churn kills a node soon and then every 20 s, until a change of the shards is done.
func (s *storm) churn(what string, done func() error) {
	s.notef("%s", what)
	began := time.Now()
	for time.Sleep(time.Duration(s.dice.IntN(2000)) * time.Millisecond); ; {
		n := s.nodes[s.dice.IntN(len(s.nodes))]
		s.suffered["kill during a "+what]++
		s.kill(n)
		s.start(n)
		err := s.try(20*time.Second, done)
		if err == nil {
			s.notef("  the %s took %v", what, rounded(time.Since(began)))
			return
		}
		if time.Since(began) > 3*patience {
			s.fatalf("the %s does not end: %v", what, err)
		}
	}
}

var storedSamples = regexp.MustCompile(`(?m)^varve_tenant_samples_total\{.*\} (\S+)$`)

// stored returns how many samples the running processes of each shard have taken.
func (s *storm) stored() (counts map[bool]float64) {
	counts = map[bool]float64{}
	for _, n := range s.nodes {
		s.await(n.Name+" has metrics", func() error {
			r, err := n.call(s.t.Context(), http.MethodGet, "/metrics", "")
			for _, found := range storedSamples.FindAllStringSubmatch(r.body, -1) {
				count, _ := strconv.ParseFloat(found[1], 64) // a 0 fails the caller
				counts[n.second] += count
			}
			return err
		})
	}
	return counts
}

// expectBalance judges the shards' shares of new samples, and the bytes of their samples.
func (s *storm) expectBalance() {
	before := s.stored()
	var share float64
	s.expect("each shard takes 45 to 55 % of the samples", patience/3, func() error {
		time.Sleep(500 * time.Millisecond)
		now := s.stored()
		second := now[true] - before[true]
		all := second + now[false] - before[false]
		share = second / all
		if all < 6000 || share < 0.45 || share > 0.55 {
			return fmt.Errorf("shard 2 takes %v of %v", second, all)
		}
		return nil
	})
	s.expect("no disk has 1.2 times the mean", patience/3, func() error {
		s.seal()
		status, err := s.nodes[0].status()
		var most, mean float64
		for _, shard := range status.Sharding.Shards {
			var bytes float64 // Replicas flush one after another under load, so their mean counts.
			for _, n := range shard.Nodes {
				bytes += n.Bytes / float64(len(shard.Nodes))
			}
			most = max(most, bytes)
			mean += bytes / 2
		}
		if mean == 0 || most > 1.2*mean {
			return cmp.Or(err, fmt.Errorf("the shards are %+v", status.Sharding.Shards))
		}
		s.notef("  shard 2 takes %.1f %% of the samples; the fuller shard has %.2f times the mean of %.0f bytes", 100*share, most/mean, mean)
		return nil
	})
}

func ofSecond(s *storm) *node { return s.shard(true)[s.dice.IntN(3)] }

// freezeUnderQueries checks that no query at another node fails, or waits long for a frozen replica.
func freezeUnderQueries(s *storm, n *node) {
	const riseMax = 300 * time.Millisecond
	others := s.others(n)
	measure := func() (p99, withoutStalls time.Duration) {
		var took, ran []time.Duration
		for i := range 300 {
			began := time.Now()
			if _, err := others[i%len(others)].call(s.t.Context(), http.MethodGet, "/api/v1/query?query=count(storm_trouble)", ""); err != nil {
				s.failf("a query at %s fails: %v", others[i%len(others)], err)
			}
			took = append(took, time.Since(began))
			ran = append(ran, took[i]-s.stalls.total(began, time.Now()))
		}
		slices.Sort(took)
		slices.Sort(ran)
		return took[296], ran[296]
	}
	before, _ := measure()
	s.signal(n, syscall.SIGSTOP)
	during, withoutStalls := measure()
	s.signal(n, syscall.SIGCONT)
	s.notef("  p99 of queries: %v before, %v while %s is frozen (%v without stalls)", before, during, n, withoutStalls)
	if withoutStalls > before+riseMax {
		s.failf("the p99 of queries rises by more than %v", riseMax)
	}
}

func killMajority(s *storm, n *node) {
	lost := s.shard(true, n)
	s.outlastDetour(func() { s.kill(lost...) }, func() { s.start(lost...) })
}

// loseFirstShard keeps shard 1 down until shard 2 has sent the alert that says so.
func loseFirstShard(s *storm, _ *node) {
	s.refusing.Store(true)
	lost, before, began := s.shard(false), s.shardAlerts.Load(), time.Now()
	s.kill(lost...)
	s.expect("the alert on shard 1 comes", 90*time.Second, func() error {
		if s.shardAlerts.Load() == before {
			return errNotYet
		}
		return nil
	})
	s.notef("  the alert comes after %v", rounded(time.Since(began)))
	s.start(lost...)
	s.awaitService(s.nodes...)
	s.refusing.Store(false)
	s.verify(s.nodes...)
}

// cutShardOff lets a sender reach shard 2, which takes samples in the slots that it has lost.
func cutShardOff(s *storm, n *node) {
	s.outlastDetour(func() {
		for _, o := range s.shard(true) {
			s.separate(allPackets, o, s.shard(false)...)
		}
	}, func() {
		s.await("shard 2 takes samples", func() error { return attempt(s.door("singles").write, n) })
		s.heal()
	})
}

// outlastDetour takes shard 2 away until writes and alerts go on without it. It then waits until the slots are back.
func (s *storm) outlastDetour(begin, end func()) {
	const writesWait, returnWait = 45 * time.Second, 5 * time.Minute
	s.refusing.Store(true)
	begin()
	began := time.Now()
	for _, n := range s.shard(false) {
		s.expect("writes go on at "+n.Name, writesWait-time.Since(began), func() error { return attempt(s.door("history").write, n) })
	}
	s.notef("  writes go on after %v", rounded(time.Since(began)))
	fired := s.fired.Load()
	s.expect("alerts go on", lookback+2*resolvedWait, func() error {
		if s.fired.Load() == fired {
			return errNotYet
		}
		return nil
	})
	s.notef("  alerts go on after %v", rounded(time.Since(began)))
	end()
	s.awaitService(s.nodes...)
	s.refusing.Store(false)
	s.verify(s.nodes...)
	s.expect("the slots return", returnWait+2*patience, func() error { return s.rests("active", halfOfSlots) })
}
