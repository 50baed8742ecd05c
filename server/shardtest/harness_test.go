//test:slow
package shardtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/clock"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/member/membertest"
)

// reference is the number of the single node. The nodes of the cluster are n1, n2 and so on.
const reference = 0

const referenceAddress = "127.0.0.200"

// layout says with what a test begins.
type layout struct {
	// shards has the number of nodes of each shard: {3, 3} is n1 to n3, and n4 to n6. All are active,
	// and the first has all slots. A shard of one node costs a third.
	shards []int
	spares int
	// reference starts the single node too.
	reference bool
	// flags are for all nodes, and flagsOf for one. The latter count more.
	flags   []string
	flagsOf map[int][]string
	// file is the content of the configuration file.
	file string
	// ahead is how far the clocks of some nodes are ahead.
	ahead map[int]time.Duration
	// zones puts the nodes into so many zones in turn: n1 into a, n2 into b, and so on.
	zones int
	// apart is how long a message takes from one zone to another, one way. Clients are beside each node.
	apart time.Duration
	// startAfter is the time of day at which withFleet starts the nodes.
	startAfter time.Duration
	// monotonic gives the times of the nodes a monotonic reading, which those of a bubble lack.
	monotonic bool
	// bucket starts an S3 server before the nodes.
	bucket bool
	// options changes those of a node that starts. It may be nil.
	options func(*server.Options)
}

// fleet is a cluster of whole nodes.
type fleet struct {
	t       *testing.T
	layout  layout
	network *wiretest.Network
	client  http.Client
	adding  sync.Mutex // guards the growth of nodes against other goroutines
	nodes   []*node    // by number
	log     logLines
	outpost outpost // see regions_test.go
	bucket  *s3test.Server
	// slept is how long all machines have been suspended. Their wall clocks count that time, and their timers do not.
	slept atomic.Int64
}

// now is the true wall time.
func (f *fleet) now() time.Time { return time.Now().Add(time.Duration(f.slept.Load())) }

// realStart is read outside of all bubbles, so it has a monotonic reading.
var realStart = time.Now()

// readClock is time.Now on a machine whose clock is ahead.
func (f *fleet) readClock(ahead time.Duration) time.Time {
	if !f.layout.monotonic {
		return f.now().Add(ahead)
	}
	return clock.Step(realStart.Add(time.Since(realStart.Round(0))), time.Duration(f.slept.Load())+ahead)
}

// node is a machine with a folder. A test may change flags, folder and address while it is stopped.
type node struct {
	name, address, folder string
	flags                 []string
	killed, suspended     bool
	end                   context.CancelFunc // nil: stopped
	ended                 chan struct{}
	ahead                 atomic.Int64 // see setClock

	mu      sync.Mutex
	running *server.Node
	failure error // with which it has ended by itself
}

// withFleet runs a test once all members of a layout are ready.
func withFleet(t *testing.T, l layout, test func(f *fleet)) {
	inBubble(t, func(t *testing.T) {
		time.Sleep(l.startAfter)
		f := newFleet(t, l, wiretest.New(1))
		defer time.Sleep(time.Hour) // fasthttp's workers end
		defer f.stopAll()
		f.begin()
		test(f)
	})
}

func inBubble(t *testing.T, test func(t *testing.T)) {
	// The first response starts a goroutine that never ends. It must not belong to a bubble.
	new(fasthttp.ResponseHeader).Header()
	// Two collections empty the pools, which hold timers and channels of the last bubble.
	runtime.GC()
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	seeds.SetGlobal(t, seeds.Of(t))
	bubble.Test(t, test)
}

func newFleet(t *testing.T, l layout, network *wiretest.Network) *fleet {
	f := &fleet{t: t, layout: l, network: network}
	host := f.network.Host("client", "127.0.0.250")
	f.client.Transport = &http.Transport{
		DisableKeepAlives: true, DisableCompression: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
	}
	f.nodes = []*node{{name: "reference", address: referenceAddress, folder: t.TempDir()}}
	return f
}

