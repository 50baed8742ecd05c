package antientropy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/changes"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

const (
	simSites = 3
	simKeys  = 8
	simSteps = 1500
	// A step takes simTick, and each site's clock is simSkew ahead of the one before, unless the world is punctual.
	simTick = 10 * time.Second
	simSkew = 60 * simTick
)

// simKeyNames are pairs of keys that share a leaf of the trees.
var simKeyNames = func() (names []string) {
	byLeaf := map[uint16]string{}
	for i := 0; len(names) < simKeys; i++ {
		name := fmt.Sprint("k", i)
		leaf := leafOf([]byte(name))
		if other, ok := byLeaf[leaf]; ok {
			names = append(names, other, name)
		}
		byLeaf[leaf] = name
	}
	return names
}()

// TestSimulation runs three sites step by step, with cuts, late and lost answers, trimmed logs and wrong clocks.
// VARVE_SIM_SEEDS says how many seeds it tries, and VARVE_SIM_WITH names the further faults of another world.
//
//test:unraced
func TestSimulation(t *testing.T) {
	worlds := []string{
		"restart,quorum,expiry,loss,trees,types", "restart,rollback,repair,expiry,death,trees,types", "restart,quorum,repair,replace",
		"restart,expiry,punctual,rules,trees,types", "restart,homes,replace,expiry,rules",
	}
	if with, ok := os.LookupEnv("VARVE_SIM_WITH"); ok {
		worlds = []string{with}
	}
	count := seeds.Count(t, "VARVE_SIM_SEEDS", 2, 200)
	first := seeds.Of(t)
	for _, with := range worlds {
		for i := 0; i < count && !t.Failed(); i++ {
			bubble.Test(t, func(t *testing.T) {
				seed := first + uint64(i)
				if complaint := simulate(seed, with); complaint != "" {
					t.Errorf("the simulation is red at try %d: %s\nVARVE_SEED=%d VARVE_SIM_WITH=%s", i+1, complaint, seed, with)
				}
			})
		}
	}
}

type simSite struct {
	*process
	picture
	slot int
	part *part
	// unseen says that the store was written since the picture was taken.
	unseen bool
	// links has what is under way from each peer.
	links   [simSites]simLink
	rescued map[rescue]bool
	// ruled is the same site with the part of the rule, which the pictures leave out.
	ruled *simSite
}

type simLink struct {
	page   *page
	sync   *fullSync
	synced delivery
	// fromFilled says that the peer was not filling when it sent the page.
	fromFilled bool
}

type simBackup struct {
	disk    kv.Store
	picture picture
}

type world struct {
	*oracle
	ctx     context.Context
	random  *rand.Rand
	with    []string
	now     time.Time
	sites   [simSites]*simSite
	backups [simSites]simBackup
	// cut says that a site cannot call another.
	cut [simSites][simSites]bool
	// reached has the sites that exchanges reach, whatever is cut.
	reached atomic.Pointer[[]*simSite]
	// serving is the site that answers a pull. While lively, it may be written between its snapshots.
	serving *simSite
	lively  bool
	values  int
	home    simHome
	// residents has the members that the keys of the rule were given.
	residents [ruleKeys][]string
	leaked    atomic.Bool
}

// newWorld returns sites that have met.
func newWorld(seed uint64, with string) *world {
	w := &world{oracle: newOracle(), ctx: context.Background(), random: rand.New(rand.NewPCG(seed, 0)), with: strings.Split(with, ",")}
	w.now = time.Now()
	w.home.owed = map[fact]bool{}
	if !w.on("punctual") {
		w.skew = simSkew
	}
	for slot := range w.sites {
		w.sites[slot] = w.newSite(slot, memkv.New(memkv.Options{}), picture{dead: map[fact]bool{}})
	}
	for _, s := range w.sites {
		w.start(s)
	}
	w.settle(w.sites[:])
	return w
}

func (w *world) start(s *simSite) {
	judgeError(s.part.start(w.ctx))
	if w.on("rules") {
		judgeError(s.ruled.part.start(w.ctx))
	}
}

func (w *world) close() {
	for _, s := range w.sites {
		s.close()
	}
}

func simulate(seed uint64, with string) (complaint string) {
	defer func() {
		if e := recover(); e != nil {
			found, ok := e.(verdict)
			if !ok {
				panic(e)
			}
			complaint = string(found)
		}
	}()
	w := newWorld(seed, with)
	defer w.close()
	for slot := range w.sites {
		w.backUp(slot)
	}
	w.lively = true
	for range simSteps {
		w.step()
	}
	w.lively = false
	w.end()
	return ""
}

