package shards

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/call/calltest"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/sleep"
)

// fleet has the node n1 in shard 1, and n2 and n3 in shard 2.
type fleet struct {
	t          *testing.T
	to         backup.Location
	n1, n2, n3 *node
	deletions  atomic.Uint64
}

// node has a store of one file, which names the node, its map and its last deletion.
type node struct {
	*calltest.Node
	*Service
	busy    bool
	reaches error // what Absent returns
	verify  func(context.Context) error
	taken   func() // runs at the end of a checkpoint
}

func (n *node) Term() uint64                  { return n.Group.View().Term }
func (n *node) CatchUp(context.Context) error { return nil }
func (n *node) Heard() []cluster.Member       { return nil }
func (n *node) Describe(*placement.Map)       {}
func (n *node) Absent(context.Context, placement.Number, string) error {
	return n.reaches
}

// run runs a subtest on virtual time. No node may have a checkpoint afterwards.
func run(t *testing.T, name string, test func(*fleet)) {
	t.Run(name, func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			const half = placement.Slots / 2
			c := calltest.New(t, &placement.Map{Revision: 1, Version: 1, Shards: []placement.Shard{
				{Number: 1, ID: "one", State: placement.Active, Slots: placement.Range(0, half), Nodes: []placement.Node{{Name: "n1", Address: "n1:1"}}},
				{Number: 2, ID: "two", State: placement.Active, Slots: placement.Range(half, placement.Slots), Nodes: []placement.Node{{Name: "n2", Address: "n2:1"}}},
			}})
			f := &fleet{t: t, to: backup.Location{Where: t.TempDir()}}
			f.n1 = f.start(c.Add(1))
			f.n2 = f.start(c.Add(2))
			f.n3 = f.start(c.Add(2))
			test(f)
			time.Sleep(time.Minute)
			for _, n := range []*node{f.n1, f.n2, f.n3} {
				if left, err := os.ReadDir(n.taker.Path("")); err != nil || len(left) > 0 {
					t.Errorf("%s has %v, %v", n.Name, left, err)
				}
			}
		})
	})
}

func (f *fleet) start(on *calltest.Node) *node {
	n := &node{Node: on, verify: context.Cause, taken: func() {}}
	log := slog.New(slog.DiscardHandler)
	taker := snapshot.NewTaker(snapshot.Options{
		Objects: func(string) ([]string, error) { return nil, nil }, Late: func() gap.LateWrites { return nil },
		About:  func() backup.About { return backup.About{} },
		Folder: f.t.TempDir(), Now: time.Now, Random: rand.New(rand.NewPCG(1, 2)).Uint64, Log: log,
		Verify: func(ctx context.Context, _ func(context.Context) backup.Held) error { return n.verify(ctx) },
		Damage: func() ([]string, error) { return nil, nil },
		Checkpoint: func(dir string) error {
			defer n.taken()
			text := fmt.Appendf(nil, "%s map %d deletion %d", n.Name, n.Logged().Revision, f.deletions.Load())
			return errors.Join(os.Mkdir(filepath.Join(dir, "store"), 0o750), os.WriteFile(filepath.Join(dir, "store", "table"), text, 0o600))
		},
	})
	n.Service = New(n, n.Directory, n.Client, taker, Options{
		Now: time.Now,
		To:  f.to, Barrier: n.Group.Barrier, Log: log,
		Deletions:    func() (uint64, bool) { return f.deletions.Load(), n.busy },
		KeptDeletion: func(uint64) error { return errors.New("not found") },
		Unlisted:     func(placement.Number, string) int { return 0 },
		Spares: func() []placement.Spare {
			return []placement.Spare{{Node: placement.Node{Name: "spare", Address: "spare:1"}}}
		},
		StopFirst: func(*placement.Shard) []string { return []string{"stop them"} },
	})
	n.Serve(n.Server, snapshot.OpenBackups(taker, snapshot.BackupOptions{
		To: f.to, DataFolder: f.t.TempDir(), InFirstShard: n.Shard() == placement.First, Shards: n.Service,
		Job:           backup.JobOptions{Source: "test", Now: time.Now, Random: rand.New(rand.NewPCG(3, 4)).Uint64, Log: log},
		SeveralShards: func() bool { return true },
	}).BackUp)
	return n
}

func (f *fleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Error(err)
	}
}

func (f *fleet) change(edit func(*placement.Map)) {
	_, err := f.n1.Change(f.t.Context(), func(m *placement.Map) error { edit(m); return nil })
	f.check(err)
}

