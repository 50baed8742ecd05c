package catchup

import (
	"context"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
)

// A group with a new query offset opens past rounds. Either it sees a copied result, or the copy sees its rounds:
//
//  1. A copy holds merging while it asks for the open rounds, compares a frame and appends it. It has callMax for that.
//  2. A group shows its rounds, waits for merging, and then reads the store.
//  3. A group that cannot learn how an append has ended waits until that append's time is over.

// landingMax is how long an append may still take effect after its caller has given up.
const landingMax = 5 * time.Second

// mayHaveResults reports whether a frame needs step 1.
func (m *merger) mayHaveResults(frame *series.Batch) bool {
	for i := range frame.Rows {
		if m.rounds[string(frame.Labels(i).Get(series.MetricName))] != nil {
			return true
		}
	}
	return m.lacksSchedules()
}

// AwaitCopies returns once the frames of a tenant that were under way are stored or given up. Any node may call it.
func (s *Service) AwaitCopies(ctx context.Context, tenant string) {
	if len(s.o.Link.Peers()) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callMax+landingMax)
	defer cancel()
	q := Question{Op: opGaps, Tenants: []string{tenant}}
	for {
		if _, err := s.askFirst(ctx, q); err == nil || !sleep.For(ctx, pause/10) {
			return
		}
	}
}

func (t *term) awaitAppends(ctx context.Context, tenant string) error {
	if !sleep.Lock(ctx, t.history.merging) {
		return ctx.Err()
	}
	rest := t.history.failed.Add(landingMax).Sub(t.o.Now())
	<-t.history.merging
	if _, others, _ := t.shards(); len(others) > 0 && t.mayCopy(tenant) { // The last leader may still write to those.
		rest = max(rest, t.began.Add(callMax+landingMax).Sub(t.o.Now()))
	}
	if rest > 0 {
		sleep.For(ctx, rest)
	}
	return ctx.Err()
}

// mayCopy reports whether a fetch of a tenant may have been under way when the term began.
func (t *term) mayCopy(tenant string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, j := range t.jobs {
		if j.Tenant == tenant && j.Began.Before(t.began) && (j.open() || j.Ended.After(t.began.Add(-failurePauseMax))) {
			return true
		}
	}
	return slices.ContainsFunc(t.deletions[tenant], func(d deletion) bool { return len(d.Here.Sources) > 0 })
}