func (w *world) on(fault string) bool { return slices.Contains(w.with, fault) }

func (w *world) time(slot int) time.Time { return w.now.Add(time.Duration(slot) * w.skew) }

// livelyStore lets a write come before any snapshot of a site that answers.
type livelyStore struct {
	kv.Store
	world *world
	site  *simSite
}

func (l livelyStore) Apply(b *kv.Batch, durability kv.Durability) error {
	l.site.unseen = true
	return l.Store.Apply(b, durability)
}

func (l livelyStore) Snapshot() kv.Snapshot {
	w := l.world
	if s := w.serving; s != nil && w.random.IntN(20) == 0 {
		w.serving = nil
		w.request(s, w.random.IntN(simKeys))
		w.serving = s
	}
	return l.Store.Snapshot()
}

// newSite returns a process that leads and has not started.
func (w *world) newSite(slot int, disk kv.Store, seen picture) *simSite {
	name := siteNames[slot]
	net := callFunc(func(ctx context.Context, peer string, id crdt.PartID, route string, body []byte) ([]byte, error) {
		to := w.sites[slices.Index(siteNames, peer)]
		ofQuorum := route == RouteExchange && !bytes.Equal(body, encode(nil, &exchangeRequest{}))
		if ofQuorum && !w.carries(to) || !ofQuorum && w.cut[slot][to.slot] {
			return nil, errors.New("the link is cut")
		}
		if w.lively && (route == RoutePage || route == RouteRows) {
			w.serving = to
			defer func() { w.serving = nil }()
		}
		if route == RouteBegin {
			defer synctest.Wait() // for the scan
		}
		answer, err := to.Serve(ctx, name, id, route, body)
		w.judgeTraffic(to.slot, body)
		w.judgeTraffic(slot, answer)
		return answer, err
	})
	options := Options{Name: name, Now: func() time.Time { return w.time(slot) }, Random: w.random.Uint64, PageKeys: 1 + w.random.IntN(5)}
	s := &simSite{picture: seen, slot: slot, unseen: true, rescued: map[rescue]bool{}}
	s.process = newProcess(livelyStore{disk, w, s}, net, options)
	s.disk = disk
	held := []Held{{Part: thePart, Peers: without(siteNames, name)}}
	if w.on("rules") {
		held = append(held, ruledHeld[slot])
	}
	s.Hold(held)
	s.open()
	s.part = s.findLocked(thePart)
	s.ruled = &simSite{process: s.process, slot: slot, part: s.findLocked(ruledPart)}
	return s
}

// restart replaces a site's process by one on a disk. Nothing tells it whether that is its own.
func (w *world) restart(slot int, disk kv.Store, seen picture) {
	w.sites[slot].close()
	s := w.newSite(slot, disk, seen)
	w.sites[slot] = s
	w.start(s)
	judgeError(s.inspect(func(part *crdt.Part) error {
		if part.State.Life == seen.state.Life {
			w.lose(crdt.Dot{Life: seen.state.Life, Position: seen.state.Clock().At(seen.state.Life)}, w.sites[:])
		}
		return nil
	}))
	w.observe(s, cause{})
}

func (w *world) backUp(slot int) {
	w.backups[slot] = simBackup{copyOf(w.sites[slot].disk), w.sites[slot].picture.clone()}
}

func (s *simSite) follower(peer int) *follower { return s.part.followerLocked(siteNames[peer]) }

func (w *world) step() {
	a := w.random.IntN(simSites)
	b := (a + 1 + w.random.IntN(2)) % simSites
	key := w.random.IntN(simKeys)
	s := w.sites[a]
	w.now = w.now.Add(simTick)
	switch x := w.random.IntN(1000); {
	case x < 150:
		w.request(s, key)
	case x < 160:
		w.cut[a][b] = w.random.IntN(3) == 0
	case x < 166:
		limits := changes.Limits{Age: time.Duration(w.random.IntN(200)) * simTick, Bytes: int64(w.random.IntN(2000))}
		judgeError(s.part.update(w.ctx, nil, func(tx *crdt.Tx, rows *crdt.Part) error { return rows.Log().Trim(tx.Writer, tx.Now(), limits) }))
	case x < 176:
		s.links[b].page = nil
		s.links[b].synced = nil
	case x < 179:
		w.backUp(a)
	case x < 192:
		w.fail(x-179, s, b, key)
	case x < 210 && w.on("expiry"):
		w.sweep(s)
	case x >= 210 && x < 260 && w.on("quorum"):
		w.quorum(s, w.sites[b], key)
	case w.cut[a][b]:
	case x >= 275 && x < 280 && w.on("homes"):
		w.promote(s)
	case x >= 800 && w.on("rules"):
		w.stepOfRule(s, b, key%ruleKeys)
	case x >= 260 && x < 275 && w.on("trees"):
		w.compare(s, b)
	default:
		w.advance(s, b, w.random.IntN(3) > 0)
	}
}

