package offline

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// flipNow is what the clock of folders reads whose bytes are changed.
var flipNow = time.Date(2026, 1, 4, 12, 0, 0, 0, time.UTC)

// stored are the samples of a folder: of each series the values by their times.
type stored map[string]map[int64]float64

// flipFolder makes a data folder whose days are sealed, flushed, and in the log, one each,
// as far as the stage has come.
func flipFolder(t *testing.T, stage int) (string, stored) {
	t.Helper()
	ctx, dir, all := t.Context(), t.TempDir(), stored{}
	store, db, _ := openParts(t, dir)
	for part := range stage + 1 {
		day := flipNow.AddDate(0, 0, part-2)
		for scrape := range int64(40) {
			var b series.Batch
			for s := range 60 {
				ls := labels.FromStrings("__name__", fmt.Sprintf("m%d", s%7), "instance", fmt.Sprintf("i%d", s))
				at, v := day.UnixMilli()-scrape*15_000, float64((scrape*int64(s+3))%97)+float64(s)/8
				b.AddSeries(ls)
				b.AddSample(at, 0, v)
				if all[ls.String()] == nil {
					all[ls.String()] = map[int64]float64{}
				}
				all[ls.String()][at] = v
			}
			if _, err := db.Append(ctx, series.DefaultTenant, &b); err != nil {
				t.Fatal(err)
			}
		}
		var err error
		switch part {
		case 0:
			_, err = db.Seal(ctx)
		case 1:
			err = db.Flush(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(db.Close(), store.Close()); err != nil {
		t.Fatal(err)
	}
	return dir, all
}

// openFolder opens what a node reads of a folder at its start.
func openFolder(ctx context.Context, dir string) (*pebblekv.Store, *tsdb.DB, error) {
	store, err := pebblekv.Open(filepath.Join(dir, config.StoreFolder), pebblekv.Options{Reserve: -1, Fatal: func(err error) { panic(err) }})
	if err != nil {
		return nil, nil, err
	}
	if _, err := tenant.Open(ctx, store, tenant.Options{}); err != nil {
		return nil, nil, errors.Join(err, store.Close())
	}
	db, err := tsdb.Open(ctx, store, tsdb.Options{Now: func() time.Time { return flipNow }})
	if err != nil {
		return nil, nil, errors.Join(err, store.Close())
	}
	return store, db, nil
}

func openParts(t *testing.T, dir string) (*pebblekv.Store, *tsdb.DB, func()) {
	t.Helper()
	store, db, err := openFolder(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	return store, db, func() {
		if err := errors.Join(db.Close(), store.Close()); err != nil {
			t.Error(err)
		}
	}
}

// readStored returns what each metric's query gives, and whether all answers are complete.
func readStored(t *testing.T, db *tsdb.DB) (found stored, complete bool) {
	t.Helper()
	found, complete = stored{}, true
	for m := range 7 {
		q, err := db.Querier(series.DefaultTenant, math.MinInt64, math.MaxInt64)
		if err != nil {
			t.Fatal(err)
		}
		set := q.Select(t.Context(), true, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", fmt.Sprintf("m%d", m)))
		for set.Next() {
			samples := map[int64]float64{}
			it := set.At().Iterator(nil)
			for it.Next() == chunkenc.ValFloat {
				at, v := it.At()
				samples[at] = v
			}
			if it.Err() != nil {
				t.Error(it.Err())
			}
			found[set.At().Labels().String()] = samples
		}
		if err := set.Err(); err != nil {
			t.Error(err)
		}
		complete = complete && len(q.Warnings()) == 0
		if err := q.Close(); err != nil {
			t.Error(err)
		}
	}
	return found, complete
}

// compareStored returns how many samples are missing; others must be right.
func compareStored(t *testing.T, got, want stored) (missing int) {
	t.Helper()
	for name, samples := range want {
		for at, v := range samples {
			if g, ok := got[name][at]; !ok {
				missing++
			} else if g != v {
				t.Errorf("%s at %d is %v, not %v", name, at, g, v)
			}
		}
	}
	for name, samples := range got {
		for at := range samples {
			if _, ok := want[name][at]; !ok {
				t.Errorf("%s has a sample at %d that nobody sent", name, at)
			}
		}
	}
	return missing
}

// place is where bytes of a folder are changed.
type place struct {
	file  string
	at    int
	bytes int
}

// somePlaces chooses bytes of files of all kinds, as many of each.
func somePlaces(t *testing.T, r *rand.Rand, dir string, n int) (places []place) {
	t.Helper()
	kinds := map[string][]place{}
	entries, err := os.ReadDir(filepath.Join(dir, config.StoreFolder))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		if e.IsDir() || info.Size() == 0 || e.Name() == "BALLAST" || e.Name() == "FULL-GAP" {
			continue
		}
		kind, _, _ := strings.Cut(e.Name(), "-")
		if extension := filepath.Ext(e.Name()); extension != "" {
			kind = extension
		}
		content, err := os.ReadFile(filepath.Join(dir, config.StoreFolder, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		size := len(strings.TrimRight(string(content), "\x00"))
		for range 8 {
			if size > 0 {
				kinds[kind] = append(kinds[kind], place{e.Name(), r.IntN(size), 1})
			}
		}
	}
	names := slices.Sorted(maps.Keys(kinds))
	for i := range n {
		list := kinds[names[i%len(names)]]
		if i%2 == 0 {
			list = kinds[".sst"]
		}
		p := list[r.IntN(len(list))]
		if i%3 == 0 { // one changed byte can often be put right
			p.bytes = 12
		}
		places = append(places, p)
	}
	return places
}

// TestChangedBytes changes a byte, or a few, anywhere in a folder: it starts, or it refuses with the
// command that repairs it, and then starts. What is not damaged is whole, nothing is
// invented, and what was taken since is there after the next start. VARVE_FLIPS sets at
// how many places, one at a time.
//
//test:unraced
func TestChangedBytes(t *testing.T) {
	flips := 40
	if n, err := strconv.Atoi(os.Getenv("VARVE_FLIPS")); err == nil {
		flips = n
	}
	r := rand.New(rand.NewPCG(seeds.Of(t), 0))
	for stage, name := range []string{"sealed", "flushed", "logged"} {
		t.Run(name, func(t *testing.T) {
			dir, want := flipFolder(t, stage)
			for _, p := range somePlaces(t, r, dir, (flips+2)/3) {
				t.Run(fmt.Sprintf("%s@%d+%d", p.file, p.at, p.bytes), func(t *testing.T) { changeByte(t, dir, p, want) })
			}
		})
	}
}

// spoiledCopy returns a copy of a folder in which the bytes of a place are changed.
func spoiledCopy(t *testing.T, whole string, p place) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(whole)); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, config.StoreFolder, p.file)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := p.at; i < min(p.at+p.bytes, len(content)); i++ {
		content[i] ^= byte(0x55 + i - p.at)
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func changeByte(t *testing.T, whole string, p place, want stored) {
	dir, all := spoiledCopy(t, whole, p), 0
	for _, samples := range want {
		all += len(samples)
	}
	store, db, err := openFolder(t.Context(), dir)
	if err != nil {
		if !errors.Is(err, kv.ErrCorrupt) && !errors.Is(err, kv.ErrNewerFormat) || !strings.Contains(err.Error(), "varve check --repair") && !errors.Is(err, kv.ErrNewerFormat) {
			t.Errorf("refused without saying what to do: %v", err)
		}
		if !strings.HasSuffix(p.file, ".log") && !strings.HasPrefix(p.file, "MANIFEST") && p.file != "FORMAT" {
			t.Errorf("a damaged %s keeps the node from starting: %v", p.file, err)
		}
		repairFolder(t, dir)
		if store, db, err = openFolder(t.Context(), dir); err != nil {
			t.Fatalf("after the repair: %v", err)
		}
	}
	found, complete := readStored(t, db)
	missing := compareStored(t, found, want)
	t.Logf("%d of %d samples are missing, complete: %v", missing, all, complete)
	if err := errors.Join(db.Close(), store.Close()); err != nil {
		t.Error(err)
	}
	if missing == 0 {
		return
	}
	repairFolder(t, dir)
	_, db, closeAll := openParts(t, dir)
	defer closeAll()
	found, complete = readStored(t, db)
	if after := compareStored(t, found, want); after > missing || !complete {
		t.Errorf("%d samples were missing, and after the repair %d, complete: %v", missing, after, complete)
	}
}

func repairFolder(t *testing.T, dir string) {
	t.Helper()
	var out strings.Builder
	r := Repair{Inspection: Inspection{Path: dir, Out: &out, Progress: io.Discard}, AcceptLoss: true}
	if err := r.Run(t.Context()); err != nil {
		t.Errorf("repair: %v\n%s", err, out.String())
	}
	t.Log(out.String())
}
