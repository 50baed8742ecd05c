package transfer

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	promtsdb "github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/tombstones"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// deleteListed deletes what the status lists, as a user would.
func (s *stored) deleteListed(t *testing.T, k *Takeover) {
	for _, r := range k.snapshot().Unrepeated {
		selectors, times, err := r.parse()
		noError(t, err)
		noError(t, s.Delete(t.Context(), selectors, times.min, times.max))
		noError(t, k.Deleted())
	}
}

// dying is a Destination whose process ends.
type dying struct {
	*stored
	batches int // that it stores
}

func (d *dying) Append(ctx context.Context, b *series.Batch) (series.Outcome, error) {
	outcome, err := d.stored.Append(ctx, b)
	if d.batches--; d.batches == 0 {
		panic("killed")
	}
	return outcome, err
}

// crash runs a takeover whose process ends after it has stored some batches.
func (s *stored) crash(t *testing.T, folder, own string, batches int) {
	k := planned(t, folder, own, &dying{s, batches})
	defer func() {
		if cause := recover(); cause != nil && cause != "killed" {
			panic(cause)
		}
	}()
	if k.Incomplete() != nil {
		noError(t, k.attempt(t.Context(), true))
	}
}

// backfill adds a block with a sample a minute, as promtool does. Its values differ from those of write by offset.
func (p *peer) backfill(name string, from, to int64, offset float64) {
	w, err := promtsdb.NewBlockWriter(slog.New(slog.DiscardHandler), p.folder, 1000*hour)
	noError(p.t, err)
	defer w.Close()
	app := w.Appender(p.t.Context())
	for at := from; at < to; at += minute {
		_, err := app.Append(0, labels.FromStrings("__name__", name), dataStart.UnixMilli()+at, float64(at)+offset)
		noError(p.t, err)
	}
	noError(p.t, app.Commit())
	_, err = w.Flush(p.t.Context())
	noError(p.t, err)
}

// expire removes the block that ends first, as the retention does.
func (p *peer) expire() {
	p.start()
	blocks := slices.Clone(p.db.Blocks())
	p.stop()
	if len(blocks) > 1 {
		oldest := slices.MinFunc(blocks, func(x, y *promtsdb.Block) int { return int(x.MaxTime() - y.MaxTime()) })
		noError(p.t, os.RemoveAll(oldest.Dir()))
	}
}

// remove removes the block of some times, as a user does with a damaged one.
func (p *peer) remove(from, to int64) {
	p.start()
	blocks := slices.Clone(p.db.Blocks())
	p.stop()
	for _, b := range blocks {
		if b.MinTime() == dataStart.UnixMilli()+from && b.MaxTime() == dataStart.UnixMilli()+to {
			noError(p.t, os.RemoveAll(b.Dir()))
		}
	}
	p.start()
	p.stop()
}

// purge deletes samples and leaves no tombstone.
func (p *peer) purge(name string, from, to int64) {
	p.start()
	p.delete(name, from, to)
	noError(p.t, p.db.CleanTombstones())
	p.stop()
}