// backsUp makes a backup, which has to have shard 2 from a node and both shards at a cut. It returns the name.
func (f *fleet) backsUp(second string, at Cut) string {
	f.t.Helper()
	got := f.n3.AskLeader(f.t.Context(), snapshot.Tolerance{})
	if got.Error != "" {
		f.t.Fatal(got.Error)
	}
	for i, name := range []string{"n1", second} {
		d := Download{Backup: got.Result.Name, Shard: placement.Number(i + 1), Folder: f.t.TempDir()}
		f.check(d.Run(f.t.Context(), f.to, "store"))
		text, err := os.ReadFile(filepath.Join(d.Folder, "table"))
		if want := fmt.Sprintf("%s map %d deletion %d", name, at.Revision, at.Deletions); string(text) != want {
			f.t.Errorf("shard %d has %q, %v, want %q", d.Shard, text, err, want)
		}
	}
	return got.Result.Name
}

func (f *fleet) fails(text string) {
	f.t.Helper()
	got := f.n3.AskLeader(f.t.Context(), snapshot.Tolerance{})
	manifests, _ := os.ReadDir(filepath.Join(f.to.Where, "backups"))
	if !got.Again || !strings.Contains(got.Error, text) || len(manifests) > 0 {
		f.t.Errorf("%+v and the manifests %v, want %q", got, manifests, text)
	}
}

func TestChangesDuringABackup(t *testing.T) {
	run(t, "the leader", func(f *fleet) {
		f.n2.taken = sync.OnceFunc(func() { f.n1.Group.Resign().Lead() })
		f.fails("the leader of shard 1 has changed during the backup")
		f.backsUp("n2", Cut{1, 0})
	})
	run(t, "the map", func(f *fleet) {
		f.n2.taken = sync.OnceFunc(func() {
			time.Sleep(time.Second) // Shard 1 has its checkpoint by then, so only step 3 sees the change.
			f.change(func(m *placement.Map) { m.Paused = true })
		})
		f.backsUp("n2", Cut{2, 0})
	})
	run(t, "a new shard", func(f *fleet) {
		f.n2.taken = sync.OnceFunc(func() {
			f.change(func(m *placement.Map) {
				m.Shards = append(m.Shards, placement.Shard{Number: 3, ID: "three", State: placement.Active})
			})
		})
		f.fails("a shard has begun or ended during the backup")
	})
	run(t, "a deletion", func(f *fleet) {
		f.n2.taken = func() { f.deletions.Store(1) }
		f.backsUp("n2", Cut{1, 1})
	})
	run(t, "a deletion that does not end", func(f *fleet) {
		f.n2.taken = func() { f.n2.busy = true }
		f.fails("the backup lacks shard 2: n2: a deletion is under way")
	})
	run(t, "a hold that lapses", func(f *fleet) {
		f.change(func(m *placement.Map) {
			m.Placed = []placement.Placed{{Name: placement.Name{Kind: placement.Keyspace, Name: "k"}, Parts: []placement.Part{{Shard: 2, Slots: placement.Range(0, placement.Slots)}}}}
		})
		f.n1.options.Hold = func(context.Context, []placement.Number) (func() error, error) {
			return func() error { return errors.New("a hold has lapsed") }, nil
		}
		f.fails("a hold has lapsed")
	})
}

func TestWhichNodeGivesThePart(t *testing.T) {
	run(t, "unsound", func(f *fleet) {
		f.n2.verify = func(context.Context) error { return errors.New("unreadable") }
		f.backsUp("n3", Cut{1, 0})
	})
	run(t, "without copies", func(f *fleet) {
		f.n1.options.Unlisted = func(_ placement.Number, node string) int { return strings.Count(node, "n2") }
		f.backsUp("n3", Cut{1, 0})
	})
	run(t, "none", func(f *fleet) {
		f.n2.Silent.Store(true)
		f.n3.Silent.Store(true)
		f.fails("the backup lacks shard 2: none of its nodes responds")
	})
	for silence, want := range map[time.Duration]string{partSilentMax - time.Second: "n2", partSilentMax + time.Second: "n3"} {
		run(t, fmt.Sprint("silent for ", silence), func(f *fleet) {
			f.n2.verify = func(ctx context.Context) error {
				sleep.For(ctx, time.Minute)
				f.n2.Silent.Store(true)
				defer f.n2.Silent.Store(false)
				sleep.For(ctx, silence)
				return nil
			}
			f.backsUp(want, Cut{1, 0})
		})
	}
}

func TestFramesKeepTheirBytes(t *testing.T) {
	for want, frame := range map[string]any{
		`{"stale":5,"damaged":true}`:          snapshot.Tolerance{Stale: 5, Damaged: true},
		`{"at":{"revision":1,"deletions":2}}`: partStep{At: &Cut{1, 2}},
		`{}`:                                  partStep{},
		`{"refusal":"r","warnings":["w"]}`:    partReply{Refusal: "r", Warnings: []string{"w"}},
		`{"shard":2,"backup":"b","replicas":3,"dryRun":true}`: restoreOrder{2, "b", 3, true},
		`{"shards":null,"refusal":"r"}`:                       restoreReply{Refusal: "r"},
	} {
		if got, err := call.Encode(frame); string(got) != want {
			t.Errorf("%s, %v, want %s", got, err, want)
		}
	}
}
