//go:build e2e

package storm

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const (
	partitionWidth = 2 * time.Hour
	// sealedAfter is how long after its end a partition has to be compacted and downsampled. It waits 15 minutes
	// for late samples, and its last samples may wait ten minutes for a flush.
	sealedAfter = 25 * time.Minute
	backupsKept = 2
)

// soak is a storm on three shards with the default intervals, whose clients use a balancer.
type soak struct {
	*storm
	length   time.Duration
	balancer *balancer
	pager    *pager
	history  *history
	watch    *watch
	// veteran is never killed, so that a leak shows in it.
	veteran *node
	turn    int // chooses the shard of the next fault
}

// TestSoak loads VARVE_SHARDS_MB of history, and then runs faults for the time in VARVE_SHARDS_TIME.
func TestSoak(t *testing.T) {
	text := os.Getenv("VARVE_SHARDS_TIME")
	if text == "" {
		t.Skip("VARVE_SHARDS_TIME is not set")
	}
	length, err := time.ParseDuration(text)
	if err != nil || length < 10*time.Minute {
		t.Fatalf("VARVE_SHARDS_TIME is %q, it must be a duration of ten minutes or more", text)
	}
	bytes := int64(processtest.Number(t, "VARVE_SHARDS_MB", 3000)) * 1e6
	k := newSoak(t, 1+rand.IntN(1<<30), 6)
	k.length = length
	if !isolated || !installed("nft") {
		t.Fatal("the soak needs root, ip and nft")
	}
	k.history = newHistory(bytes, length)
	k.setFlags(
		"--storage.partition-width=2h", "--downsample.widths=5m", fmt.Sprintf("--retention.time=%ds", k.history.retention/time.Second),
		// A drain sends a third of the bytes. So it takes a fifteenth of the run.
		fmt.Sprint("--cluster.copy-rate=", bytes/3/int64(length.Seconds()/15)),
		fmt.Sprintf("--backup.schedule=%ds", max(length/8, 2*time.Minute)/time.Second), fmt.Sprint("--backup.keep=", backupsKept),
	)
	k.foundShards()
	k.loadHistory(bytes)
	k.openDoors(k.podsDoor(), k.history.door(), k.pager.canaryDoor(), keysDoor(k.storm), bankDoor(k.storm))
	k.watch = k.beginWatch()
	ended := k.runFaults()
	k.awaitRest()
	k.judge(ended)
	k.restoreLastBackup()
}

// newSoak prepares three nodes and some spares.
func newSoak(t *testing.T, seed, spares int) *soak {
	k := &soak{storm: newStorm(t, seed)}
	k.sharded = true
	k.untimed = true
	k.load = &load{s: k.storm}
	k.backups = filepath.Join(k.folder, "backups") // They are too large for a disk in memory.
	t.Cleanup(func() { k.must(os.RemoveAll(k.backups)) })
	for _, server := range k.nodes[0].Cluster.Add(spares) {
		k.addNode(server).spare.Store(true)
	}
	k.pager = newPager(k.storm)
	k.balancer = newBalancer(k.storm)
	return k
}

// setFlags gives all nodes the pager and some flags.
func (k *soak) setFlags(flags ...string) {
	for _, n := range k.nodes {
		n.Flags = slices.Concat(k.pager.flags(), []string{"--self-scrape.interval=15s"}, flags)
	}
}

// foundShards starts all nodes, and makes shards of the spares.
func (k *soak) foundShards() {
	k.start(k.nodes...)
	k.awaitWhole()
	k.growFromSpares()
	k.awaitRest()
	k.veteran = k.shards()[1].nodes[0]
}

func (k *soak) growFromSpares() {
	spares := len(k.nodes) - len(k.serving())
	k.await("the spares are listed", func() error {
		all, err := k.survey()
		if len(all.Spares) < spares {
			return cmp.Or(err, errNotYet)
		}
		return nil
	})
	k.await("grow is accepted", func() error { return k.varve("cluster", "grow", "--yes", "--history=all", "--url="+k.nodes[0].URL()) })
	for _, n := range k.nodes {
		k.await(n.Name+" is ready", n.ready)
		n.spare.Store(false)
	}
}

// openDoors gives each door one writer and one reader, behind the balancer.
func (k *soak) openDoors(doors ...*door) {
	for space, shard := range map[string]string{branches[0]: allShards, branches[2]: "2", "receipts": allShards, "kept": allShards} {
		k.await(space+" is placed", func() error { return attempt(declare(space, `{"shard":`+shard+"}"), k.nodes[0]) })
	}
	k.awaitRest()
	clients := k.balancer.checks()
	for _, d := range doors {
		if d.prepare != nil {
			k.await(d.name+" is prepared", func() error { return attempt(d.prepare, k.nodes[0]) })
		}
		d.every = max(d.every, time.Second/2)
		if verify := d.verify; verify != nil { // A gap stays listed for good, and excuses no acknowledged write.
			d.verify = func(ctx context.Context, n *node, asOf time.Time) error {
				ctx, _ = acceptingWarnings(ctx)
				return verify(ctx, n, asOf)
			}
		}
		for i, do := range []operation{d.write, d.read} {
			if do != nil {
				c := &client{door: d, node: k.balancer.front, writes: i == 0, do: k.balancer.pass(do), wake: make(chan struct{}, 1)}
				k.load.clients = append(k.load.clients, c)
				clients = append(clients, func(ctx context.Context) { c.run(ctx, k.load) })
			}
		}
	}
	k.load.doors = doors
	k.load.stopStreams = func() {}
	k.load.stopClients = k.runAll(clients)
	k.awaitService(k.balancer.front)
}

