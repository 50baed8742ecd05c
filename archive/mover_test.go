package archive

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

var errStory = errors.New("the story says no")

func TestOnlyWholeAndDueDaysAreUploaded(t *testing.T) {
	tell(t, map[string]func(*node){
		"neither young nor expired days": func(n *node) {
			for _, day := range []int{101, 100, 36, 35} {
				n.seal(day, "m", 1)
			}
			n.step("101:1 35:1", "100:1 36:1")
			if out, err := n.other("empty").Attach(n.t.Context(), "", true); len(out.Added) != 2 {
				n.t.Errorf("the receipts offer %+v: %v", out, err)
			}
		},
		"a doubted clock": func(n *node) {
			n.seal(40, "m", 1)
			n.mover.o.Believed = func() time.Time { return n.today.Add(-10 * lifecycleDay) }
			n.step("40:1", "")
		},
		"samples in memory, and the quiet hour": func(n *node) {
			n.seal(40, "m", 1)
			n.write(40, "late", 1)
			n.step("40:1", "")
			n.waitsFor("not compacted")
			n.seal(40, "later", 1)
			n.step("40:3", "")
			n.waitsFor("last hour")
			time.Sleep(time.Hour)
			n.step("", "40:3")
		},
		"missing windows": func(n *node) {
			n.seal(40, "m", 1)
			n.must(n.db.SetDownsampling([]time.Duration{time.Hour}))
			n.step("40:1", "")
			n.waitsFor("windows of 1h")
		},
		"retention at work": func(n *node) {
			n.seal(40, "m", 1)
			n.db.SetRetention(40*lifecycleDay - 12*time.Hour)
			n.step("40:1", "")
		},
		"a pending gap": func(n *node) {
			n.seal(40, "m", 1)
			n.mover.o.Awaited = func(string, int64, int64) error { return errStory }
			if n.step("40:1", ""); len(n.s3.Keys()) > 0 {
				n.t.Errorf("uploaded: %s", n.s3.Keys())
			}
		},
		"a cluster that is not ready": func(n *node) {
			n.seal(40, "m", 1)
			n.mover.o.Begin = func(context.Context, int64, int64) (Publish, error) { return n.o.Publish, errStory }
			n.step("40:1", "")
		},
		"another shard has a piece": func(n *node) {
			other := n.follower()
			other.leads, other.mover.o.Shard = true, 2
			other.seal(40, "other", 1)
			other.step("", "40:1")
			n.seal(40, "m", 1)
			n.step("", "40:1 40:1")
		},
	})
}

func TestAFailedUploadLeavesTheDayOnTheDisk(t *testing.T) {
	stories := map[string]func(*node){}
	for name, fault := range map[string]func(*node){
		"an unreachable bucket": func(n *node) { n.s3.Set(s3test.Faults{Away: true}) },
		"a changed byte":        func(n *node) { n.s3.Set(s3test.Faults{Spoil: 1}) },
		"a short rule":          func(n *node) { n.s3.Set(s3test.Faults{Expire: 60 * lifecycleDay}) },
		"a full disk":           func(n *node) { n.mover.o.Room = func(int64) error { return errStory } },
		"a refused row":         func(n *node) { n.mover.o.Publish = func(context.Context, catalog.Change) error { return errStory } },
		"a row that is gone":    func(n *node) { n.mover.o.Publish = func(context.Context, catalog.Change) error { return nil } },
		"a correction begins": func(n *node) {
			n.mover.o.Awaited = func(string, int64, int64) error {
				if len(n.s3.Keys()) > 0 {
					return errStory
				}
				return nil
			}
		},
	} {
		stories[name] = func(n *node) {
			n.seal(40, "m", 1, 2)
			healthy, room := n.mover.o, n.mover.o.Room
			fault(n)
			n.step("40:2", "")
			n.mover.o, healthy.Room = healthy, room
			n.s3.Set(s3test.Faults{Expire: 62 * lifecycleDay})
			time.Sleep(time.Hour)
			n.step("", "40:2")
		}
	}
	tell(t, stories)
}

