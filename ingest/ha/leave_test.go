package ha

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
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

// secondShard is the map of a node whose shard is the home of all pairs.
type secondShard struct{ m *placement.Map }

func (secondShard) Shard() placement.Number  { return 2 }
func (s secondShard) Newest() *placement.Map { return s.m }

// behindOldFirstShard lets a first shard of release 0.3.0 keep the rows, until the node restarts.
func (n *node) behindOldFirstShard() {
	first := New(Options{Group: &n.group, Rows: n.store, Upgraded: n.options.Upgraded, Now: n.now})
	m := &placement.Map{Revision: 1, Shards: []placement.Shard{{Number: 2, Slots: placement.Range(0, placement.Slots)}}}
	n.options.Shards = Shards{secondShard{m}, func(ctx context.Context, _ placement.Number, r call.Request) ([]byte, error) {
		if r.Method == methodStatus.Name {
			return []byte("[]"), nil
		}
		c, err := call.JSON[change](r.Body, nil)
		if n.must(err); c.To != nil {
			c.To.Filled = 0
		}
		c.Lease = nil
		stored, err := first.changeRow(ctx, c)
		n.must(err)
		return json.Marshal(stored)
	}}
}

func TestNoTrailingFillThatTheRowHasNotKept(t *testing.T) {
	w := newWatched(t, 30*time.Second)
	w.behindOldFirstShard()
	w.during(0, 150, func(s int) {
		if s != 30 {
			w.scrapes(75, 150)(s)
		}
		w.accept(add(new(series.Batch), "other", "a", s, 1))
	})
	w.has("a0 a15 b24 a45 a60")
	w.expectGaps(`[__name__="m" prometheus="p"] 69 114`)
	if w.metric("unfilled_samples_total") == 0 {
		t.Error("no sample is counted")
	}
	w.restart()
	w.expect(one("a", 75, 90, 105), 204)
	w.has("a0 a15 b24 a45 a60 a75 a90 a105")
}

func (secondShard) Changed() <-chan struct{} { return nil }
