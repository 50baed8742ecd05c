package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tsdb"
)

// lossLedger compares lists of losses with what a whole folder had.
type lossLedger struct {
	days map[tenantDay]dayContent
	rows map[string]ownedRow

	places, withLoss, withAny     int
	daysGone, daysNamed, rowsGone int
	samplesGone                   int
}

func ledgerOf(t *testing.T, whole string) *lossLedger {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(whole)))
	store, db, closeAll := openParts(t, dir)
	defer closeAll()
	return &lossLedger{days: readDays(t, db), rows: readRows(t, store)}
}

// drawPlaces takes the files in a drawn order, large ones more often.
func drawPlaces(t *testing.T, r *rand.Rand, dir string, n int) []place {
	t.Helper()
	entries, err := os.ReadDir(filepath.Join(dir, config.StoreFolder))
	must(t, err)
	var files []place // at is the size
	for _, e := range entries {
		name := e.Name()
		if !strings.HasSuffix(name, ".sst") && !strings.HasSuffix(name, ".log") && !strings.HasPrefix(name, "MANIFEST") {
			continue
		}
		content, err := os.ReadFile(filepath.Join(dir, config.StoreFolder, name))
		must(t, err)
		size := len(strings.TrimRight(string(content), "\x00"))
		times := 1 + size>>15
		if !strings.HasSuffix(name, ".sst") {
			times = 4
		}
		for range min(times, size) {
			files = append(files, place{file: name, at: size})
		}
	}
	r.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	places := make([]place, n)
	for i := range places {
		file := files[i%len(files)]
		places[i] = place{file.file, r.IntN(file.at), []int{1, 12, 200, 200}[r.IntN(4)]}
	}
	return places
}

// TestListOfLosses changes bytes in a folder of many days, tenants and keyspaces. The repair must
// name all that is gone, and a node that serves the damaged folder must warn of each day that it
// lacks. VARVE_FLIPS sets at how many places, one at a time.
//
//test:unraced
func TestListOfLosses(t *testing.T) {
	flips := seeds.Count(t, "VARVE_FLIPS", 3, 200)
	r := rand.New(rand.NewPCG(seeds.Of(t), 0))
	whole := manyDaysFolder(t, r)
	l := ledgerOf(t, whole)
	for _, p := range drawPlaces(t, r, whole, flips) {
		t.Run(fmt.Sprintf("%s@%d+%d", p.file, p.at, p.bytes), func(t *testing.T) {
			l.repair(t, spoiledCopy(t, whole, p))
			l.serve(t, spoiledCopy(t, whole, p))
		})
	}
	t.Logf("%d places, %d with a loss, %d lists say any day; days: %d lack %d samples, %d named; %d other rows gone",
		l.places, l.withLoss, l.withAny, l.daysGone, l.samplesGone, l.daysNamed, l.rowsGone)
}

// TestBlockOfSeveralDays damages a block that has all of two days, and a part of a third.
func TestBlockOfSeveralDays(t *testing.T) {
	r, whole := rand.New(rand.NewPCG(1, 0)), t.TempDir()
	_, db, closeAll := openParts(t, whole)
	for i, samples := range []int{1, 1, 100, 2} {
		scrapeDay(t, db, r, series.DefaultTenant, manyDays-4+i, 0, samples)
	}
	must(t, db.Flush(t.Context()))
	scrapeDay(t, db, r, series.DefaultTenant, manyDays-2, 200, 20) // The log has more samples of that day than the block.
	closeAll()
	tables, err := filepath.Glob(filepath.Join(whole, config.StoreFolder, "*.sst"))
	must(t, err)
	size := func(path string) int {
		info, err := os.Stat(path)
		must(t, err)
		return int(info.Size())
	}
	p := place{filepath.Base(slices.MaxFunc(tables, func(a, b string) int { return size(a) - size(b) })), 100, 200}
	l := ledgerOf(t, whole)
	var out strings.Builder
	err = Repair{Inspection: Inspection{Path: spoiledCopy(t, whole, p), Out: &out, Progress: io.Discard}}.Run(t.Context())
	for _, want := range []string{"lost: tenant 0 (anonymous), 2026-01-01 00:00: all samples\n", "2026-01-02 00:00: all samples\n", "2026-01-03"} {
		if !errors.Is(err, ErrLoss) || !strings.Contains(out.String(), want) {
			t.Errorf("%v, and no %q in\n%s", err, want, out.String())
		}
	}
	l.repair(t, spoiledCopy(t, whole, p))
	if l.daysGone != 3 || l.daysNamed != 3 {
		t.Errorf("%d days are gone and %d named, want 3", l.daysGone, l.daysNamed)
	}
	l.serve(t, spoiledCopy(t, whole, p))
}

func runRepair(t *testing.T, dir string, accept bool) (report repairReport, err error) {
	t.Helper()
	var out strings.Builder
	err = Repair{Inspection: Inspection{Path: dir, JSON: true, Out: &out, Progress: io.Discard}, AcceptLoss: accept}.Run(t.Context())
	if errors.Is(err, ErrDamaged) {
		return report, nil // The files in use are whole, so it has inspected the rows. Those of memory keyspaces are only noise.
	}
	if err != nil && !errors.Is(err, ErrLoss) {
		t.Fatal(err, out.String())
	}
	must(t, json.Unmarshal([]byte(out.String()), &report))
	return report, err
}

