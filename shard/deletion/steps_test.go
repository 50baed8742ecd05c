package deletion

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/tsdb"
)

func TestStepsCoverTheRangeAndSayHowFarTheyCame(t *testing.T) {
	cost := tsdb.DeletionCost{Times: map[int64]time.Duration{0: 4, 1000: 30, 3000: 4, 4000: 4}}
	var ranges []int64
	remove := Func(func(_ context.Context, d tsdb.Deletion) (tsdb.DeletionReport, error) {
		ranges = append(ranges, d.Min, d.Max)
		if d.Step == 3 {
			return tsdb.DeletionReport{}, ErrRefused
		}
		return tsdb.DeletionReport{State: tsdb.DeletionDone}, nil
	})
	wanted := tsdb.Deletion{Min: 500, Max: 9000}
	_, err := remove.InSteps(t.Context(), Cut(wanted, cost, 10))
	if !slices.Equal(ranges, []int64{3000, 9000, 1000, 2999, 500, 999}) {
		t.Errorf("ranges %v", ranges)
	}
	if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "from 1970-01-01T00:00:01Z on") {
		t.Errorf("error %v", err)
	}
	if steps := Cut(wanted, cost, 42); len(steps) != 1 {
		t.Errorf("a small deletion has the steps %v", steps)
	}
}

func TestTheNextLeaderListsARequestAsInterrupted(t *testing.T) {
	var leader, next Requests
	var stored []tsdb.DeletionReport
	failures := func(q *Requests) (text string) {
		list, _ := q.List(func() ([]tsdb.DeletionReport, error) { return slices.Clone(stored), nil })
		for _, r := range list {
			if r.State == tsdb.DeletionFailed {
				text += r.Error
			}
		}
		return text
	}
	remove := func(_ context.Context, d tsdb.Deletion) (tsdb.DeletionReport, error) {
		stored = append(stored, tsdb.DeletionReport{State: tsdb.DeletionDone, Min: d.Min, Progress: d.Progress})
		if got := failures(&leader); got != "" {
			t.Errorf("a running request is listed as %q", got)
		}
		const want = "interrupted after step 2 of 3: repeat the request to delete the samples before 1970-01-01T00:00:01Z"
		if got := failures(&next); d.Step == 2 && got != want {
			t.Errorf("the next leader lists %q", got)
		}
		return stored[d.Step-1], nil
	}
	if _, err := leader.Run(t.Context(), remove, []tsdb.Deletion{{Min: 2000}, {Min: 1000}, {}}); err != nil || failures(&next) != "" {
		t.Errorf("a finished request is listed as %q: %v", failures(&next), err)
	}
}
