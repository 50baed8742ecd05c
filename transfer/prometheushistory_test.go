package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	promtsdb "github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tombstones"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const minute = 60_000

// stored is a Destination with a real database.
type stored struct {
	node
	deletes  int
	forgets  bool   // It lists no deletion, as after a thousand others.
	appended func() // may be nil
}

func newStored(t *testing.T) *stored {
	now := func() time.Time { return midnight.AddDate(0, 0, 10) } // after the longest random history
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: now, Retention: 1000 * 24 * time.Hour})
	noError(t, err)
	t.Cleanup(func() { db.Close() })
	return &stored{node: node{db: db}}
}

func (s *stored) Append(ctx context.Context, b *series.Batch) (series.Outcome, error) {
	if s.appended != nil {
		s.appended()
	}
	return s.db.Append(ctx, series.DefaultTenant, b)
}

func (s *stored) Sync(context.Context) error { return nil }
func (s *stored) Room() error                { return nil }
func (s *stored) Oldest() int64              { return math.MinInt64 }

func (s *stored) Deletions() ([]tsdb.DeletionReport, error) {
	if s.forgets {
		return nil, nil
	}
	return s.db.Deletions(series.DefaultTenant)
}

func (s *stored) Querier(mint, maxt int64) (storage.Querier, error) {
	return s.db.Querier(series.DefaultTenant, mint, maxt)
}

func (s *stored) Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) error {
	s.deletes++
	_, err := s.db.Delete(ctx, tsdb.Deletion{Selectors: selectors, Min: mint, Max: maxt})
	return err
}

// takeOver runs a takeover to its end.
func (s *stored) takeOver(t *testing.T, folder, own string) *Takeover {
	t.Helper()
	k := planned(t, folder, own, s)
	if k.Incomplete() != nil {
		noError(t, k.attempt(t.Context(), true))
	}
	return k
}

// peer is Prometheus's own database. Times are milliseconds after dataStart.
type peer struct {
	t       *testing.T
	folder  string
	starts  bool // It stores start timestamps.
	db      *promtsdb.DB
	now     int64                           // where live has ended
	deleted map[string]tombstones.Intervals // by name
}

func newPeer(t *testing.T, starts bool) *peer {
	p := &peer{t: t, folder: t.TempDir(), starts: starts, deleted: map[string]tombstones.Intervals{}}
	p.start()
	t.Cleanup(p.stop)
	return p
}

func (p *peer) start() {
	o := promtsdb.DefaultOptions()
	o.OutOfOrderTimeWindow = 3 * hour
	o.OutOfOrderCapMax = 4
	o.MaxBlockDuration = 6 * hour
	o.StripeSize = 16
	o.HeadChunksWriteBufferSize = 64 << 10
	o.NoLockfile = true
	o.EnableExemplarStorage = true
	o.MaxExemplars = 10
	if p.starts {
		o.EnableSTStorage = true
		o.FloatChunkEncoding = chunkenc.EncXOR2
	}
	var err error
	p.db, err = promtsdb.Open(p.folder, nil, nil, o, nil)
	noError(p.t, err)
	p.db.DisableCompactions()
}

func (p *peer) stop() {
	if p.db != nil {
		noError(p.t, p.db.Close())
	}
	p.db = nil
}

// kill goes on with the files as they are at this moment.
func (p *peer) kill() {
	left := p.t.TempDir()
	noError(p.t, os.CopyFS(left, os.DirFS(p.folder)))
	p.stop()
	p.folder = left
}

// write writes a sample a minute. Prometheus may refuse late ones.
func (p *peer) write(from, to int64, names ...string) {
	app := p.db.AppenderV2(p.t.Context())
	for at := from; at < to; at += minute {
		for _, name := range names {
			ls := labels.FromStrings("__name__", name)
			var err error
			if name == "latency" {
				_, err = app.Append(0, ls, 0, dataStart.UnixMilli()+at, 0, tsdbutil.GenerateTestHistogram(at/minute), nil, storage.AOptions{})
			} else {
				_, err = app.Append(0, ls, dataStart.UnixMilli()-1, dataStart.UnixMilli()+at, float64(at), nil, nil, storage.AOptions{})
			}
			if err != nil && !strings.Contains(err.Error(), "too old") {
				p.t.Fatal(err)
			}
		}
	}
	noError(p.t, app.Commit())
}

func (p *peer) delete(name string, from, to int64) {
	noError(p.t, p.db.Delete(p.t.Context(), dataStart.UnixMilli()+from, dataStart.UnixMilli()+to, named(name)...))
	p.deleted[name] = p.deleted[name].Add(tombstones.Interval{Mint: from, Maxt: to})
}

func named(name string) []*labels.Matcher {
	return []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "__name__", name)}
}

// answer starts Prometheus on its folder, and returns all that it has.
func (p *peer) answer() collected {
	p.start()
	defer p.stop()
	q, err := p.db.Querier(math.MinInt64, math.MaxInt64)
	noError(p.t, err)
	defer q.Close()
	c := collected{}
	noError(p.t, new(prometheusTSDB).readQuerier(p.t.Context(), q, Part{from: math.MinInt64, to: math.MaxInt64}, c, view{}))
	return c
}

