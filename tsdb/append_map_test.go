package tsdb

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/kv/memkv"
)

// A map enters the log ahead of the first or the second record of a batch. The batch has a sample of
// today, one to refuse, and perhaps more old days than an epoch takes.
func TestAppendAtStoresNothingBehindASwitch(t *testing.T) {
	for _, c := range []struct {
		rows, ahead int
		left        []float64
	}{{2, 0, []float64{0}}, {5, 0, []float64{0, 2, 3, 4}}, {5, 1, []float64{3, 4}}} {
		ahead, want := c.ahead, c.left
		l := &testLog{}
		var version uint64
		o := testOptions()
		o.Shared = l
		o.EpochPartitionsMax = 1
		o.MapVersion = func() uint64 { return version }
		l.leader = openDB(t, memkv.New(memkv.Options{}), o)
		l.replicas = []*DB{l.leader}
		if err := l.Turn(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		records := 0
		l.before = func() {
			if records++; records == ahead+1 {
				l.mu.Lock()
				defer l.mu.Unlock()
				version = 1
				if err := l.add(testEntry{}, nil); err != nil {
					t.Error(err)
				}
			}
		}
		b := sharedBatch(0, c.rows, 0)
		for i, days := range []time.Duration{0, 1000, -10, -20, -30}[:c.rows] {
			b.Timestamps[i] = testNow.Add(days * 24 * time.Hour).UnixMilli()
		}
		outcome, err := l.leader.AppendAt(t.Context(), 0, 0, b)
		var left []float64
		for _, row := range b.Rows {
			left = append(left, b.Values[row.Samples.Start:row.Samples.End]...)
		}
		if !errors.Is(err, ErrOtherMap) || outcome.Samples != c.rows-1-len(want) || len(outcome.Refused.All()) != 1 || !slices.Equal(left, want) {
			t.Fatalf("record %d: %+v, %v, and the batch has %v", ahead+1, outcome, err, left)
		}
		if records != ahead+1 {
			t.Errorf("%d records followed the switch", records-ahead-1)
		}
		if outcome, err := l.leader.AppendAt(t.Context(), 1, 0, b); err != nil || outcome.Samples != len(want) {
			t.Errorf("under the new version: %+v, %v", outcome, err)
		}
	}
}