func TestChangesDuringAnUploadAreKept(t *testing.T) {
	tell(t, map[string]func(*node){
		"a late sample before the row": func(n *node) {
			n.seal(40, "m", 1)
			n.during("raw", func() { n.seal(40, "late", 1) })
			n.step("40:2", "")
		},
		"a late sample between the row and the drop": func(n *node) {
			n.seal(40, "m", 1)
			n.during(receiptFolder, func() { n.seal(40, "late", 1) })
			for range 3 {
				n.step("40:2", "40:1")
				time.Sleep(time.Hour)
			}
		},
		"a deletion just before the row": func(n *node) {
			n.seal(40, "m", 1)
			n.seal(40, "secret", 1)
			secret := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "secret")}}
			n.mover.o.Awaited = func(string, int64, int64) (err error) {
				if len(n.s3.Keys()) > 0 {
					_, err = n.db.Delete(n.t.Context(), tsdb.Deletion{Selectors: secret, Max: math.MaxInt64})
				}
				return err
			}
			n.step("40:1", "")
		},
		"the log can void the row": func(n *node) {
			n.seal(40, "m", 1)
			n.mover.o.Publish = func(ctx context.Context, c catalog.Change) error {
				if c.IfDeleted != nil {
					return catalog.ErrVoid
				}
				return n.o.Publish(ctx, c)
			}
			n.step("40:1", "")
			n.other("empty").attach("", "")
		},
	})
}

func TestAFollowerDropsOnlyWhatAPieceHas(t *testing.T) {
	// archived has the leader archive the values 1 and 2, and returns a follower.
	archived := func(n *node, values ...float64) *node {
		n.seal(40, "m", 1, 2)
		n.downsample()
		n.step("", "40:2 40:1h")
		f := n.follower()
		f.seal(40, "m", values...)
		return f
	}
	tell(t, map[string]func(*node){
		"the same samples": func(n *node) { archived(n, 1, 2).step("", "40:2 40:1h") },
		"one sample more":  func(n *node) { archived(n, 1, 2, 3).step("40:3", "40:2 40:1h") },
		"another value":    func(n *node) { archived(n, 1, 5).step("40:2", "40:2 40:1h") },
		"another tenant": func(n *node) {
			f := archived(n, 1, 2)
			f.mover.o.TenantName = func(series.TenantID) string { return "shop" }
			f.step("40:2", "40:2 40:1h")
			time.Sleep(lifecycleDay)
			f.step("40:2", "40:2 40:1h")
			f.waitsFor("the leader")
		},
		"a missing object": func(n *node) {
			f := archived(n, 1, 2)
			for _, o := range n.rows()[0].Objects {
				putBack := n.s3.Remove("varve/" + o.Name)
				f.step("40:2", "40:2 40:1h")
				f.waitsFor("cannot read")
				putBack()
				time.Sleep(time.Hour)
			}
			f.step("", "40:2 40:1h")
		},
		"a receipt that cannot be stored": func(n *node) {
			f := archived(n, 1, 2)
			name, _, _ := receiptOf(n.rows()[0])
			n.s3.Remove("varve/" + name)
			n.during(receiptFolder, func() { n.s3.Set(s3test.Faults{Away: true}) })
			f.step("40:2", "40:2 40:1h")
		},
		"windows without samples": func(n *node) {
			same, other := n.follower(), n.follower()
			for replica, value := range map[*node]float64{n: 1, same: 1, other: 2} {
				replica.seal(40, "m", value)
				replica.thin(40)
			}
			n.step("", "40:1h")
			same.step("", "40:1h")
			other.step("40:1h", "40:1h")
		},
	})
}

func TestEqualSamplesDoNotCoverGenerationsThatTellMore(t *testing.T) {
	of := func(resolution uint8, s block.Summary) block.Generation {
		return block.Generation{ID: block.ID{Resolution: resolution}, Flushes: []block.Summary{s}}
	}
	windows := func(d block.Derived) block.Generation { return of(1, block.Summary{Derived: &d}) }
	samples, made := of(block.Raw, block.Summary{}), windows(block.Derived{Sources: []uint32{1}})
	p := planned(catalog.Piece{}, []block.Generation{samples})
	for name, generations := range map[string][]block.Generation{
		"further samples":          {samples, samples},
		"more samples":             {of(block.Raw, block.Summary{Samples: 1})},
		"more series":              {of(block.Raw, block.Summary{NewSeries: 1})},
		"more exemplars":           {of(block.Raw, block.Summary{Exemplars: 1})},
		"windows of erased series": {samples, windows(block.Derived{Sources: []uint32{1}, Partial: true})},
		"windows of other samples": {samples, made, windows(block.Derived{})},
		"only windows":             {made},
	} {
		if hasSamplesOf(p, generations) {
			t.Errorf("the piece covers %s", name)
		}
	}
	both := []block.Generation{samples, made}
	if !hasSamplesOf(p, both) || hasSamplesOf(planned(p, both[1:]), both) {
		t.Error("samples have to cover their windows, and windows must not cover their samples")
	}
}