// fail does one of 13 things to a site.
func (w *world) fail(x int, s *simSite, b, key int) {
	a := s.slot
	// A quorum or a home outlasts the loss of one copy at a time.
	mayLose := !w.on("quorum") && !w.on("homes") || !slices.ContainsFunc(w.sites[:], func(s *simSite) bool { return s.state.Filling })
	switch {
	case x < 3 && w.on("restart"):
		w.restart(a, s.disk, s.picture)
	case x == 3 && w.on("restart"):
		clone := w.newSite(a, copyOf(s.disk), picture{})
		defer clone.close()
		judgeError(clone.part.start(w.ctx))
		judgeError(clone.inspect(func(part *crdt.Part) error {
			judge(part.State.Life != s.state.Life, "a clone beside its source keeps the life")
			return nil
		}))
	case x == 4 && w.on("rollback"): // The last write before it is under way.
		w.backUp(a)
		w.write(s, key)
		if !w.cut[b][a] && w.sites[b].links[a].page == nil {
			w.advance(w.sites[b], a, false)
		}
		fallthrough
	case x >= 5 && x < 8 && w.on("rollback"):
		w.restart(a, copyOf(w.backups[a].disk), w.backups[a].picture.clone())
	case x == 8 && w.on("repair") && mayLose:
		s.lose(key)
		judgeError(crdt.Uncheck(s.disk, keyspace.Regional))
		w.restart(a, s.disk, s.picture)
		judgeError(w.sites[a].part.check(w.ctx))
	case x >= 9 && x < 11 && w.on("repair") && mayLose && len(s.rows[key].Versions) > 0:
		s.lose(key)
		_, err := s.part.scan(w.ctx, false, &progress{})
		judgeError(err)
	case x >= 11 && w.on("replace") && mayLose:
		w.cut[a][b] = true // b may be the last that has a write.
		w.cut[simSites-a-b][b] = true
		w.restart(a, memkv.New(memkv.Options{}), picture{dead: map[fact]bool{}})
		w.noteReplaced(w.sites[a])
	}
	w.observe(w.sites[a], cause{})
}

// lose has the row of a key vanish.
func (s *simSite) lose(key int) {
	judgeError(loseRows(s.disk, simKeyNames[key]))
	s.rows[key] = crdt.Row{}
	s.dead = map[fact]bool{}
	clear(s.rescued)
}

// write runs a random command. With types, a key takes all of them, and else it is a hash.
func (w *world) write(s *simSite, key int) (made, removed []fact) {
	w.now = w.now.Add(simTick)
	w.values++
	field := fmt.Sprint("f", w.random.IntN(2))
	n := int64(1 + w.random.IntN(9))
	kinds := []string{"HSET", "DEL", "HDEL", "PEXPIRE", "HINCRBY", "HINCRBY", "HINCRBY"}
	if w.on("types") && key >= simKeys/2 {
		kinds = append(kinds, "DEL", "SET", "INCRBY", "INCRBY", "SADD", "SADD", "SREM", "ZADD", "PERSIST")
	}
	name := kinds[w.random.IntN(len(kinds))]
	if name == "PEXPIRE" && !w.on("expiry") {
		name = "HSET"
	}
	why := cause{writes: true, now: w.time(s.slot)}
	var args []any
	switch name {
	case "HSET":
		args = []any{field, w.values}
	case "SET":
		args = []any{w.values}
	case "ZADD":
		args = []any{1, field}
	case "HDEL", "SADD", "SREM":
		args = []any{field}
	case "PEXPIRE":
		args = []any{int64(1+w.random.IntN(200)) * simTick.Milliseconds()}
	case "HINCRBY":
		args = []any{field, n}
		why.adds = &increment{key: key, of: crdt.Hash, field: field, n: n}
	case "INCRBY":
		args = []any{n}
		why.adds = &increment{key: key, of: crdt.String, n: n}
	}
	if s.state.Fresh {
		return nil, nil
	}
	reply, err := s.command(thePart.Space, fmt.Sprintln(append([]any{name, simKeyNames[key]}, args...)...))
	judgeError(err)
	before := s.rows[key]
	made, removed = w.observe(s, why)
	if len(made) > 0 && (name == "SET" || name == "PEXPIRE" || name == "PERSIST") {
		w.noteDeadline(s, key, before)
	}
	adds := !slices.Contains([]string{"DEL", "HDEL", "SREM", "PEXPIRE", "PERSIST"}, name) && !strings.HasPrefix(reply, "-WRONGTYPE")
	judge(slices.ContainsFunc(made, fact.shows) == adds, "a command made no version, by which it would outlast a concurrent removal")
	return made, removed
}

