package ha

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/series"
)

const hours4 = 4 * 3600

// withoutRoom leaves the track of m, and no room for a request or a larger table.
func (w *watched) withoutRoom() { w.options.BufferBytesMax = 1 }

// backlog has both replicas send samples of 4 hours ago, the standby first.
func (w *watched) backlog(elected ...int) {
	for _, s := range []int{9, 24, 39, 54, 69} {
		w.accept(add(new(series.Batch), "old", "b", s-hours4, 1))
	}
	w.during(61, 80, w.keeping(0, 0))
	for _, s := range elected {
		w.accept(add(new(series.Batch), "old", "a", s-hours4, 1))
	}
	w.during(81, 400, w.keeping(0, 0))
}

// deny has the storage refuse the sample of a second for good.
func (w *watched) deny(second int64) {
	w.storing = func(b *series.Batch) error {
		if b.Timestamps[0] == start.UnixMilli()+1000*second {
			return ingest.ErrDenied
		}
		return nil
	}
}

// unfilledCases begin after a healthy minute.
var unfilledCases = map[string]struct {
	run  func(*watched)
	want string
}{
	"a full buffer without a hole": {func(w *watched) {
		w.withoutRoom()
		w.during(61, 900, w.keeping(0, 0))
	}, ""},
	"a full buffer and a hole": {func(w *watched) {
		w.withoutRoom()
		w.during(61, 180, w.keeping(90, 90))
	}, `[prometheus="p"] 84 99`},
	"a full buffer and a stop": {func(w *watched) {
		w.withoutRoom()
		w.send("b", 69, 202)
	}, `[prometheus="p"] 69 69`},
	"a full buffer and a new leader": {func(w *watched) {
		w.withoutRoom()
		w.send("b", 69, 202)
		w.group.Resign()
		w.fill(w.t.Context())
		w.expectGaps(`[prometheus="p"] 69 69`)
		w.group.Lead()
	}, `[prometheus="p"] 69 69`},
	"no room for series":            {(*watched).overflowTracks, `[prometheus="p"] 60 60`},
	"an old backlog without a hole": {func(w *watched) { w.backlog(0, 15, 30, 45, 60, 75) }, ""},
	"an old backlog with a hole":    {func(w *watched) { w.backlog(0, 15, 45, 60, 75) }, `[__name__="old" prometheus="p"] -14376 -14376`},
	"a refused fill": {func(w *watched) {
		w.deny(84)
		w.during(61, 180, w.keeping(90, 90))
	}, `[__name__="m" prometheus="p"] 84 84`},
	"a refused replay": {func(w *watched) {
		w.deny(84)
		w.during(61, 180, w.keeping(61, 180))
	}, `[__name__="m" prometheus="p"] 84 84`},
	"refused labels": {func(w *watched) {
		w.options.Storage.LabelRules.ValueBytesMax = 3
		w.accept(add(new(series.Batch), "long", "b", 60, 1))
	}, `[prometheus="p"] 60 60`},
	"a series that relabelling drops": {func(w *watched) {
		w.options.Storage.Stored = func(series.Labels) (series.Labels, bool) { return nil, false }
		w.backlog()
	}, ""},
	"reads fail until the series is forgotten": {func(w *watched) {
		w.failure = errors.New("a shard is away")
		w.accept(add(add(new(series.Batch), "y", "b", 45, 1), "y", "b", 60, 1))
		w.during(61, 1500, w.keeping(0, 0))
		w.failure = nil
	}, `[prometheus="p"] 45 60`},
}

func (w *watched) overflowTracks() {
	w.withoutRoom()
	for i := range 20 {
		w.accept(add(new(series.Batch), fmt.Sprint("s", i), "a", 60, 1))
	}
	w.accept(add(new(series.Batch), "y", "b", 60, 1))
}

func TestUnfilledSamplesAreAStoredGap(t *testing.T) {
	for name, c := range unfilledCases {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t, 40*time.Second)
			w.during(0, 60, w.keeping(-1, -1))
			c.run(w)
			w.Leave(t.Context())
			w.restart()
			w.at(3000)
			w.findLost(t.Context())
			w.expectGaps(c.want)
		})
	}
}

type unstoredGaps struct{ Gaps }

func (unstoredGaps) Sync(context.Context) error { return errors.New("no majority") }

func TestTheEntryCoversUnfilledSamplesUntilTheirGapIsStored(t *testing.T) {
	w := newWatched(t, 30*time.Second)
	w.options.Gaps = unstoredGaps{w.options.Gaps}
	w.send("a", 60, 204)
	w.overflowTracks()
	w.Leave(t.Context())
	w.restart()
	w.at(2 * 24 * 3600)
	w.expect(external{"", "q", "c"}.own("up"), 204) // A new pair removes expired rows.
	w.findLost(t.Context())
	w.expectGaps(`[prometheus="p"] 0 60`)
}
