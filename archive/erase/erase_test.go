package erase

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

var errStory = errors.New("the story says no")

func TestADeletionTakesOnlyWhatItSelects(t *testing.T) {
	tell(t, map[string]func(*world){
		"series of one tenant": func(w *world) {
			w.upload("other", w.database(0, "a"))
			w.archive(0, "a", "b")
			last := w.archive(1, "b", "c")
			clean := w.archive(2, "b")
			if end, found, err := w.of("a", "c").Newest(w.t.Context()); !found || end != last.Start+last.Width {
				w.t.Errorf("the newest day ends at %d: %t, %v", end, found, err)
			}
			step := w.step(w.of("a", "c"), "a:3 1h:a, b:3 1h:b, b:3 1h:b, b:3 1h:b")
			if step.Days != 2 || step.Samples != 6 || w.rows()[3].Fingerprint != clean.Fingerprint {
				w.t.Errorf("%+v leaves %+v", step, w.rows())
			}
			if _, found, err := w.of("a", "c").Newest(w.t.Context()); found || err != nil {
				w.t.Errorf("after the deletion: %t, %v", found, err)
			}
		},
		"all matchers": func(w *world) {
			w.archive(0, "a", "b", "c")
			if _, found, err := w.of(`a{job=~".*b-.*"}`).Newest(w.t.Context()); found || err != nil {
				w.t.Errorf("no series matches: %t, %v", found, err)
			}
			w.step(w.of(`{__name__=~"a|b",job=~".*[ac]-.*"}`), "bc:6 1h:bc")
		},
		"both ends of the range": func(w *world) {
			for days := range 4 {
				w.archive(days, "a")
			}
			w.step(w.between(at(1, 2), at(2, 0), "a"), "a:3 1h:a, a:2 1h:a, a:2 1h:a, a:3 1h:a")
		},
		"a range between two samples": func(w *world) {
			w.archive(0, "a")
			if w.step(w.between(at(0, 0)+1, at(0, 1)-1, "a"), "a:3 1h:a"); len(w.s3.Keys()) != 2 {
				w.t.Errorf("the bucket has %s", w.s3.Keys())
			}
		},
		"two pieces with the same rest": func(w *world) {
			w.archive(0, "a", "b")
			w.archive(0, "b", "c")
			w.step(w.of("a", "c"), "b:3 1h:b, b:3 1h:b")
		},
		"all series in turn": func(w *world) {
			first := w.archive(0, "a", "b")
			w.step(w.of("a"), "b:3 1h:b")
			replaced := []string{first.Fingerprint, w.rows()[0].Fingerprint}
			w.step(w.of("b"), ":0 1h:")
			if p := w.rows()[0]; !slices.Equal(p.Replaces, replaced) || p.Shard != first.Shard || len(w.receipts()) != 2 {
				w.t.Errorf("the row is %+v, with the receipts %s", p, w.receipts())
			}
		},
		"windows of erased series": func(w *world) {
			db := w.database(0, "a", "b", "c", "d")
			raw := func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }
			db.SetLifetimes([]tsdb.Lifetime{{Applies: raw, Selectors: w.selectors("a", "b"), Keep: day}})
			db.Believe(time.Now())
			_, err := db.EraseExpired(w.t.Context())
			w.must(err)
			w.upload("shop", db)
			w.step(w.of("a"), "cd:6 1h:bcd")
			w.step(w.of("c"), "d:3 1h:bd")
			if d := w.rows()[0].Objects[1].Summary.Derived; !d.Partial || d.Apart() {
				w.t.Errorf("the windows are %+v", d)
			}
		},
	})
}

func TestADeletionSkipsOnlyObjectsThatMayBeGone(t *testing.T) {
	shortSamples := retention.Rules{{Resolution: retention.Raw, Keep: day}}
	tell(t, map[string]func(*world){
		"hidden samples are rewritten": func(w *world) {
			w.archive(0, "a", "b")
			w.policy.Keep = day
			w.step(w.of("a"), "b:3 1h:b")
		},
		"needed objects are missing or damaged": func(w *world) {
			w.policy.Keep = 61 * day
			for _, o := range w.archive(0, "a", "b").Objects {
				content := slices.Clone(w.s3.Read("varve/" + o.Name))
				putBack := w.remove(o)
				w.fails(w.of("a"))
				content[o.Trailer-1]++
				w.s3.Write("varve/"+o.Name, content)
				w.fails(w.of("a"))
				putBack()
			}
		},
		"expired samples are gone": func(w *world) {
			w.remove(w.archive(0, "a", "b").Objects[0])
			w.policy.Rules = shortSamples
			w.options.Believed = func() time.Time { return time.UnixMilli(at(1, 0)) }
			w.fails(w.of("a"))
			w.options.Believed = time.Now
			if step := w.step(w.of("a"), "1h:b"); step.Windows != 3 || !w.rows()[0].Objects[0].Summary.Derived.Partial {
				w.t.Errorf("%+v leaves %+v", step, w.rows())
			}
		},
		"expired samples are cold": func(w *world) {
			w.archive(0, "a", "b")
			w.s3.Set(s3test.Faults{Glacier: "/raw/"})
			w.fails(w.of("a"))
			w.policy.Rules = shortSamples
			w.step(w.of("a"), "1h:b")
		},
		"expired objects are unreachable": func(w *world) {
			w.archive(0, "a", "b")
			w.policy.Keep = day
			w.s3.Set(s3test.Faults{Away: true})
			w.fails(w.of("a"))
		},
		"the source of a later width is gone": func(w *world) {
			p := w.archive(0, "a", "b")
			w.policy = retention.Policy{Keep: day, Rules: retention.Rules{{Resolution: retention.Windows5m}}}
			w.remove(p.Objects[0])
			putBack := w.remove(p.Objects[1])
			w.fails(w.of("a"))
			putBack()
			w.step(w.of("a"), "1h:b")
		},
	})
}