func (w *world) sweep(s *simSite) {
	before := s.picture
	_, err := s.part.sweep(w.ctx)
	judgeError(err)
	w.observe(s, cause{writes: true, now: w.time(s.slot)})
	for key, row := range before.rows {
		if row.Shows() && !s.rows[key].Shows() {
			judge(!row.Present(w.time(s.slot)), "the sweep removed a key that was present")
			judgeSweep(&before, key, w.sites[:])
		}
	}
}

// compare begins a full sync that no cursor asks for.
func (w *world) compare(s *simSite, peer int) {
	s.links[peer].sync = &fullSync{follower: s.follower(peer), reason: forRequest}
	s.links[peer].synced = nil
	_, err := s.links[peer].sync.step(w.ctx)
	judgeError(err)
}

// advance makes one request to a peer, or stores one answer. It reports whether there was nothing to learn.
func (w *world) advance(s *simSite, peer int, prefersSync bool) (quiet bool) {
	l := &s.links[peer]
	f := s.follower(peer)
	if l.sync == nil && len(f.resync) > 0 {
		<-f.resync
		t, err := f.prepare(w.ctx, nil)
		if judgeError(err); f.needsSync(t.mark) {
			l.sync = &fullSync{follower: f, reason: forGap}
		}
	}
	var err error
	switch {
	case l.sync != nil && prefersSync:
		if l.synced == nil {
			l.synced, err = l.sync.step(w.ctx)
			if w.random.IntN(2) == 0 || l.synced == nil {
				break
			}
		}
		err = l.synced(w.ctx)
		l.synced = nil
		if l.sync.ended {
			l.sync = nil
		}
		w.observe(s, cause{})
	case l.page == nil:
		l.fromFilled = !w.sites[peer].state.Filling
		l.page, err = f.fetchPage(w.ctx)
	default:
		err = f.storePage(w.ctx, l.page)
		quiet = err == nil && l.page.complete && len(l.page.batch.entries) == 0 && l.sync == nil && len(f.resync) == 0
		behind := s.state.Behind()
		w.observe(s, cause{})
		if behind && err == nil {
			judgeRefill(s, l)
		}
		l.page = nil
	}
	if !errors.Is(err, errOutdated) {
		judgeError(err)
	}
	return quiet
}

// settle lets some sites follow each other until nothing changes.
func (w *world) settle(all []*simSite) {
	w.cut = [simSites][simSites]bool{}
	for round, quiet := 0, 0; quiet < 3; round++ {
		judge(round < 1000, "the sites do not come to rest")
		quiet++
		for _, s := range all {
			for _, peer := range all {
				if peer == s {
					continue
				}
				s.links[peer.slot].page = nil
				syncs := round%3 > 0 && s.links[peer.slot].sync != nil
				w.advance(s, peer.slot, syncs)
				if !w.advance(s, peer.slot, syncs) {
					quiet = 0
				}
			}
		}
	}
}

func (w *world) end() {
	all := w.sites[:]
	if w.on("death") { // The third site never comes back.
		all = all[:simSites-1]
	}
	exact := !w.on("rollback") && !w.on("repair") && !w.on("replace") && !w.on("death")
	rest := func() {
		w.settle(all)
		for range 3 {
			for _, s := range all {
				w.sweep(s)
			}
			w.settle(all)
		}
		w.judgeEnd(all, exact)
	}
	rest()
	if w.on("rules") {
		w.judgeRule(exact)
	}
	if w.on("loss") { // Rows vanish in silence, and the trees are compared.
		s := all[w.random.IntN(len(all))]
		for range 3 {
			s.lose(w.random.IntN(simKeys))
		}
		for i, s := range all {
			w.compare(s, (i+1)%len(all))
		}
		rest()
	}
}