func TestUploadsFitTheBucket(t *testing.T) {
	tell(t, map[string]func(*node){
		"a wrong archive.to": func(n *node) {
			n.archive(50, "a")
			n.emptyBucket()
			n.seal(40, "m", 1)
			n.step("40:1", "50:0 50:1h")
			n.waitsFor("archive.to")
			n.policy.Keep = 45 * lifecycleDay // Nobody misses expired objects.
			time.Sleep(time.Hour)
			n.step("", "50:0 50:1h 40:1")
		},
		"deleted samples are written again": func(n *node) {
			n.seal(40, "m", 1)
			n.step("", "40:1")
			old := n.rows()[0]
			n.archive(40, "z", old)
			n.seal(40, "m", 1)
			if n.step("", "40:1 40:0 40:1h"); n.rows()[0].Fingerprint == old.Fingerprint {
				n.t.Error("the new piece is among the replaced ones")
			}
		},
		"a stand-in waits for a longer rule": func(n *node) {
			n.seal(40, "m", 1)
			n.thin(40)
			n.keepWindows(5*time.Minute, 400)
			n.s3.Set(s3test.Faults{Expire: 101 * lifecycleDay})
			n.step("40:1h", "")
			n.wantRules("raw 101, 5m 401, 1h 401, rows 401")
			puts := n.s3.Count("PUT")
			time.Sleep(time.Hour)
			if n.step("40:1h", ""); n.s3.Count("PUT") != puts {
				n.t.Error("the day was uploaded again under the same rule")
			}
			n.s3.Set(s3test.Faults{Expire: 401 * lifecycleDay})
			time.Sleep(time.Hour)
			n.step("", "40:1h")
		},
	})
}

func TestPruningTakesOnlyRowsThatAreExpiredAndGone(t *testing.T) {
	gone := func(n *node) {
		n.archive(101, "a")
		n.archive(100, "b")
		n.emptyBucket()
	}
	tell(t, map[string]func(*node){
		"a lost day stays": func(n *node) { gone(n); n.prune("b") },
		"one object is left": func(n *node) {
			for _, o := range n.archive(101, "a").Objects {
				putBack := n.s3.Remove("varve/" + o.Name)
				n.prune("a")
				putBack()
			}
		},
		"cold objects":          func(n *node) { n.archive(101, "a"); n.s3.Set(s3test.Faults{Glacier: "/"}); n.prune("a") },
		"an unreachable bucket": func(n *node) { gone(n); n.s3.Set(s3test.Faults{Away: true}); n.prune("ab") },
		"a later width":         func(n *node) { gone(n); n.keepWindows(5*time.Minute, 400); n.prune("ab") },
		"a grace":               func(n *node) { gone(n); n.formers = []retention.Former{{}}; n.prune("ab") },
		"a tenant's policy": func(n *node) {
			gone(n)
			n.policy.Rules = retention.Rules{{Tenant: "default", Resolution: retention.Any}}
			n.prune("ab")
		},
		"a doubted clock": func(n *node) {
			gone(n)
			n.mover.o.Believed = func() time.Time { return n.today.Add(-time.Hour) }
			n.prune("ab")
		},
		"only the leader of the first shard": func(n *node) {
			gone(n)
			elsewhere := n.follower()
			elsewhere.leads, elsewhere.mover.o.Shard = true, 2
			for i, m := range []*Mover{n.follower().mover, elsewhere.mover, n.mover} {
				m.o.Quiet = time.Second
				ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
				n.must(m.Run(ctx))
				cancel()
				if pruned := len(n.rows()) == 1; pruned != (m == n.mover) {
					n.t.Fatalf("mover %d leaves %d rows", i, len(n.rows()))
				}
			}
		},
	})
}