//test:unraced
func TestAWayBackHidesNoDifference(t *testing.T) {
	type scene struct {
		*peer
		to  *stored
		own string
	}
	cases := map[string]struct {
		first, between func(scene) // nil for a whole takeover
		want           string
	}{
		"crash": {
			first:   func(s scene) { s.to.crash(s.t, s.folder, s.own, 2) },
			between: func(s scene) { s.purge("a", 4*hour, 4*hour+9*minute) },
		},
		"crash, and a sample of the node": {
			first: func(s scene) {
				s.to.crash(s.t, s.folder, s.own, 2)
				s.to.writeOwn(s.t, "own", 5*hour)
			},
			between: func(s scene) { s.purge("a", 4*hour, 4*hour+9*minute) },
			want:    "warning changed_in_prometheus 11 4..6",
		},
		"another value": {between: func(s scene) {
			s.purge("a", 2*hour, 2*hour+9*minute)
			s.backfill("a", 2*hour, 2*hour+10*minute, -1)
		}},
		"another value than the node's own": {
			between: func(s scene) {
				s.to.writeOwn(s.t, "own", 2*hour)
				s.backfill("own", 2*hour, 2*hour+1, -9*hour)
			},
			want: "lost conflicting_values 1 2..4",
		},
		"a block over the head": {
			between: func(s scene) { s.backfill("c", 6*hour, 7*hour, 0) },
			want:    "lost deleted_in_prometheus 120 6..8",
		},
		"an overlapping block is removed": {
			first: func(s scene) {
				s.backfill("c", 2*hour, 3*hour, 0)
				s.to.takeOver(s.t, s.folder, s.own)
			},
			between: func(s scene) { s.remove(2*hour, 2*hour+59*minute+1) },
			want:    "lost deleted_in_prometheus 60 2..4",
		},
		"a block is removed below a backfilled one": {
			between: func(s scene) {
				s.backfill("a", 2*hour, 3*hour, 0)
				s.remove(2*hour, 4*hour)
			},
			want: "lost deleted_in_prometheus 180 2..4",
		},
		"the log is removed": {
			between: func(s scene) {
				noError(s.t, os.RemoveAll(filepath.Join(s.folder, "wal")))
				noError(s.t, os.RemoveAll(filepath.Join(s.folder, headChunks)))
				s.start()
				s.stop()
			},
			want: "lost deleted_in_prometheus 240 6..8",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s := scene{newPeer(t, false), newStored(t), t.TempDir()}
			for from := int64(0); from < 8*hour; from += 2 * hour {
				s.write(from, from+2*hour, "a", "b")
				noError(t, s.db.Compact(t.Context()))
			}
			s.stop()
			if c.first == nil {
				s.to.takeOver(t, s.folder, s.own)
			} else {
				c.first(s)
			}
			c.between(s)
			if said := told(s.to.takeOver(t, s.folder, s.own).snapshot()); said != c.want {
				t.Errorf("got %q, want %q", said, c.want)
			}
			if got := s.to.contents(t).without(`"own"`); c.want == "" {
				got.want(t, "node", s.answer())
			} else if got.count("a")+got.count("b") != 960 {
				t.Errorf("%d samples are left of 960", got.count("a")+got.count("b"))
			}
		})
	}
}

func TestATombstoneOverTheNodesOwnSamplesIsTold(t *testing.T) {
	p, own, to := newPeer(t, false), t.TempDir(), newStored(t)
	p.write(0, 10*minute, "a", "b")
	p.stop()
	to.takeOver(t, p.folder, own)
	to.writeOwn(t, "a", 15*minute)
	kept := to.writeOwn(t, "b", 15*minute)
	p.start()
	p.write(20*minute, 30*minute, "a", "b")
	p.delete("a", 0, hour)
	p.stop()
	if said := told(to.takeOver(t, p.folder, own).snapshot()); !strings.HasPrefix(said, "warning deleted_with_prometheus 1 ") {
		t.Errorf("the status says %q", said)
	}
	maps.Copy(kept, p.answer())
	to.contents(t).want(t, "node", kept)
}

func TestABlockOverLateSamplesIsNoticed(t *testing.T) {
	p, own, to := newPeer(t, false), t.TempDir(), newStored(t)
	p.write(0, 4*hour, "a")
	noError(t, p.db.Compact(t.Context()))
	p.write(hour+hour/2, hour+hour/2+1, "late")
	p.stop()
	to.takeOver(t, p.folder, own)
	p.backfill("late", hour+hour/2, hour+hour/2+1, -1)
	if s := to.takeOver(t, p.folder, own).snapshot(); len(s.Lost) != 1 || s.Lost[0].Reason != reasonConflict {
		t.Errorf("status: %+v", s)
	}
}

func TestABlockThatEndsWithinAChunkOfTheHead(t *testing.T) {
	p, to := newPeer(t, false), newStored(t)
	p.write(0, 2*hour+10*minute, "a", "b")
	p.stop()
	noError(t, os.RemoveAll(filepath.Join(p.folder, "wbl")))
	p.backfill("a", hour, hour+5*minute, -1)
	s := to.takeOver(t, p.folder, t.TempDir()).snapshot()
	if got, want := len(to.contents(t)), len(p.answer()); got != want || !strings.HasPrefix(told(s), "lost conflicting_values 5 ") {
		t.Errorf("%d samples, want %d: %q", got, want, told(s))
	}
}

