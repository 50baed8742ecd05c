package ha

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

func TestAStopFillsWhatIsOpen(t *testing.T) {
	w := newWatched(t, 60*time.Second)
	for s := range 71 { // No fill runs.
		w.at(s)
		if w.scrapes(30, 30)(s); s%15 == 2 {
			w.accept(add(new(series.Batch), "y", "shard", s, 1))
		}
	}
	w.Leave(t.Context())
	w.send("b", 71, 503)
	w.contains(w.seconds("y"), "[2 17 32 47 62]")
	w.has("a0 a15 b24 a45 a60 b69")
	if n := w.metric("unfilled_samples_total"); n != 0 {
		t.Errorf("%v samples are unfilled", n)
	}
	w.restart()
	w.at(90)
	w.expect(one("a", 72, 90), 204)
	w.has("a0 a15 b24 a45 a60 b69 a90")
}

func TestWhatIsDroppedUnfilledIsCounted(t *testing.T) {
	for name, c := range map[string]struct {
		run  func(*watched)
		want float64
	}{
		"a healthy pair": {func(w *watched) { w.during(1, 400, w.scrapes(0, 0)) }, 0},
		"an old sample": {func(w *watched) {
			w.expect(one("b", -4*3600), 202)
			w.Leave(t.Context())
		}, 1},
		"a full buffer": {func(w *watched) {
			w.options.BufferBytesMax = 1
			w.send("b", 15, 202)
		}, 1},
		"a former home": {func(w *watched) {
			w.send("b", 15, 202)
			w.group.Resign()
			w.at(100)
			w.sweep()
		}, 1},
		"a stop that cannot read": {func(w *watched) {
			w.send("b", 15, 202)
			w.failure = errors.New("a shard is away")
			w.Leave(context.Background())
			w.contains(w.log.String(), "samples=1")
		}, 1},
	} {
		w := newWatched(t, 30*time.Second)
		w.send("a", 0, 204)
		if c.run(w); w.metric("unfilled_samples_total") != c.want {
			t.Errorf("%s: %v samples are unfilled, want %v", name, w.metric("unfilled_samples_total"), c.want)
		}
	}
}