func (c collected) count(name string) int { return len(c) - len(c.without(`"`+name+`"`)) }

// TestRandomHistoriesOfPrometheus compares a takeover and an import with Prometheus, started again on the same folder.
// VARVE_IMPORT_SEEDS sets the number of histories.
func TestRandomHistoriesOfPrometheus(t *testing.T) {
	for seed := range seeds.Count(t, "VARVE_IMPORT_SEEDS", 4, 200) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			p := newPeer(t, seed%2 == 1)
			p.live(rand.New(rand.NewPCG(uint64(seed), 0)))
			taken := newStored(t)
			status := taken.takeOver(t, p.folder, t.TempDir()).snapshot()
			imported := newNode(t)
			report := mustImport(t, openFolder(t, p.folder, Filter{}), imported.target(), Options{})
			want := p.answer()
			taken.contents(t).want(t, "takeover", want)
			imported.contents(t).want(t, "import", want)
			if report.Samples+report.Histograms != len(want) || status.Samples != len(want) || len(status.Lost) > 0 {
				t.Errorf("Prometheus has %d samples; the import says %+v, the takeover %+v", len(want), report, status)
			}
		})
	}
}

// live makes a random history, and stops or kills Prometheus.
func (p *peer) live(r *rand.Rand) {
	names := []string{"a", "b", "c", "latency"}
	now := p.now
	defer func() { p.now = now }()
	end := func() {
		if r.IntN(2) == 0 {
			p.kill()
		}
		p.stop()
	}
	for range 10 + r.IntN(15) {
		name := names[r.IntN(len(names))]
		switch step := r.IntN(12); {
		case step < 4 || now == 0:
			length := (10 + r.Int64N(170)) * minute
			p.write(now, now+length, slices.DeleteFunc(slices.Clone(names), func(string) bool { return r.IntN(4) == 0 })...)
			now += length
		case step < 6:
			from := max(0, now-r.Int64N(200)*minute) + r.Int64N(2)*minute/2
			to := min(now, from+r.Int64N(12)*minute)
			p.write(from, to, name)
		case step < 8:
			from := r.Int64N(now) * r.Int64N(2)
			p.delete(name, from, from+r.Int64N(2*now))
		case step < 10:
			noError(p.t, p.db.Compact(p.t.Context()))
		case step < 11:
			noError(p.t, p.db.CleanTombstones())
		default:
			end()
			p.start()
		}
	}
	end()
}

func TestALateSampleBringsNoDeletedSampleBack(t *testing.T) {
	for _, ending := range []string{"stop", "clean", "kill", "damaged block"} {
		t.Run(ending, func(t *testing.T) {
			p := newPeer(t, false)
			p.write(0, hour, "other", "secret")
			app := p.db.Appender(t.Context())
			_, err := app.AppendExemplar(0, labels.FromStrings("__name__", "secret"), exemplar.Exemplar{Ts: dataStart.UnixMilli(), HasTs: true})
			noError(t, err)
			noError(t, app.Commit())
			p.write(hour, 4*hour, "other")
			noError(t, p.db.Compact(t.Context()))
			p.write(hour+hour/2+1, hour+hour/2+2, "other")
			p.delete("secret", 0, 9*hour)
			want := 241
			switch ending {
			case "clean":
				noError(t, p.db.CleanTombstones())
			case "kill":
				p.kill()
			case "damaged block":
				noError(t, os.Remove(filepath.Join(p.db.Blocks()[0].Dir(), "index")))
				want = 121
			}
			p.stop()
			got := all(t, openFolder(t, p.folder, Filter{}))
			if got.count("secret") > 0 || got.count("other") != want {
				t.Errorf("%d samples of secret and %d of other, want 0 and %d", got.count("secret"), got.count("other"), want)
			}
		})
	}
}

func TestABlockThatWasReplacedIsNotRead(t *testing.T) {
	p := newPeer(t, false)
	p.write(0, 4*hour, "other", "secret")
	noError(t, p.db.Compact(t.Context()))
	parent := p.db.Blocks()[0].Dir()
	kept := t.TempDir()
	noError(t, os.CopyFS(kept, os.DirFS(parent)))
	p.delete("secret", 0, 9*hour)
	noError(t, p.db.CleanTombstones())
	p.stop()
	noError(t, os.CopyFS(parent, os.DirFS(kept)))
	all(t, openFolder(t, p.folder, Filter{})).want(t, "import", p.answer())
}