// repair repairs a damaged folder, and compares the lists with what is gone.
func (l *lossLedger) repair(t *testing.T, dir string) {
	t.Helper()
	l.places++
	report, refused := runRepair(t, dir, false)
	if (refused != nil) != (len(report.Lost)+len(report.Rows) > 0) {
		t.Errorf("%v with the list %+v", refused, report)
	}
	if refused != nil {
		l.withLoss++
		accepted, err := runRepair(t, dir, true)
		must(t, err)
		if saved, err := os.ReadFile(filepath.Join(accepted.Kept, "LOST.txt")); !strings.Contains(string(saved), report.text()) {
			t.Errorf("the saved list is %q: %v", saved, err)
		}
		if accepted.Repaired, accepted.Kept = false, ""; !reflect.DeepEqual(accepted, report) {
			t.Errorf("the list was\n%+v\nand with the loss accepted\n%+v", report, accepted)
		}
	}
	var text strings.Builder
	must(t, Repair{Inspection: Inspection{Out: &text}}.write(report))
	t.Log(text.String())
	store, db, closeAll := openParts(t, dir)
	defer closeAll()
	days := readDays(t, db)
	l.compareDays(t, days, report)
	stored := gaps.New(gaps.Options{Rows: store, Now: time.Now}).List("")
	for day, had := range l.days {
		at := day.day.UnixMilli()
		if days[day].lacks(t, had) > 0 && !slices.ContainsFunc(stored, func(g gap.Gap) bool { return g.Meets(gap.Selection{Min: at, Max: at}) }) {
			t.Errorf("%v lacks samples, and lies in no gap of %+v", day, stored)
		}
	}
	rows := readRows(t, store)
	for key, row := range l.rows {
		if rows[key].value == row.value {
			continue
		}
		l.rowsGone++
		if !slices.ContainsFunc(report.Rows, func(loss rowLoss) bool { return covers(loss, row, key[0] == keyspace.Generic) }) {
			t.Errorf("the row %.40q of %s %s is gone or old, and the list does not say so", key, row.of, row.name)
		}
	}
}

func (l *lossLedger) compareDays(t *testing.T, days map[tenantDay]dayContent, report repairReport) {
	t.Helper()
	anyDay := slices.ContainsFunc(report.Rows, func(loss rowLoss) bool { return strings.Contains(loss.Of, "day") })
	if anyDay {
		l.withAny++
	}
	for day, had := range l.days {
		i := slices.IndexFunc(report.Lost, func(loss tsdb.Loss) bool { return day == tenantDay{loss.Tenant, loss.From, loss.Resolution} })
		gone := days[day].lacks(t, had)
		if gone > 0 {
			l.samplesGone += gone
		}
		if gone > 0 && !anyDay {
			l.daysGone++
		}
		if i >= 0 && !anyDay {
			l.daysNamed++
		}
		switch {
		case days[day].warned && i < 0:
			t.Errorf("%v warns, and is not in the list", day)
		case gone == 0 || anyDay:
		case i < 0:
			t.Errorf("%v lacks %d of %d, and is not in the list", day, gone, len(had.points))
		case day.resolution == "raw" && report.Lost[i].Left != uint64(len(days[day].points)):
			t.Errorf("%v has %d, and the list says that %d are left", day, len(days[day].points), report.Lost[i].Left)
		case !report.Lost[i].Uncounted && report.Lost[i].Samples != uint64(gone):
			t.Errorf("%v lacks %d, and the list says %d", day, gone, report.Lost[i].Samples)
		}
	}
}

// covers reports whether a loss names a row. Keyed says that the keys of its bounds apply.
func covers(loss rowLoss, row ownedRow, keyed bool) bool {
	switch {
	case loss.Of == ofAnything:
		return true
	case loss.Of != row.of || row.of == "keyspace" && keyed != (loss.What == "keys"):
		return false
	case len(loss.Names) > 0:
		return slices.Contains(loss.Names, row.name)
	}
	before := row.name < loss.First || row.name == loss.First && row.key < loss.FirstKey
	behind := loss.Last != "" && (row.name > loss.Last || row.name == loss.Last && loss.LastKey != "" && row.key > loss.LastKey)
	return !before && !behind
}

// serve opens a damaged folder as a single node does, scrubs and seals it, and starts it again.
func (l *lossLedger) serve(t *testing.T, dir string) {
	t.Helper()
	ctx := t.Context()
	if logDamaged(t, dir) {
		return // The node logs that, since no row says of which days the samples were.
	}
	for _, stage := range []string{"at the start", "after a seal"} {
		store, db, err := openFolder(ctx, dir)
		if errors.Is(err, kv.ErrCorrupt) {
			return // It asks for the repair.
		}
		must(t, err)
		for day, has := range readDays(t, db) {
			if gone := has.lacks(t, l.days[day]); gone > 0 && !has.warned {
				t.Errorf("%s, %v lacks %d without a warning", stage, day, gone)
			}
		}
		options := tsdb.ScrubOptions{Damaged: func([]byte, error) {}, Pace: func(int) error { return nil }}
		for from := []byte{0}; from != nil; {
			from, err = db.Scrub(ctx, from, options)
			must(t, err)
		}
		if _, err := db.Seal(ctx); err != nil {
			t.Logf("seal: %v", err)
		}
		must(t, errors.Join(db.Close(), store.Close()))
	}
}

// logDamaged reports whether records of the log of samples cannot be read.
func logDamaged(t *testing.T, dir string) (damaged bool) {
	t.Helper()
	store, err := pebblekv.Open(filepath.Join(dir, config.StoreFolder), pebblekv.Options{ReadOnly: true, Reserve: -1})
	if err != nil {
		return false
	}
	defer store.Close()
	note, from := func([]byte, error) { damaged = true }, []byte{keyspace.WriteAhead}
	err = kv.Walk(store, from, keyspace.PrefixEnd(from), note, func(_, _ []byte) bool { return true })
	return damaged || err != nil
}
