package join_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/join"
)

const (
	slowTables     = 10
	slowTableBytes = 200 << 10
	slowRate       = 64 << 10 // A copy takes over 30 s, and the log lasts 8 s.
)

// slowCluster has a small log and slow copies. Its last node has just lost its disk.
type slowCluster struct {
	t       *testing.T
	running []*process
	written []string
	skipped atomic.Int64 // nanoseconds

	mu       sync.Mutex
	verified map[string]int // how often the last node has read each table
	copies   int
}

func startSlow(t *testing.T, free uint64) *slowCluster {
	c := &slowCluster{t: t, verified: map[string]int{}}
	all := virtual(t, "a", "b", "c")
	all[0].tables(t, slowTables, slowTableBytes)
	for _, p := range all {
		p.log.KeepFor = 8 * time.Second
		p.options = func(o *join.Options) {
			if p.name != "a" { // The founder is copied only at first.
				o.CopyRate = slowRate
			}
			o.Now = func() time.Time { return time.Now().Add(time.Duration(c.skipped.Load())) }
			o.Free = func(string) (uint64, error) { return free, nil }
		}
	}
	c.running = startAll(all)
	for range 120 { // One node may copy the other.
		if c.running[1].logs() == nil || c.running[2].logs() == nil {
			time.Sleep(time.Second / 2)
		}
	}
	c.running[0].voting(t, 3, 0)
	must(t, c.running[2].stop())
	all[2].options = func(o *join.Options) { o.Verify = c.verify }
	c.running[2] = c.running[2].replace()
	return c
}

func (c *slowCluster) verify(ctx context.Context, folder string, sound func(string) bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copies++
	return pebblekv.VerifyExcept(ctx, folder, func(table string) bool {
		skipped := sound(table)
		if info, err := os.Stat(filepath.Join(folder, table)); err == nil && !skipped && info.Size() >= slowTableBytes {
			c.verified[table]++
		}
		return skipped
	})
}

func (c *slowCluster) writeFor(seconds int) {
	for range seconds {
		c.written = append(c.written, fmt.Sprint("entry ", len(c.written)))
		write(c.t, c.running[:2], c.written[len(c.written)-1])
		time.Sleep(time.Second)
	}
}

// joinsWith expects that the last node votes, has verified so many copies, and each table once.
func (c *slowCluster) joinsWith(copies int) {
	c.t.Helper()
	if !c.running[2].votes(c.running[0]) {
		c.t.Errorf("the node has not joined while writes went on: %+v", c.running[2].member().Progress())
	}
	c.running[2].holds(c.t, c.written...)
	c.mu.Lock()
	defer c.mu.Unlock()
	reads := 0
	for _, n := range c.verified {
		reads += n
	}
	if c.copies != copies || reads != slowTables {
		c.t.Errorf("%d copies, want %d; verified tables: %v", c.copies, copies, c.verified)
	}
}

func (c *slowCluster) logsAreShort() {
	c.t.Helper()
	for _, x := range c.running[:2] {
		if s := x.logs()[join.GroupSamples].Status(); s.Last-s.First > 12 {
			c.t.Errorf("%s keeps the entries %d to %d", x.name, s.First, s.Last)
		}
	}
}

func TestLogsWaitForASlowCopy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startSlow(t, 1<<40)
		c.writeFor(20)
		for _, x := range c.running[:2] {
			copiers, idle := x.member().Copiers()
			if len(copiers) != 1 {
				t.Errorf("%s knows the copiers %v", x.name, copiers)
			}
			for id, p := range copiers {
				if idle[id] {
					t.Errorf("%s takes the copier for idle", x.name)
				}
				if want := (p.Total - p.Done) / slowRate; p.Done == 0 || p.SecondsLeft < want-3 || p.SecondsLeft > want+3 {
					t.Errorf("%s sees %+v, want about %d s", x.name, p, want)
				}
			}
		}
		for _, g := range c.running[0].logs() { // A follower has to keep its log too.
			g.Transfer(c.running[1].member().ID())
		}
		c.writeFor(30)
		c.joinsWith(1)
		c.logsAreShort()
	})
}

// The logs do not wait on a disk without room.
func TestCopyThatOutlastsTheLogsFetchesOnlyNewFiles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startSlow(t, 0)
		c.writeFor(25)
		c.logsAreShort()
		c.writeFor(35)
		c.joinsWith(2)
		if received := c.running[2].received.Load(); received > slowTableBytes {
			t.Errorf("the second copy has received %d bytes", received)
		}
	})
}

func TestLogsGiveUpACopierThatHasStopped(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startSlow(t, 1<<40)
		c.writeFor(20)
		must(t, c.running[2].stop())
		time.Sleep(2 * time.Second)
		c.skipped.Store(int64(10 * time.Minute))
		c.writeFor(5)
		c.logsAreShort()
	})
}

func TestInterruptedCopyReadsNoTableAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startSlow(t, 1<<40)
		c.writeFor(25)
		source := c.running[1]
		must(t, source.stop())
		// A source that read a table again would see this change, and send it.
		tables, err := filepath.Glob(filepath.Join(c.running[2].folder, "joining", "*.sst"))
		must(t, err)
		path := filepath.Join(source.folder, "store", filepath.Base(tables[3]))
		info, err := os.Stat(path)
		must(t, err)
		text, err := os.ReadFile(path)
		must(t, err)
		text[len(text)/2]++
		must(t, os.WriteFile(path, text, 0o600))
		must(t, os.Chtimes(path, time.Time{}, info.ModTime()))
		c.running[1] = source.start()
		c.writeFor(6)
		if from := c.running[2].member().Progress().From; from != source.address {
			t.Errorf("the node goes on with %q", from)
		}
		must(t, c.running[2].stop())
		c.running[2] = c.running[2].start()
		c.writeFor(25)
		c.joinsWith(1)
	})
}

//test:unraced
func TestCopyLeavesOutTheLogThatWasKept(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const entries, entryBytes = 48, 1 << 20
		all := virtual(t, "a", "b", "c")
		for _, p := range all {
			p.log.KeepBytes = 64 << 20
		}
		running := startThree(t, all)
		must(t, running[2].stop())
		filling := make([]byte, entryBytes)
		random := rand.NewChaCha8([32]byte{})
		for i := range entries {
			_, _ = random.Read(filling)
			_, err := running[0].logs()[join.GroupValues].Propose(t.Context(), fmt.Appendf(nil, "large %d\n%s", i, filling), nil)
			must(t, err)
		}
		running[1].mu.Lock()
		_, upper := log.EntrySpan(join.GroupValues, 1<<60)
		running[1].store.Disk().Garbage(upper, 1<<30) // A compaction sorts the entries into tables of their own.
		running[1].mu.Unlock()
		time.Sleep(3 * time.Second)
		running[2] = running[2].replace()
		running[2].holds(t, "old", "one")
		running[2].voting(t, 3, 0)
		if copied := all[2].copied.Load(); copied > entries*entryBytes*3/4 {
			t.Errorf("the copy has %d bytes, and the logs %d", copied, entries*entryBytes)
		}
		must(t, running[2].whole())
		running[2] = all[2].start()
		write(t, running, "two")
		running[2].holds(t, "two")
		for i := range entries {
			_, err := running[2].store.Get(rowKey(join.GroupValues, fmt.Sprint("large ", i)))
			must(t, err)
		}
		for _, g := range running[2].logs() {
			must(t, g.Read(g.First(), g.Status().Applied, func(uint64, []byte, bool) bool { return true }))
		}
	})
}