// runFaults runs each fault once in their order, and then shuffled until the time is over. It returns the end
// of a partition that has ended under load and has had the time to be compacted, or else the zero time.
func (k *soak) runFaults() (ended time.Time) {
	asked, err := regexp.Compile(os.Getenv("VARVE_STORM_FAULTS"))
	k.must(err)
	chosen := slices.DeleteFunc(slices.Clone(soakFaults), func(f soakFault) bool { return !asked.MatchString(f.name) })
	if len(chosen) == 0 {
		k.t.Skip("no fault is left to run")
	}
	end := time.Now().Add(k.length)
	ended = time.Now().Truncate(partitionWidth).Add(partitionWidth)
	if due := ended.Add(sealedAfter); k.length >= partitionWidth && end.Before(due) {
		end = due
	}
	k.notef("the faults begin, and last until %s", clock(end))
	for round := 0; round == 0 || time.Now().Before(end); round++ {
		for _, f := range chosen {
			if round == 0 || time.Now().Before(end) {
				k.inflict(f)
				k.pause(k.length / 120)
			}
		}
		k.dice.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
	}
	if time.Since(ended) < sealedAfter {
		return time.Time{}
	}
	return ended
}

// pause lets time pass, and notices a node that ends meanwhile.
func (k *soak) pause(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(time.Second, time.Until(end))) {
		k.supervise()
	}
}

// poll is expect for what takes minutes. It asks every two seconds, and reports whether an attempt has succeeded.
func (k *soak) poll(what string, limit time.Duration, attempt func() error) bool {
	for began := time.Now(); ; k.pause(2 * time.Second) {
		err := attempt()
		if err == nil {
			return true
		}
		if took := time.Since(began); took-k.stalls.total(began, time.Now()) > limit || took > 4*limit {
			k.failf("expected within %v that %s: %v", limit, what, err)
			return false
		}
	}
}

// await ends the test unless an attempt succeeds in the end. Unlike the storm's, it asks seldom, because
// the status of nine nodes is a load of its own.
func (k *soak) await(what string, attempt func() error) {
	if !k.poll(what, patience, attempt) {
		k.t.FailNow()
	}
}

func (k *soak) judge(ended time.Time) {
	k.notef("the end")
	k.pager.awaitQuiet()
	k.watch.finish()
	k.load.finish()
	k.t.Logf("the balancer: %d answers were incomplete, and said so", k.balancer.excused.Load())
	k.pager.judge()
	k.judgePartitions(ended)
	k.t.Logf("the shards have %d MB of samples at the end", k.storedBytes()/1e6)
	for _, shard := range k.shards() {
		k.verify(shard.nodes[0])
		k.expect(fmt.Sprint("the nodes of shard ", shard.number, " do not differ"), patience, func() error {
			return k.varve("cluster", "compare", "--url="+shard.nodes[0].URL())
		})
	}
}

// listedBackup is an entry of the server's list of backups.
type listedBackup struct {
	Name, Broken string
	Taken        time.Time
}

func (n *node) listBackups(ctx context.Context) ([]listedBackup, error) {
	var answer struct {
		Data struct{ Backups []listedBackup }
	}
	err := n.decode(ctx, http.MethodGet, "/api/v1/admin/backup/list", "", &answer)
	return answer.Data.Backups, err
}

// restoreLastBackup makes a new cluster of the newest scheduled backup, as the manual says.
func (k *soak) restoreLastBackup() {
	var last listedBackup
	k.await("the backups are pruned", func() error {
		all, err := k.nodes[0].listBackups(k.t.Context())
		if len(all) != backupsKept {
			return cmp.Or(err, fmt.Errorf("they are %+v", all))
		}
		last = all[len(all)-1]
		return nil
	})
	if made := len(k.watch.backups); made <= backupsKept || time.Since(last.Taken) > k.length/4+5*time.Minute {
		k.failf("%d backups were made, the last at %s", made, clock(last.Taken))
	}
	k.t.Logf("%d scheduled backups were made, and %d are left", len(k.watch.backups), backupsKept)
	k.stopAndCheck()
	k.notef("restore %s", last.Name)
	k.setFlags("--storage.partition-width=2h", "--cluster.copy-rate=0")
	for _, n := range k.nodes {
		k.empty(n)
	}
	first := k.nodes[0]
	k.must(k.varve("restore", "--from="+k.backups, "--backup="+last.Name, "--storage.path="+first.Folder))
	k.start(k.nodes...)
	k.await("the restore is accepted", func() error { return k.varve("cluster", "restore", "--yes", "--url="+first.URL()) })
	k.awaitRest()
	k.verifyAsOf(first, last.Taken.Add(-5*time.Second)) // A backup gets its time just after its checkpoints.
	k.expectReconciled(first)
}
