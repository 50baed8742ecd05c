package erase

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

const day = 24 * time.Hour

// at returns the time of a day's sample. Day 0 is 61 days before a story begins.
func at(days, sample int) int64 {
	return time.Date(1999, 11, 1+days, sample, 30, 0, 0, time.UTC).UnixMilli()
}

// world is an eraser with its bucket and its catalog.
type world struct {
	*Eraser
	t      *testing.T
	s3     *s3test.Server
	policy retention.Policy
}

func tell(t *testing.T, stories map[string]func(*world)) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) { bubble.Test(t, func(t *testing.T) { story(newWorld(t)) }) })
	}
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, s3: s3test.Serve(t, nil)}
	b, err := bucket.New("s3://metrics/varve", w.s3.Options(), nil)
	w.must(err)
	t.Cleanup(b.Close)
	rows, err := catalog.Open(memkv.New(memkv.Options{}))
	w.must(err)
	w.Eraser = New(Options{
		Uploader: &archive.Uploader{
			Bucket: b, Folder: t.TempDir(), Room: func(int64) error { return nil }, Store: func() string { return "first" },
			Retention: func() retention.History { return retention.History{Policy: w.policy} },
		},
		Catalog: rows, Folder: filepath.Join(t.TempDir(), "deletion"), Believed: time.Now, Log: slog.New(slog.DiscardHandler),
		Publish: func(_ context.Context, c catalog.Change) error { return rows.Apply(c, new(kv.Batch)) },
		Barrier: func(context.Context) error { return nil },
		Open: func(dir string, _ int64) (tsdb.Store, error) {
			return memkv.New(memkv.Options{}), os.MkdirAll(dir, 0o750)
		},
	})
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// database returns a day with hourly windows, in which each metric has the samples 0 to 2.
func (w *world) database(days int, metrics ...string) *tsdb.DB {
	ctx := w.t.Context()
	db, err := tsdb.Open(ctx, memkv.New(memkv.Options{}), tsdb.Options{Now: time.Now})
	w.must(err)
	w.t.Cleanup(func() { w.must(db.Close()) })
	var b series.Batch
	for _, metric := range metrics {
		b.AddSeries(labels.FromStrings("__name__", metric, "job", metric+"-job"))
		for i := range 3 {
			b.AddSample(at(days, i), 0, float64(i))
		}
	}
	_, err = db.Append(ctx, 0, &b)
	w.must(err)
	_, err = db.Seal(ctx)
	w.must(err)
	w.must(db.SetDownsampling([]time.Duration{time.Hour}))
	_, err = db.Downsample(ctx)
	w.must(err)
	return db
}

// upload makes a piece of a database's day, and lists it.
func (w *world) upload(tenant string, db *tsdb.DB) catalog.Piece {
	days, err := tsdb.NewOutgoing(db).Days()
	w.must(err)
	p := catalog.Piece{Tenant: tenant, Start: days[0].Start, Width: day.Milliseconds(), Shard: 2, Fingerprint: fmt.Sprint(len(w.rows()))}
	w.must(tsdb.NewOutgoing(db).Read(days[0], func(rows kv.Reader) (err error) {
		p, err = w.options.Uploader.Upload(w.t.Context(), p, rows, days[0].Generations)
		return err
	}))
	w.must(w.options.Publish(w.t.Context(), catalog.Change{Add: []catalog.Piece{p}}))
	return p
}

func (w *world) archive(days int, metrics ...string) catalog.Piece {
	return w.upload("shop", w.database(days, metrics...))
}

func (w *world) rows() []catalog.Piece { return w.options.Catalog.Snapshot().All() }

func (w *world) remove(o catalog.Object) (putBack func()) { return w.s3.Remove("varve/" + o.Name) }

func (w *world) selectors(texts ...string) [][]*labels.Matcher {
	all, err := parser.NewParser(parser.Options{}).ParseMetricSelectors(texts)
	w.must(err)
	return all
}

func (w *world) between(mint, maxt int64, selectors ...string) *Deletion {
	return w.Begin("shop", tsdb.Deletion{Tenant: 7, Selectors: w.selectors(selectors...), Min: mint, Max: maxt})
}

func (w *world) of(selectors ...string) *Deletion {
	return w.between(math.MinInt64, math.MaxInt64, selectors...)
}

// step carries a deletion out, and compares what is left.
func (w *world) step(d *Deletion, left string) api.ArchiveStep {
	w.t.Helper()
	step, err := d.Step(w.t.Context(), math.MinInt64)
	w.must(err)
	w.want(left)
	return step
}

// fails wants an error and an unchanged catalog.
func (w *world) fails(d *Deletion) {
	w.t.Helper()
	before := w.options.Catalog.Snapshot()
	if step, err := d.Step(w.t.Context(), math.MinInt64); err == nil || w.options.Catalog.Snapshot() != before {
		w.t.Fatalf("the deletion returns %+v, %v, and leaves %+v", step, err, w.rows())
	}
}

// want reads the listed objects. "ab:6 1h:ab" is a piece with 6 samples of the metrics a and b, and with their windows.
func (w *world) want(pieces string) {
	w.t.Helper()
	var got []string
	for _, p := range w.rows() {
		var objects []string
		for _, o := range p.Objects {
			if o.Resolution == block.Raw {
				objects = append(objects, fmt.Sprint(w.metricsOf(p, o), ":", o.Summary.Samples))
			} else {
				objects = append(objects, piece.Folder(o.Resolution)+":"+w.metricsOf(p, o))
			}
		}
		got = append(got, strings.Join(objects, " "))
	}
	if strings.Join(got, ", ") != pieces {
		w.t.Fatalf("the pieces are %q, want %s", got, pieces)
	}
	if _, err := os.Stat(w.options.Folder); err == nil {
		w.t.Error("the temporary store is left")
	}
}

func (w *world) metricsOf(p catalog.Piece, o catalog.Object) (names string) {
	if o.Summary.NewSeries == 0 {
		return ""
	}
	content := w.s3.Read("varve/" + o.Name)
	g := block.Generation{ID: block.ID{Resolution: o.Resolution, Start: p.Start}, Flushes: []block.Summary{o.Summary}}
	rows, err := piece.Open(func(offset, length int64) ([]byte, error) { return slices.Clone(content[offset:][:length]), nil }, o.Size, g.ID)
	w.must(err)
	for ordinal := range o.Summary.NewSeries {
		w.must(block.NewReader(rows, g).Labels([]uint32{ordinal}, func(_ int, ls series.Labels) error {
			names += string(ls.Get("__name__"))
			return nil
		}))
	}
	return names
}

func (w *world) receipts() []string {
	return slices.DeleteFunc(w.s3.Keys(), func(key string) bool { return !strings.HasPrefix(key, "varve/rows/") })
}