func TestLateSamplesThatOnlyAChunkOfTheHeadHas(t *testing.T) {
	for _, then := range []string{"clean", "another late sample"} {
		p, to := newPeer(t, false), newStored(t)
		p.write(0, 5*hour, "a")
		p.write(3*hour+1, 3*hour+2, "a")
		p.write(5*hour, 7*hour+10*minute, "a")
		noError(t, p.db.Compact(t.Context()))
		p.delete("a", 3*hour, 3*hour+1)
		if then == "clean" {
			noError(t, p.db.CleanTombstones())
		} else {
			p.write(7*hour+1, 7*hour+2, "a")
		}
		p.stop()
		imported, said := all(t, openFolder(t, p.folder, Filter{})), told(to.takeOver(t, p.folder, t.TempDir()).snapshot())
		imported.want(t, "import", p.answer())
		to.contents(t).want(t, "takeover", imported)
		if said != "warning revived_in_prometheus 1 2..4" {
			t.Errorf("%s: got %q", then, said)
		}
	}
}

// downsampled is a Destination whose samples have all expired by a policy.
type downsampled struct{ *stored }

type expiredQuerier struct{ storage.Querier }

func (expiredQuerier) Earliest() int64 { return math.MaxInt64 }

func (downsampled) Querier(int64, int64) (storage.Querier, error) {
	return expiredQuerier{storage.NoopQuerier()}, nil
}

func TestADeletionInDownsampledTimesIsTold(t *testing.T) {
	p, own, to := newPeer(t, false), t.TempDir(), newStored(t)
	p.write(0, 6*hour, "a")
	noError(t, p.db.Compact(t.Context()))
	p.stop()
	to.takeOver(t, p.folder, own)
	p.purge("a", 0, 2*hour-1)
	k := planned(t, p.folder, own, downsampled{to})
	noError(t, k.attempt(t.Context(), true))
	if said := told(k.snapshot()); said != "warning not_compared 1 0..2" {
		t.Errorf("got %q", said)
	}
}

func TestATombstoneWithoutAnEnd(t *testing.T) {
	all, ls := stones{}, labels.FromStrings("__name__", "a")
	all.add(ls, tombstones.Intervals{{Mint: 0, Maxt: 1}, {Mint: 5, Maxt: 6}, {Mint: 4, Maxt: math.MaxInt64}})
	if times := all[ls.String()].times; within(times, 3) || !within(times, 7) {
		t.Errorf("got %v", times)
	}
}

func TestAPartThatIsGivenUpDelaysNoDeletion(t *testing.T) {
	p, own, to := newPeer(t, false), t.TempDir(), newStored(t)
	p.write(0, 4*hour, "a", "b")
	noError(t, p.db.Compact(t.Context()))
	p.stop()
	to.takeOver(t, p.folder, own)
	p.purge("a", 0, hour-1)
	to.crash(t, p.folder, own, 2) // The head is copied, and the block is the last part.
	for range crashesMax - 1 {
		to.crash(t, p.folder, own, 1)
	}
	s := to.takeOver(t, p.folder, own).snapshot()
	if got := to.contents(t).count("a"); got != 180 || len(s.Lost) != 1 || !strings.HasPrefix(s.Lost[0].Reason, "given up") {
		t.Errorf("%d samples of a: %+v", got, s)
	}
}

func TestAComparisonIsGivenUp(t *testing.T) {
	p, own, to := newPeer(t, false), t.TempDir(), newStored(t)
	p.write(0, hour, "a")
	p.stop()
	s := to.takeOver(t, p.folder, own).loadState()
	s.Begun[comparisonName] = crashesMax
	noError(t, s.save())
	p.start()
	p.write(hour, 2*hour, "a")
	p.stop()
	if said := told(to.takeOver(t, p.folder, own).snapshot()); said != "lost not_compared 1 0..2" || to.contents(t).count("a") != 120 {
		t.Errorf("%d samples: %q", to.contents(t).count("a"), said)
	}
}

type namedTime struct {
	name string
	at   int64
}

// sampleOf returns the name and the time of a line of collected.
func sampleOf(t *testing.T, line string) (s namedTime) {
	_, err := fmt.Sscanf(line, "{__name__=%q} %d", &s.name, &s.at)
	noError(t, err)
	s.at -= dataStart.UnixMilli()
	return s
}

