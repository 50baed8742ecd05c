package source

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/piece/piecetest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

func widthOf(resolution uint8) time.Duration { return block.ID{Resolution: resolution}.WindowWidth() }

// dropAllBut asks retention's drop for the data of all other widths.
func (n node) dropAllBut(t *testing.T, width time.Duration) node {
	check(n.Drop(t.Context(), slices.DeleteFunc(must(n.Partitions()), func(p tsdb.Partition) bool { return widthOf(p.Resolution) == width })))
	return n
}

// keepOnly sets one width, and lets all other data expire.
func (n node) keepOnly(t *testing.T, width time.Duration) node {
	applies := func(_ series.TenantID, resolution uint8) bool { return widthOf(resolution) == width }
	n.SetLifetimes([]tsdb.Lifetime{{Applies: applies}, {Keep: day}})
	check(n.SetDownsampling([]time.Duration{width}))
	must(n.Downsample(t.Context()))
	return n.dropAllBut(t, width)
}

func without(shelf *piecetest.Shelf, folder string) *piecetest.Shelf {
	maps.DeleteFunc(shelf.Objects, func(name string, _ []byte) bool { return strings.HasPrefix(name, folder) })
	return shelf
}

//test:unraced
func TestAWidthThatComesLaterIsMadeOnTheWay(t *testing.T) {
	const finer, hour, wider = 30 * time.Minute, time.Hour, 2 * time.Hour
	raw := func(has share) node { return newNode(t, has).dropAllBut(t, 0) }
	thinned := func() node { return newNode(t, all).dropAllBut(t, hour) }
	for name, c := range map[string]struct {
		width time.Duration
		twin  node
		shelf *piecetest.Shelf
	}{
		"of samples":                  {hour, raw(all), shelfOf(t, raw(all))},
		"one of two shards has it":    {hour, raw(all), shelfOf(t, raw(even), newNode(t, not(even)))},
		"later days have it":          {hour, raw(all), shelfOf(t, raw(old), newNode(t, not(old)))},
		"of two pieces":               {hour, raw(all), shelfOf(t, raw(late), raw(not(late)))},
		"a finer width":               {finer, raw(all), without(shelfOf(t, newNode(t, all)), "1h/")},
		"a wider width":               {wider, thinned(), without(shelfOf(t, newNode(t, all)), "raw/")},
		"the samples went before":     {finer, thinned(), without(shelfOf(t, newNode(t, all)), "raw/")},
		"the windows went before":     {wider, raw(all), without(shelfOf(t, newNode(t, all)), "1h/")},
		"a stand-in without a source": {finer, thinned(), shelfOf(t, thinned())},
	} {
		t.Run(name, func(t *testing.T) {
			twin := c.twin.keepOnly(t, c.width)
			if answer := must(questions()[`count_over_time(g[1d])`](t.Context(), sourceOf(twin.DB))); !strings.Contains(answer, "144 @") {
				t.Fatalf("the twin has lost its samples: %s", answer)
			}
			live := newNode(t, none).keepOnly(t, c.width)
			// Stored windows list all series of a day, and samples only those of the range.
			compare(t, twin, live, c.shelf, "lists")
			if got := must(lists(t.Context(), newRig(t, live.DB, c.shelf).Source(sourceOf(live.DB)))); !strings.Contains(got, `"ended", pod="2"`) {
				t.Errorf("the lists are %s", got)
			}
		})
	}
	t.Run("behind the horizon", func(t *testing.T) {
		live := newNode(t, none).keepOnly(t, hour)
		check(live.DropBefore(t.Context(), first.Add(2*day).UnixMilli()))
		compare(t, raw(all).keepOnly(t, hour), live, shelfOf(t, raw(all)), "lists")
	})
}

func TestADayWithoutAnySourceFailsTheQuery(t *testing.T) {
	live := newNode(t, none).keepOnly(t, 30*time.Minute)
	from := newRig(t, live.DB, without(shelfOf(t, newNode(t, all)), "")).Source(sourceOf(live.DB))
	if answer, err := questions()[`count_over_time(g[1d])`](t.Context(), from); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("got %s, %v", answer, err)
	}
}

// The time is that of the bubble, so it counts the rounds of downloads.
func TestDaysThatLackAWidthAreFetchedTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		shelf := shelfOf(t, newNode(t, all))
		for _, width := range []time.Duration{30 * time.Minute, 2 * time.Hour} {
			live := newNode(t, none).keepOnly(t, width)
			for name, rounds := range map[string]time.Duration{`rate(c_total[6h])`: 6, "lists": 9} {
				r, began := newRig(t, live.DB, shelf), time.Now()
				r.disturb = func(_ int64, b []byte) ([]byte, error) {
					time.Sleep(time.Second)
					return b, nil
				}
				must(questions()[name](t.Context(), r.Source(sourceOf(live.DB))))
				gets := r.gets.Load()
				must(questions()[name](t.Context(), r.Source(sourceOf(live.DB))))
				if time.Since(began) > rounds*time.Second || r.gets.Load() > gets {
					t.Errorf("%s at %s: %d GETs, and %d with a repeat, in %s", name, width, gets, r.gets.Load(), time.Since(began))
				}
			}
		}
	})
}
