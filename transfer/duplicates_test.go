package transfer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

// fileOf opens a text as a file, or as stdin.
func fileOf(t *testing.T, format Format, text string, stdin bool) Source {
	t.Helper()
	path := "-"
	if !stdin {
		path = filepath.Join(t.TempDir(), "file")
		noError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	s, err := OpenLines(path, strings.NewReader(text), format, LineOptions{Now: midnight, Precision: "ns"})
	noError(t, err)
	return s
}

func TestSamplesThatMeetAreNotCountedAsStored(t *testing.T) {
	for format, text := range map[Format]string{
		Exposition:  "a 28 1749081000000\nb 1 1749081000000\na 21 1749081000000\nb 1 1749081000000\n",
		OpenMetrics: "a 28 1749081000\na 21 1749081000.0001\nb 1 1749081000\nb 1 1749081000\n# EOF\n",
		Influx:      "m a=28,b=1 1749081000000000000\nm a=21 1749081000000000000\nm b=1 1749081000000000000\n",
		JSONLines: `{"metric":{"__name__":"a"},"values":[28,21],"timestamps":[1749081000000,1749081000000]}` + "\n" +
			strings.Repeat(`{"metric":{"__name__":"b"},"values":[1],"timestamps":[1749081000000]}`+"\n", 2),
	} {
		for _, stdin := range []bool{false, true} {
			n := newNode(t)
			o := Options{State: filepath.Join(t.TempDir(), "state")}
			for range 2 { // A state does not hide the loss.
				from := fileOf(t, format, text, stdin)
				r, err := Import(t.Context(), renamed{from}, n.target(), o)
				if err != nil || r.Samples != 2 || len(n.contents(t)) != 2 || r.Repeated != 1 || r.LostTotal() != 1 ||
					!strings.Contains(r.Lost[0].Example, `a"} has the values 21 and 28 at 2025-06-04T23:50:00Z`) {
					t.Errorf("%s, stdin %t: %+v, %v", format, stdin, r, err)
				}
			}
		}
	}
}

func TestRefusedSeriesAreNotCountedAsStored(t *testing.T) {
	const now, old = " 1 1749081000000\n", " 1 1000\n"
	for text, want := range map[string][2]int{
		"a" + now + "b" + old + "c" + now:                         {2, 1},
		"a" + now + "b" + old + "c" + old:                         {1, 2},
		"a" + now + "a" + old + "b" + now + "b 1 1749081000001\n": {2, 0},
	} {
		r, err := Import(t.Context(), fileOf(t, Exposition, text, false), newNode(t).target(), Options{})
		var out strings.Builder
		noError(t, errors.Join(err, r.WriteText(&out)))
		if [2]int{r.Series, r.SeriesUnsure} != want || strings.Contains(out.String(), "and up to") != (want[1] > 0) {
			t.Errorf("%q: %s", text, out.String())
		}
	}
}

type renamed struct{ Source }

func (renamed) Name() string { return "renamed" }

func TestOverlapsOfBlocksAndSelectorsCountOnce(t *testing.T) {
	bucket := t.TempDir()
	upload{to: hour, metrics: "up"}.write(t, bucket)
	upload{from: hour / 2, to: 2 * hour, metrics: "up"}.write(t, bucket)
	selectors, err := ParseSelectors([]string{"up", `{__name__=~"u.*"}`})
	noError(t, err)
	f := Filter{Selectors: selectors, Start: dataStart, End: dataStart.Add(2 * time.Hour)}
	first := newNode(t)
	o := Options{State: filepath.Join(t.TempDir(), "state")}
	if r := mustImport(t, openFolder(t, bucket, f), first.target(), o); r.Samples != 480 || r.Repeated != 120 {
		t.Errorf("blocks: %+v", r)
	}
	if r := mustImport(t, openFolder(t, bucket, f), first.target(), o); r.Parts != 0 {
		t.Errorf("with the state: %+v", r)
	}
	from, err := OpenRemoteRead(first.url+"/api/v1/read", http.DefaultClient, nil, f)
	noError(t, err)
	if r := mustImport(t, from, newNode(t).target(), Options{}); r.Samples != 480 {
		t.Errorf("remote read: %+v", r)
	}
}

// TestDuplicatesBeyondTheBoundsOfMemory compares the counts with those of a map.
func TestDuplicatesBeyondTheBoundsOfMemory(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 0))
		var text strings.Builder
		places := map[string]bool{}
		values := map[string]bool{}
		lines := r.IntN(300)
		for range lines {
			name, at := fmt.Sprint("m", r.IntN(12)), 1+r.IntN(60)
			line := fmt.Sprintln(name, r.IntN(3), at)
			places[fmt.Sprintln(name, at)] = true
			values[line] = true
			text.WriteString(line)
		}
		d := newDuplicates()
		d.seriesMax = 1 + r.IntN(20)
		d.ledger.runMax = 1 + r.IntN(50)
		from := fileOf(t, Exposition, text.String(), seed%4 == 0)
		parts, err := from.Parts(t.Context())
		noError(t, err)
		d.begin(from, parts)
		noError(t, from.Read(t.Context(), parts[0], batchSink(func(b *series.Batch) error {
			d.watch(b)
			return nil
		})))
		m, err := d.settle(t.Context())
		d.ledger.close()
		if err != nil || m.samples != lines-len(places) || m.conflicts != len(values)-len(places) {
			t.Errorf("seed %d: %+v, %v for %d lines, %d places and %d values", seed, m, err, lines, len(places), len(values))
		}
	}
}

func TestConflictsBetweenFiles(t *testing.T) {
	check := func(second string) error {
		return CheckConflicts(t.Context(), []Source{fileOf(t, Exposition, "a 1 1\na 1 3\n", false), fileOf(t, Exposition, second, false)})
	}
	noError(t, check("a 2 2\na 1 3\n"))
	if err := check("a 2 3\n"); !errors.Is(err, ErrConflict) {
		t.Errorf("got %v", err)
	}
}

func TestStringsOfInfluxAreListedAsSkipped(t *testing.T) {
	from := fileOf(t, Influx, "m a=1,note=\"x\" 1\nm note=\"y\" 2\n", false)
	all(t, from)
	if got := from.(Skipper).Skipped(); len(got) != 1 || !strings.HasPrefix(got[0], "2 ") {
		t.Errorf("skipped %q", got)
	}
}