// TestRandomWaysBack goes back and forth between the node and Prometheus. The node loses only samples that were
// deleted, and the status tells of each sample in which the node differs from Prometheus.
//
//test:unraced
func TestRandomWaysBack(t *testing.T) {
	for seed := range seeds.Count(t, "VARVE_IMPORT_SEEDS", 2, 60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 1))
			p, own, to, owned := newPeer(t, false), t.TempDir(), newStored(t), collected{}
			for round := range 4 {
				if round == 0 || r.IntN(4) > 0 {
					p.live(r)
				}
				p.stop()
				p.meddle(r)
				before := to.contents(t)
				crashes := r.IntN(2) * r.IntN(5)
				for i := range crashes {
					to.crash(t, p.folder, own, 1+r.IntN(3)*max(0, 1-i))
				}
				if crashes == 0 || r.IntN(2) == 0 {
					checkWayBack(p, to.takeOver(t, p.folder, own).snapshot(), before, to.contents(t), owned)
				}
				for range r.IntN(3) { // The node runs, and may get a late sample.
					maps.Copy(owned, to.writeOwn(t, "a", p.now+7))
					p.now += 10 * minute
				}
				if r.IntN(6) == 0 {
					maps.Copy(owned, to.writeOwn(t, "b", r.Int64N(p.now/minute)*minute+7))
				}
				p.start()
			}
		})
	}
}

// meddle may change the folder of a Prometheus that has stopped.
func (p *peer) meddle(r *rand.Rand) {
	from := r.Int64N(p.now/minute) * minute
	to := min(p.now, from+(1+r.Int64N(20))*minute)
	switch r.IntN(10) {
	case 0:
		p.expire()
	case 1:
		p.backfill("c", from, to, float64(r.IntN(3)-1))
	case 2:
		p.purge("c", from, to)
		p.backfill("c", from, to, -1)
	case 3, 4:
		p.purge("a", from, from+r.Int64N(p.now))
	}
}

func checkWayBack(p *peer, s TakeoverStatus, before, got, owned collected) {
	t, said := p.t, told(s)
	folder := all(t, openFolder(t, p.folder, Filter{}))
	want := p.answer()
	there := map[namedTime]bool{}
	for line := range folder {
		there[sampleOf(t, line)] = true
	}
	for line := range before {
		if x := sampleOf(t, line); !got[line] && !there[x] && !within(p.deleted[x.name], x.at) {
			t.Fatalf("nobody has deleted %s; the status says %q", line, said)
		}
	}
	valueTold := strings.Contains(said, reasonConflict) || strings.Contains(said, "given up")
	for line := range want {
		if !got[line] && !valueTold {
			t.Fatalf("the node lacks %s, and says %q", line, said)
		}
	}
	for line := range got {
		x := sampleOf(t, line)
		if want[line] || owned[line] || there[x] && valueTold {
			continue
		}
		at := dataStart.UnixMilli() + x.at
		listed := slices.ContainsFunc(s.Unrepeated, func(r TakeoverRange) bool {
			_, times, _ := r.parse()
			return strings.Contains(r.Match, `"`+x.name+`"`) && times.has(at)
		})
		expired := slices.ContainsFunc(s.Warnings, func(l TakeoverLoss) bool {
			return l.Reason == "expired_in_prometheus" && slices.ContainsFunc(strings.Split(l.When, ", "), func(when string) bool {
				from, to, _ := strings.Cut(when, "..")
				_, times, _ := TakeoverRange{"a", from, to}.parse()
				return times.has(at)
			})
		})
		if !listed && !expired {
			t.Fatalf("only the node has %s (%.2f h), and says %q", line, float64(x.at)/hour, said)
		}
	}
	t.Logf("%d samples before, %d now, %d in Prometheus: %q", len(before), len(got), len(want), said)
}

func TestTombstonesOnTwoDaysOfABlock(t *testing.T) {
	p := newPeer(t, false)
	p.stop()
	p.backfill("a", 23*hour, 25*hour, 0)
	p.start()
	p.delete("a", 23*hour+10*minute, 23*hour+19*minute)
	p.delete("a", 24*hour+10*minute, 24*hour+19*minute)
	p.stop()
	to := newStored(t)
	s := to.takeOver(t, p.folder, t.TempDir()).snapshot()
	to.contents(t).want(t, "takeover", p.answer())
	all(t, openFolder(t, p.folder, Filter{})).want(t, "import", p.answer())
	if s.Samples != 100 || told(s) != "" {
		t.Errorf("status: %+v", s)
	}
}