func (f *fleet) begin() {
	if f.layout.bucket {
		f.openBucket()
	}
	if f.layout.reference {
		f.start(reference)
		defer f.awaitReady(reference)
	}
	if len(f.layout.shards) == 0 { // a region of a single node
		f.awaitReady(f.add())
		return
	}
	shards := make([][]int, len(f.layout.shards))
	for i, size := range f.layout.shards {
		for range size {
			shards[i] = append(shards[i], f.add(fmt.Sprint("--cluster.spare=", i > 0)))
		}
	}
	for range f.layout.spares {
		f.add("--cluster.spare")
	}
	f.awaitReady(shards[0]...)
	f.await("the votes of the first shard", func() bool {
		m := f.member(1)
		if m == nil { // It responds as ready a moment earlier.
			return false
		}
		s := m.Status()
		return s.Complete && len(s.Nodes) == len(shards[0]) && s.Voters >= len(shards[0])-1
	})
	time.Sleep(100 * time.Millisecond) // The founder takes writes a moment after it is complete.
	for i, nodes := range shards[1:] {
		f.form(placement.Number(i+2), nodes...)
	}
}

func (f *fleet) stopAll() {
	all := make([]int, len(f.nodes))
	for i := range all {
		all[i] = i
	}
	f.stop(all...)
	if f.t.Failed() && testing.Verbose() {
		f.t.Log(f.log.String())
	}
}

// add starts a further node with an empty folder, and returns its number.
func (f *fleet) add(flags ...string) int {
	i := len(f.nodes)
	f.adding.Lock()
	f.nodes = append(f.nodes, &node{name: fmt.Sprint("n", i), address: f.outpost.address(i), folder: f.t.TempDir(), flags: flags})
	f.adding.Unlock()
	f.outpost.added(f, f.nodes[i])
	for other := 1; other < i; other++ {
		if f.zone(other) != f.zone(i) {
			f.network.Delay(f.nodes[i].address, f.nodes[other].address, f.layout.apart)
			f.network.Delay(f.nodes[other].address, f.nodes[i].address, f.layout.apart)
		}
	}
	f.start(i)
	return i
}

// zone returns the zone that the layout gives a node, or nothing.
func (f *fleet) zone(i int) string {
	if f.layout.zones == 0 {
		return ""
	}
	return string(rune('a' + (i-1)%f.layout.zones))
}

// settings reads a node's configuration. Its cluster.join names the nodes of the first shard.
func (f *fleet) settings(i int) func() (config.Config, error) {
	n := f.nodes[i]
	args := []string{
		"--storage.path=" + n.folder, "--http.listen=" + n.address + ":7480", "--storage.memory=256MiB", "--storage.disk-reserve=0",
		"--self-scrape.interval=0", "--web.enable-admin-api",
	}
	if f.layout.file != "" {
		args = append(args, "--config.file=varve.yml")
	}
	if i != reference && len(f.layout.shards) > 0 {
		var first []string
		for number := range f.layout.shards[0] {
			first = append(first, f.outpost.address(number+1)+":7481")
		}
		args = append(args, "--cluster.join="+strings.Join(first, ","), "--cluster.listen="+n.address+":7481", "--cluster.name="+n.name)
		args = append(args, "--storage.memory-limit="+[]string{"auto", "1GiB", "512MiB"}[i%3]) // members differ
		if zone := f.zone(i); zone != "" {
			args = append(args, "--cluster.zone="+zone)
		}
	}
	args = slices.Concat(args, f.outpost.settings(n), f.layout.flags, n.flags, f.layout.flagsOf[i])
	return func() (config.Config, error) {
		return config.Load(config.Sources{Args: args, ReadFile: func(path string) ([]byte, error) {
			if path != "varve.yml" {
				return os.ReadFile(path)
			}
			return []byte(f.layout.file), nil
		}})
	}
}

// start starts stopped nodes, and does not wait for them. Like varve serve, a node begins again if it has to.
func (f *fleet) start(nodes ...int) {
	for _, i := range nodes {
		n := f.nodes[i]
		if n.killed {
			n.killed = false
			f.isolate(false, i)
		}
		load := f.settings(i)
		c, err := load()
		f.must(err)
		o := server.Options{
			Log: slog.New(slog.NewTextHandler(&f.log, nil)).With("node", n.name), Reload: load, KeepMemoryLimit: true, KeepPace: true,
			Network: f.network.Host(n.name, n.address), Disk: func(string) (used, total int64) { return 1 << 30, 1 << 40 },
			Random: seeds.Global,
		}
		o.Now = func() time.Time { return f.readClock(f.layout.ahead[i] + time.Duration(n.ahead.Load())) }
		if f.layout.options != nil {
			f.layout.options(&o)
		}
		ctx, end := context.WithCancel(context.Background())
		opened, err := server.Open(ctx, c, o)
		n.end = end
		n.ended = make(chan struct{})
		n.set(opened, err)
		go func() {
			defer close(n.ended)
			for err == nil {
				if err = opened.Serve(ctx); !errors.Is(err, server.ErrAgain) || ctx.Err() != nil {
					break
				}
				opened, err = server.Open(ctx, c, o)
				n.set(opened, nil)
			}
			n.set(nil, err)
		}()
	}
}