func TestSamplesDeletedInTheNodeStayDeleted(t *testing.T) {
	for _, kind := range []string{"listed", "forgotten", "older release", "state removed"} {
		t.Run(kind, func(t *testing.T) {
			p := newPeer(t, false)
			p.write(0, 30*minute, "other", "secret")
			p.stop()
			own := t.TempDir()
			to := newStored(t)
			k := to.takeOver(t, p.folder, own)
			noError(t, to.Delete(t.Context(), [][]*labels.Matcher{named("secret")}, math.MinInt64, math.MaxInt64))
			want := 5 * 60 // What Prometheus writes afterwards is new.
			switch kind {
			case "forgotten":
				noError(t, k.Deleted())
				to.forgets = true
			case "state removed":
				noError(t, k.Deleted())
				noError(t, os.Remove(filepath.Join(own, takeoverState)))
			case "older release": // The time of the deletion is the bound, and the node's clock is ahead of all samples.
				s := k.loadState()
				s.Newest = 0
				s.Compared = ""
				noError(t, s.save())
				want = 0
			}
			for _, from := range []int64{hour, 3*hour + hour/2} {
				p.start()
				p.write(from, from+2*hour+hour/2, "other", "secret")
				noError(t, p.db.Compact(t.Context()))
				p.stop()
				to.takeOver(t, p.folder, own)
			}
			if got := to.contents(t); got.count("secret") != want || got.count("other") != 330 {
				t.Errorf("%d samples of secret and %d of other, want %d and 330", got.count("secret"), got.count("other"), want)
			}
		})
	}
}

func TestSamplesDeletedInPrometheusAfterTheCopyAreDeleted(t *testing.T) {
	p := newPeer(t, false)
	p.write(0, 5*hour, "a", "b", "other")
	noError(t, p.db.Compact(t.Context()))
	p.write(2*hour+1, 2*hour+2, "a")
	p.stop()
	own := t.TempDir()
	to := newStored(t)
	to.takeOver(t, p.folder, own)
	var b series.Batch // The node's own samples: beside the deleted ones, and of a series with a further label.
	b.AddSeries(labels.FromStrings("__name__", "a"))
	b.AddSample(dataStart.UnixMilli()+5*hour, 0, 1)
	b.AddSeries(labels.FromStrings("__name__", "b", "more", "x"))
	b.AddSample(dataStart.UnixMilli()+2*hour, 0, 1)
	owned := collected{}
	noError(t, owned.Batch(&b))
	_, err := to.Append(t.Context(), &b)
	noError(t, err)

	p.start()
	p.delete("a|b", hour, 5*hour-1)
	p.stop()
	to.takeOver(t, p.folder, own)
	got := to.contents(t)
	for line := range p.answer() {
		owned[line] = true
	}
	got.want(t, "second takeover", owned)
	if got.count("b") != 61 || to.deletes != 1 {
		t.Errorf("%d samples of b after %d deletions", got.count("b"), to.deletes)
	}

	p.start()
	p.delete("a|b", hour/2, hour) // The tombstones grow, and their file does not.
	p.stop()
	to.takeOver(t, p.folder, own)
	if got := to.contents(t).count("b"); got != 31 {
		t.Errorf("%d samples of b after a longer deletion", got)
	}

	p.start()
	p.delete("other", 0, hour)
	noError(t, p.db.CleanTombstones())
	p.stop()
	if said := told(to.takeOver(t, p.folder, own).snapshot()); said != "" || to.contents(t).count("other") != 239 {
		t.Errorf("after the tombstones were cleaned: %d samples, %q", to.contents(t).count("other"), said)
	}
}

func TestTheProgressOfTheLastReleaseCounts(t *testing.T) {
	p := newPeer(t, false)
	p.write(0, 4*hour, "a")
	noError(t, p.db.Compact(t.Context()))
	p.write(2*hour+1, 2*hour+2, "a")
	b := p.db.Blocks()[0]
	p.stop()
	size, err := folderBytes(filepath.Join(p.folder, "wal"))
	noError(t, err)
	text, err := json.Marshal(map[string]any{"source": "prometheus", "target": "varve", "done": []string{
		fmt.Sprintf("head [-9223372036854775808, 9223372036854775807] %d", size),
		fmt.Sprintf("head's exemplars and metadata [-9223372036854775808, 9223372036854775807] %d", size),
		fmt.Sprintf("%s/2025-06-02 [%d, %d] %d", b.Meta().ULID, b.MinTime(), b.MaxTime()-1, b.Size()),
	}})
	noError(t, err)
	own := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(own, takeoverState), text, 0o644))
	if s := planned(t, p.folder, own, newStored(t)).snapshot(); s.State != "done" || s.Parts != 3 {
		t.Errorf("status: %+v", s)
	}
}

func TestProgressWithinTheHead(t *testing.T) {
	p := newPeer(t, false)
	var names []string
	for i := range 400 {
		names = append(names, fmt.Sprint("m", i))
	}
	p.write(0, 100*minute, names...)
	p.stop()
	to := newStored(t)
	k := planned(t, p.folder, t.TempDir(), to)
	var shown []int
	to.appended = func() { shown = append(shown, k.snapshot().Percent) }
	k.Run(t.Context())
	if !slices.Equal(shown, []int{0, 12, 25, 37}) || k.snapshot().Percent != 100 {
		t.Errorf("the percentages were %v, then %d", shown, k.snapshot().Percent)
	}
}
