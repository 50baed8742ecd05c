package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/tsdb"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/tenant"
)

const arriving = "history is still arriving from Prometheus's data folder"

// anyTime returns the times that the folder can have.
func (t *Takeover) anyTime() reach { return reach{gap.Earliest, t.began.UnixMilli()} }

// timesOf returns the times that a part can have.
func (t *Takeover) timesOf(from *prometheusTSDB, p Part) reach {
	if p.index >= 0 {
		return reach{p.from, p.to}
	}
	times := t.anyTime()
	if !from.headBeginsBy(gap.Earliest) {
		times.min = min(slotOf(from.head), times.max)
	}
	return times
}

// publishLocked makes the node's pending gap follow the status.
func (t *Takeover) publishLocked() {
	if t.status.Pending == 0 && t.status.Error == "" {
		t.gaps.Publish(gap.Takeover, nil)
		return
	}
	g := gap.Gap{
		Tenant: tenant.Default, Cause: gap.Takeover, State: gap.Filling, Opened: t.opened, Min: t.left.min, Max: t.left.max,
		Text: arriving, Advice: "Wait for the copy. /api/v1/status/takeover shows its progress.",
	}
	if !t.stuck.IsZero() && time.Since(t.stuck) >= gap.StallAfter {
		g.State = gap.Away
		g.Text += ", but the copy makes no progress"
		g.Advice = "Remove the error that /api/v1/status/takeover shows."
	}
	t.gaps.Publish(gap.Takeover, []gap.Gap{g})
}

// watchStalls keeps the gap's state current until stop. Reading counts as progress: a large log yields no sample for minutes.
func (t *Takeover) watchStalls(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	path := filepath.Join(t.own, takeoverOpened)
	var watching sync.WaitGroup
	watching.Go(func() {
		for seconds := 0; sleep(ctx, time.Second) == nil; seconds++ {
			if seconds%10 == 0 { // Without the file, the next start only holds alerts anew.
				_ = os.WriteFile(path, fmt.Appendln(nil, cmp.Or(t.opened, t.began).UnixMilli(), time.Now().UnixMilli()), 0o644)
			}
			t.update(func(*TakeoverStatus) { t.publishLocked() })
		}
	})
	return func() {
		cancel()
		watching.Wait()
		if t.Incomplete() == nil {
			_ = os.Remove(path) // It expires too.
		}
	}
}

// earlierOpening keeps restarts from prolonging what the gap holds back. It returns zero after a longer stop.
func (t *Takeover) earlierOpening() time.Time {
	var first, last int64
	text, err := os.ReadFile(filepath.Join(t.own, takeoverOpened))
	if err == nil {
		_, err = fmt.Sscan(string(text), &first, &last)
	}
	if err != nil || t.began.Sub(time.UnixMilli(last)).Abs() >= gap.ReopenWithin {
		return time.Time{}
	}
	return time.UnixMilli(first)
}

// lose returns once the node has stored a lost gap.
func (t *Takeover) lose(ctx context.Context, reason string, times reach) error {
	t.gaps.Lose(gap.Gap{
		Tenant: tenant.Default, Cause: gap.Takeover, Source: reason, Opened: t.began, Min: times.min, Max: times.max,
		Text: fmt.Sprintf("a part of Prometheus's data was not taken over (%s)", reason),
		Advice: "/api/v1/status/takeover has the reason. Import these times from another replica or a backup of Prometheus, " +
			"and run varve gaps forget.",
	})
	return t.gaps.Sync(ctx)
}

// loseUnread stores the gaps of blocks that do not open, and of parts that are given up. Each start finds
// them again, so the state lists them: a gap that the operator has forgotten stays away.
func (t *Takeover) loseUnread(ctx context.Context, from *prometheusTSDB, parts []Part, s *state) error {
	once := func(id, reason string, times reach) error {
		if slices.Contains(s.Told, id) {
			return nil
		}
		if err := t.lose(ctx, reason, times); err != nil {
			return err
		}
		s.Told = append(s.Told, id)
		return s.save()
	}
	for _, l := range from.damaged {
		name := l.Damaged
		if s.Whole && slices.ContainsFunc(s.Done, func(id string) bool { return strings.HasPrefix(id, name) }) {
			continue // It was sound when it was copied.
		}
		times := t.anyTime()
		var meta tsdb.BlockMeta
		text, err := os.ReadFile(filepath.Join(t.folder, name, "meta.json"))
		if err == nil && json.Unmarshal(text, &meta) == nil && meta.MinTime < meta.MaxTime {
			times = reach{meta.MinTime, meta.MaxTime - 1}
		}
		if err := once(name, l.Reason, times); err != nil {
			return err
		}
	}
	for _, p := range parts {
		if p.index != partLog && !s.isDone(p.id()) && s.Begun[p.id()] >= crashesMax {
			if err := once(p.id(), "given up "+p.Name, t.timesOf(from, p)); err != nil {
				return err
			}
		}
	}
	return nil
}