func (n *node) set(running *server.Node, failure error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.running = running
	n.failure = failure
}

// server returns the running node, or nil.
func (f *fleet) server(i int) *server.Node {
	n := f.nodes[i]
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.running
}

// failure waits until a node ends by itself, and returns why.
func (f *fleet) failure(i int) error {
	f.t.Helper()
	f.await("the end of "+f.nodes[i].name, func() bool { return f.server(i) == nil })
	n := f.nodes[i]
	<-n.ended
	n.end()
	n.end = nil
	return n.failure
}

// stop stops nodes cleanly, all at once.
func (f *fleet) stop(nodes ...int) {
	for _, i := range nodes {
		if n := f.nodes[i]; n.end != nil {
			n.end()
		}
	}
	for _, i := range nodes {
		n := f.nodes[i]
		if n.end == nil {
			continue
		}
		n.end = nil
		<-n.ended
		// A node that is cut off, or whose peers stop too, cannot say that it leaves.
		if err := n.failure; err != nil && !errors.Is(err, server.ErrAgain) && !strings.Contains(err.Error(), "leave the cluster") {
			f.t.Errorf("%s stopped with: %v", n.name, err)
		}
	}
}

// kill ends nodes as a loss of their machines would. They stay cut off until start.
func (f *fleet) kill(nodes ...int) {
	for _, i := range nodes {
		f.isolate(true, i)
	}
	synctest.Wait()
	copies := map[int]string{}
	for _, i := range nodes {
		// The node runs on until it has stopped. Its peers must never hear of what its copied directory lacks.
		f.network.SetDead(f.nodes[i].address, true)
		copies[i] = f.t.TempDir()
		f.must(os.CopyFS(copies[i], os.DirFS(f.nodes[i].folder)))
	}
	f.stop(nodes...)
	for i, folder := range copies {
		f.network.SetDead(f.nodes[i].address, false)
		keepBirth(f.nodes[i].folder, folder)
		f.nodes[i].folder = folder
		f.nodes[i].killed = true
	}
}

// restart stops and starts nodes, and waits until they are ready.
func (f *fleet) restart(nodes ...int) {
	f.t.Helper()
	f.stop(nodes...)
	f.start(nodes...)
	f.awaitReady(nodes...)
}

// empty stops nodes, and gives them empty folders.
func (f *fleet) empty(nodes ...int) {
	f.stop(nodes...)
	for _, i := range nodes {
		f.nodes[i].folder = f.t.TempDir()
	}
}

// cut stops the traffic between two nodes, or lets it through again.
func (f *fleet) cut(a, b int, cut bool) {
	cut = cut || f.nodes[a].killed || f.nodes[b].killed
	f.network.Cut(f.nodes[a].address, f.nodes[b].address, cut)
	f.network.Cut(f.nodes[b].address, f.nodes[a].address, cut)
}

// isolate cuts some nodes off from all others, or connects them again. Clients still reach them.
func (f *fleet) isolate(cut bool, nodes ...int) {
	for _, a := range nodes {
		f.outpost.isolate(f.nodes[a], cut)
		if f.bucket != nil {
			f.network.Cut(f.nodes[a].address, bucketHost, cut)
		}
		for b := range f.nodes {
			if !slices.Contains(nodes, b) {
				f.cut(a, b, cut)
			}
		}
	}
}

// await waits up to two minutes for a condition.
func (f *fleet) await(what string, done func() bool) {
	f.t.Helper()
	for until := time.Now().Add(2 * time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(until) {
			f.t.Fatalf("waited two minutes for %s", what)
		}
	}
}

func (f *fleet) awaitReady(nodes ...int) {
	f.t.Helper()
	for _, i := range nodes {
		f.await(f.nodes[i].name+" to be ready", func() bool {
			if f.server(i) == nil && f.nodes[i].end != nil {
				f.t.Fatalf("%s has ended: %v", f.nodes[i].name, f.failure(i))
			}
			return f.get(i, "/-/ready").code == http.StatusOK
		})
	}
}

