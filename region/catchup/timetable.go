package catchup

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
)

// timetable has the schedules on which this node has written results. So the pedigree also gets that of a rule
// which comes and goes between two of the first shard's questions.
type timetable struct {
	// wake says that a tenant is due, and grown that a schedule is new.
	wake, grown chan struct{}

	mu     sync.Mutex
	facts  map[string]pedigree          // by tenant
	rounds map[string]map[string]rounds // the same by tenant and metric
	due    map[string]bool              // the tenants with a result on no schedule
}

func newTimetable() *timetable {
	return &timetable{
		wake: make(chan struct{}, 1), grown: make(chan struct{}, 1),
		facts: map[string]pedigree{}, rounds: map[string]map[string]rounds{}, due: map[string]bool{},
	}
}

// Records notes a batch of results of rules. It does not wait.
func (s *Service) Records(tenant string, b *series.Batch) {
	at := timesOf(b).Max
	s.seen.rules.mu.Lock()
	defer s.seen.rules.mu.Unlock()
	known := s.seen.rules.rounds[tenant]
	for i := range b.Rows {
		if !slices.ContainsFunc(known[string(b.Labels(i).Get(series.MetricName))], func(f *fact) bool { return f.Schedule.has(at) }) {
			s.seen.rules.due[tenant] = true
			sleep.Wake(s.seen.rules.wake)
			return
		}
	}
}

// watchRules reads the schedules of the tenants that are due.
func (s *Service) watchRules(ctx context.Context) {
	for sleep.On(ctx, s.seen.rules.wake) {
		for _, tenant := range s.seen.rules.takeDue() {
			all, _ := s.o.Shard.Schedules(tenant) // The next result brings another try.
			s.seen.rules.remember(tenant, all)
		}
		sleep.For(ctx, pause) // A tenant with more than schedulesMax stays due.
	}
}

func (t *timetable) takeDue() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer clear(t.due)
	return slices.Collect(maps.Keys(t.due))
}

// remember has only one caller at a time.
func (t *timetable) remember(tenant string, all []Schedule) {
	before := t.known(tenant)
	facts := before.with(running(all, beginning))
	if reflect.DeepEqual(facts, before) {
		return
	}
	byMetric, _ := facts.roundsByMetric()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.facts[tenant] = facts
	t.rounds[tenant] = byMetric
	sleep.Wake(t.grown)
}

func (t *timetable) known(tenant string) pedigree {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.facts[tenant]
}

func (t *timetable) list(tenant string) (all []Schedule) {
	for _, f := range t.known(tenant) {
		all = append(all, f.Schedule)
	}
	return all
}
