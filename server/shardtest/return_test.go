package shardtest

import (
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster/placement"
)

// comeback is one way in which the store of a shard returns from the past.
type comeback struct {
	name  string
	shard int // and its only node
	how   string
}

const (
	byRestore = "restored"
	byReset   = "reset"
	byFolder  = "with an older folder"
)

var comebacks = []comeback{
	{"shard 1 restored", 1, byRestore}, {"shard 1 reset", 1, byReset},
	{"shard 2 restored", 2, byRestore}, {"shard 2 reset", 2, byReset}, {"shard 2 with an older folder", 2, byFolder},
}

// keep saves the present state of the shard, and returns what brings it back.
func (c comeback) keep(f *fleet, place backup.Location) (back func()) {
	f.t.Helper()
	folder := f.t.TempDir()
	if c.how == byRestore {
		f.backUp(1, place)
	} else {
		f.stop(c.shard)
		f.must(os.CopyFS(folder, os.DirFS(f.nodes[c.shard].folder)))
		f.start(c.shard)
		f.awaitReady(c.shard)
	}
	return func() {
		f.stop(c.shard)
		if c.how == byRestore && c.shard == 1 {
			folder, _ = f.restoredFolder(place)
		}
		if f.nodes[c.shard].folder = folder; c.how == byReset {
			f.must(f.reset(c.shard, false))
		}
		f.start(c.shard)
		if c.how == byRestore && c.shard != 1 {
			f.await("the order", func() bool { return f.ask(1, http.MethodPost, restorePath+"?shard=2", "").code == http.StatusOK })
		}
	}
}

// firstAnswer returns the first response that is not a refusal for now.
func (f *fleet) firstAnswer(i int, path string) (r response) {
	f.t.Helper()
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(20 * time.Millisecond) {
		if r = f.get(i, path); r.code != http.StatusServiceUnavailable {
			break
		}
	}
	return r
}

func TestAStoreThatReturnsIsBroughtUpToTheMap(t *testing.T) {
	for _, c := range comebacks {
		t.Run(c.name, func(t *testing.T) {
			l, place := backedUp(t, 1, 1, 1)
			withFleet(t, l, func(f *fleet) { c.run(f, place) })
		})
	}
}

func (c comeback) run(f *fleet, place backup.Location) {
	const third = 3
	own := placement.Number(c.shard)
	f.share(false)
	f.awaitMoves()
	f.writePast(1, "m", 2)
	now := time.Now()
	f.write(1, fortySeries("m", now))
	back := c.keep(f, place)

	// Of the slots that the shard gives away, some come back.
	f.form(third, third)
	from := (c.shard - 1) * placement.Slots / 2
	given, returned := placement.Range(from, from+placement.Slots/3), placement.Range(from, from+placement.Slots/8)
	f.give(given, third, true)
	f.awaitMoves()
	f.give(returned, own, false)
	f.await("the bound", func() bool { return f.current().Holds[0].Before != placement.Unbounded })
	f.bring()

	back()
	f.contains("the first count", f.firstAnswer(third, instant(`count({__name__=~"m.*"})`, now)), `"40"`)
	f.awaitReady(c.shard)
	for _, query := range []string{everything(now), instant("sum(m)", now), instant("sum(count_over_time(m[10d]))", now)} {
		f.same(third, query)
	}
	shards := f.member(c.shard).Shards()
	f.await("the erasure", func() bool { return shards.Excess(shards.Logged()).Empty() })
	f.same(c.shard, everything(now))
	f.stop(c.shard)
	if left := (moving{fleet: f}).storedSlots(c.shard).Intersect(given.Without(returned)); !left.Empty() {
		f.t.Errorf("the store keeps the slots %s", left)
	}
}