// member returns a node's part in the cluster, or nil while the node is stopped, a spare or on its way in.
func (f *fleet) member(i int) *member.Member {
	if running := f.server(i); running != nil {
		select {
		case <-running.Ready():
			return running.Member()
		default:
		}
	}
	return nil
}

// members returns the running nodes of a shard.
func (f *fleet) members(shard placement.Number) (nodes []int) {
	for i := range f.nodes {
		if m := f.member(i); m != nil && m.Shards().Shard() == shard {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// leader waits until a node leads the samples of a shard.
func (f *fleet) leader(shard placement.Number) (leader int) {
	f.t.Helper()
	f.await(fmt.Sprint("a leader of shard ", shard), func() bool {
		var term uint64
		for _, i := range f.members(shard) {
			if m := f.member(i); m != nil && m.Term() > term {
				term = m.Term()
				leader = i
			}
		}
		return term > 0
	})
	return leader
}

// current returns the map that the first shard has logged.
func (f *fleet) current() *placement.Map {
	f.t.Helper()
	return f.member(f.leader(placement.First)).Shards().Logged()
}

// form makes a shard of spares, and waits until its nodes are ready. It gets no slots.
func (f *fleet) form(shard placement.Number, nodes ...int) {
	f.t.Helper()
	var names []string
	for _, i := range nodes {
		names = append(names, f.nodes[i].name)
	}
	f.await(fmt.Sprint("the spares ", names), func() bool {
		err := membertest.Form(f.t.Context(), f.member(f.leader(placement.First)), shard, names)
		if !errors.Is(err, membertest.ErrNoSpare) {
			f.must(err)
		}
		return err == nil
	})
	f.awaitReady(nodes...)
	f.bring()
}

// change edits the map at the first shard, and tells no other. Those learn of it from calls, or by bring.
func (f *fleet) change(edit func(next *placement.Map) error) *placement.Map {
	f.t.Helper()
	next, err := f.member(f.leader(placement.First)).Shards().Change(f.t.Context(), edit)
	f.must(err)
	return next
}

// bring has all running members log the current map. No shard may lack a majority.
func (f *fleet) bring() {
	f.t.Helper()
	first := f.member(f.leader(placement.First)).Shards()
	current := first.Logged()
	for _, shard := range current.Serving() {
		f.await(fmt.Sprint("the map at shard ", shard), func() bool {
			behind := func(i int) bool { return f.member(i).Shards().Logged().Revision < current.Revision }
			return first.Client.Bring(f.t.Context(), shard) == nil && !slices.ContainsFunc(f.members(shard), behind)
		})
	}
}

// give switches slots to a shard, and brings the map to all. With history their older samples are to move.
func (f *fleet) give(slots placement.Set, to placement.Number, history bool) {
	f.t.Helper()
	f.change(func(next *placement.Map) error { return next.Switch(slots, to, moveFrom(history)) })
	f.bring()
}

// share is give for equal ranges of slots to all active shards, in one change.
func (f *fleet) share(history bool) {
	f.t.Helper()
	f.change(func(next *placement.Map) (err error) {
		active := slices.DeleteFunc(next.Serving(), func(n placement.Number) bool { return next.Shard(n).State != placement.Active })
		for i, shard := range active {
			slots := placement.Range(i*placement.Slots/len(active), (i+1)*placement.Slots/len(active))
			err = errors.Join(err, next.Switch(slots, shard, moveFrom(history)))
		}
		return err
	})
	f.bring()
}

func moveFrom(history bool) int64 {
	if history {
		return math.MinInt64
	}
	return placement.Unbounded
}

// contains expects some texts in a response, an error or a text.
func (f *fleet) contains(what string, got any, wanted ...string) {
	f.t.Helper()
	for _, want := range wanted {
		if text := fmt.Sprint(got); !strings.Contains(text, want) {
			f.t.Errorf("%s: %.1500q lacks %q", what, text, want)
		}
	}
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// logLines is the log of all nodes.
type logLines struct {
	mu   sync.Mutex
	text strings.Builder
}

func (g *logLines) Write(line []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.text.Write(line)
}

func (g *logLines) String() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.text.String()
}