func TestAFailedDeletionKeepsTheOldPiece(t *testing.T) {
	refuse := func(err error) func(*world) {
		return func(w *world) { w.options.Publish = func(context.Context, catalog.Change) error { return err } }
	}
	stories := map[string]func(*world){}
	for name, fault := range map[string]func(*world){
		"no archive.to":  func(w *world) { w.options.Uploader = nil },
		"an old catalog": func(w *world) { w.options.Barrier = func(context.Context) error { return errStory } },
		"a full disk":    func(w *world) { w.options.Open = func(string, int64) (tsdb.Store, error) { return nil, errStory } },
		"a changed byte": func(w *world) { w.s3.Set(s3test.Faults{Spoil: 1}) },
		"a short rule":   func(w *world) { w.s3.Set(s3test.Faults{Expire: day}) },
		"a refused row":  refuse(errStory),
		"a void row":     refuse(catalog.ErrVoid),
	} {
		stories[name] = func(w *world) {
			w.archive(0, "a", "b")
			healthy := w.options
			fault(w)
			if w.fails(w.of("a")); len(w.receipts()) > 0 {
				w.t.Errorf("attach would take %s", w.receipts())
			}
			w.options = healthy
			w.s3.Set(s3test.Faults{})
			w.step(w.of("a"), "b:3 1h:b")
		}
	}
	tell(t, stories)
}

func TestADeletionGoesOnAfterAnInterruption(t *testing.T) {
	tell(t, map[string]func(*world){
		"another deletion comes first": func(w *world) {
			w.archive(0, "a", "b", "c")
			rival := *w
			rival.Eraser = New(w.options)
			rival.options.Folder += "-rival"
			w.options.Publish = func(ctx context.Context, c catalog.Change) error {
				rival.step(rival.of("b"), "ac:6 1h:ac")
				return rival.options.Publish(ctx, c)
			}
			if step := w.step(w.of("a"), "c:3 1h:c"); step.Samples != 3 {
				w.t.Errorf("it reports %+v", step)
			}
		},
		"a kill before the receipt": func(w *world) {
			w.archive(0, "a", "b")
			w.step(w.of("a"), "b:3 1h:b")
			w.s3.Remove(w.receipts()[0])
			if w.step(w.of("a"), "b:3 1h:b"); len(w.receipts()) != 1 {
				w.t.Errorf("the receipts are %s", w.receipts())
			}
		},
		"a slow step ends after a whole day": func(w *world) {
			w.archive(0, "a", "b")
			w.archive(0, "a", "b")
			w.archive(1, "a", "b")
			publish := w.options.Publish
			w.options.Publish = func(ctx context.Context, c catalog.Change) error {
				time.Sleep(stepTime)
				return publish(ctx, c)
			}
			step := w.step(w.of("a"), "b:3 1h:b, b:3 1h:b, ab:6 1h:ab")
			if step.Resume == nil || len(w.receipts()) != 2 {
				w.t.Fatalf("%+v, with the receipts %s", step, w.receipts())
			}
			step, err := w.of("a").Step(w.t.Context(), *step.Resume)
			w.must(err)
			if w.want("b:3 1h:b, b:3 1h:b, b:3 1h:b"); step.Resume != nil || len(w.receipts()) != 3 {
				w.t.Errorf("%+v, with the receipts %s", step, w.receipts())
			}
		},
		"more days than one search takes": func(w *world) {
			w.archive(0, "a", "b")
			for days := range searchesMax {
				w.archive(1+days, "b")
			}
			w.archive(1+searchesMax, "a", "b")
			if _, found, err := w.between(math.MinInt64, at(searchesMax, 2), "a").Newest(w.t.Context()); !found {
				w.t.Errorf("the oldest day is not found: %v", err)
			}
			w.step(w.of("a"), "b:3 1h:b"+strings.Repeat(", b:3 1h:b", searchesMax+1))
		},
	})
}

func TestLoadedWindowsNameTheLoadedSamples(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		store, err := w.options.Open(w.options.Folder, 0)
		w.must(err)
		_, err = w.of("a").load(t.Context(), w.archive(0, "a"), store)
		w.must(err)
		listed, err := block.List(t.Context(), store, func(_ []byte, err error) { t.Error(err) })
		w.must(err)
		samples, windows := listed.Readable[0].ID, listed.Readable[1].Flushes[0].Derived
		if windows.Partial || !slices.Equal(windows.Sources, []uint32{samples.Generation}) {
			t.Errorf("the windows of %s are %+v", samples, windows)
		}
	})
}

func TestADamagedTemporaryStoreReplacesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		p, d := w.archive(0, "a", "b"), w.of("a")
		store, err := w.options.Open(w.options.Folder, 0)
		w.must(err)
		_, err = d.load(t.Context(), p, store)
		w.must(err)
		var damage kv.Batch
		lower, upper := block.ID{Start: p.Start, Generation: 1}.SummarySpan()
		w.must(kv.Each(store, lower, upper, func(key, _ []byte) error {
			damage.Set(slices.Clone(key), []byte("damaged"))
			return nil
		}))
		w.must(store.Apply(&damage, kv.NoSync))
		if replaced, err := d.replace(t.Context(), p, store); replaced || !strings.Contains(fmt.Sprint(err), "read the temporary store") {
			t.Errorf("the catalog has %+v: %v", w.rows(), err)
		}
	})
}
