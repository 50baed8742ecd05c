package rules

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// sharded is the leader of the first shard with leaders of the second. All use its samples.
type sharded struct {
	*node
	second   *evaluator
	received atomic.Int64 // alerts that the first shard took from others
	hidden   atomic.Bool  // an absent shard hides the raw samples

	mu      sync.Mutex
	working []placement.Number
	changed chan struct{}
	writes  []Request
}

// evaluator is a node of the second shard that takes itself for the leader.
type evaluator struct {
	*Ruler
	group  leadtest.Group
	cutOff atomic.Bool
}

func simulateShards(t *testing.T, test func(t *testing.T, s *sharded)) {
	bubble.Test(t, func(t *testing.T) {
		s := &sharded{node: newNode(t), working: []placement.Number{1, 2}, changed: make(chan struct{})}
		s.on.Store(true)
		s.options.Shards = Shards{
			Own: 1, Sharded: func() bool { return true },
			Working: func() ([]placement.Number, <-chan struct{}) {
				s.mu.Lock()
				defer s.mu.Unlock()
				return s.working, s.changed
			},
			Receive: func(_ series.TenantID, alerts ...*notifier.Alert) { s.received.Add(int64(len(alerts))) },
		}
		s.start()
		s.second = s.addEvaluator()
		test(t, s)
	})
}

func (s *sharded) addEvaluator() *evaluator {
	e := &evaluator{}
	o := s.options
	o.Group = e.group.Lead()
	o.Registerer = nil
	o.Confirm = nil
	o.Shards.Own = 2
	o.Shards.Ask = func(ctx context.Context, q Request) (Reply, error) {
		if e.cutOff.Load() {
			return Reply{}, errors.New("cut off")
		}
		if len(q.Rows) > 0 {
			s.mu.Lock()
			s.writes = append(s.writes, q)
			s.mu.Unlock()
		}
		reply, err := s.Serve(ctx, throughJSON(s.t, q))
		return throughJSON(s.t, reply), err
	}
	e.Ruler = New(s, memkv.New(memkv.Options{}), o)
	must(s.t, e.Apply(Settings{Files: s.files}))
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	running.Go(func() { _ = e.Run(ctx) })
	s.t.Cleanup(func() { cancel(); running.Wait() })
	synctest.Wait()
	return e
}

func throughJSON[T any](t testing.TB, value T) (back T) {
	text, err := json.Marshal(value)
	if err = errors.Join(err, json.Unmarshal(text, &back)); err != nil {
		t.Error(err)
	}
	return back
}

func (s *sharded) Queryable(id series.TenantID) storage.Queryable {
	if s.hidden.Load() {
		return storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return nil, errors.New("a shard is absent") })
	}
	return s.node.Queryable(id)
}

func (s *sharded) work(shards ...placement.Number) {
	s.mu.Lock()
	s.working = shards
	close(s.changed)
	s.changed = make(chan struct{})
	s.mu.Unlock()
	time.Sleep(2 * retryEvery)
	synctest.Wait()
}

// nameIn returns the name of a group that falls to one of two shards.
func nameIn(shard placement.Number, source string) string {
	l := leadership{working: []placement.Number{1, 2}}
	for i := 0; ; i++ {
		if id := (rows.GroupID{Source: source, Name: fmt.Sprint("g", i)}); l.shardOf(id) == shard {
			return id.Name
		}
	}
}

func (s *sharded) report(r *Ruler) []status.Group {
	s.t.Helper()
	must(s.t, r.Follow(s.t.Context()))
	report, err := r.Report(series.DefaultTenant)
	must(s.t, err)
	return report.Groups
}

// onlyAlert expects r to have one alert in a state, and the other ruler none.
func (s *sharded) onlyAlert(r *Ruler, state string) status.Alert {
	s.t.Helper()
	var all []status.Alert
	for _, one := range []*Ruler{s.Ruler, s.second.Ruler} {
		for _, g := range s.report(one) {
			if one != r && len(g.Alerts()) > 0 {
				s.t.Fatalf("shard %d has the alerts %v", one.env.Shards.Own, g.Alerts())
			}
			all = append(all, g.Alerts()...)
		}
	}
	if len(all) != 1 || all[0].State != state {
		s.t.Fatalf("the alerts are %v, want one that is %s", all, state)
	}
	return all[0]
}

func (s *sharded) wantSent(want string) []delivery {
	s.t.Helper()
	sent := s.takeSent()
	var kinds []string
	for _, d := range sent {
		kinds = append(kinds, d.kind)
	}
	if got := strings.Join(slices.Compact(kinds), " "); got != want {
		s.t.Fatalf("%q was sent, want %q", got, want)
	}
	return sent
}

func TestShardsShareGroupsAndFollowEdits(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		const groups = 20
		for i := range groups {
			must(t, s.put(Edit{}, fmt.Sprint("g", i), fmt.Sprintf("{record: r, expr: vector(1), labels: {g: '%d'}}", i)))
		}
		first := s.report(s.Ruler)
		second := s.report(s.second.Ruler)
		merged := status.Merge([]status.Report{{Groups: first}, {Groups: second}})
		if len(first) == 0 || len(second) == 0 || len(first)+len(second) != groups || len(merged.Groups) != groups {
			t.Fatalf("the shards have %d and %d of %d groups", len(first), len(second), groups)
		}
		s.wait(1)
		s.wantSeries("r == 1", groups)

		must(t, s.put(Edit{}, second[0].Name, "{record: r, expr: vector(2)}"))
		must(t, s.Delete(Edit{Namespace: "x"}, second[1].Name))
		s.wait(4)
		s.wantSeries("r == 1", groups-2)
		s.wantSeries("r == 2", 1)
		if err := s.second.Delete(Edit{Namespace: "x"}, ""); !errors.Is(err, errNotFirst) {
			t.Errorf("an edit in the second shard: %v", err)
		}
	})
}

func TestAlertKeepsItsStateFromShardToShard(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		s.work(1)
		must(t, s.put(Edit{}, nameIn(2, "x"), "{alert: A, expr: switch, for: 5m}"))
		s.wait(2)
		began := s.onlyAlert(s.Ruler, status.Pending).ActiveAt
		s.work(1, 2)
		s.wait(5)
		s.onlyAlert(s.second.Ruler, status.Firing)
		fired := s.wantSent("firing")[0].StartsAt
		if s.received.Load() == 0 {
			t.Error("the first shard got no alert")
		}
		for _, step := range []func() *Ruler{
			func() *Ruler { s.group.Lead(); return s.second.Ruler },
			func() *Ruler { s.second.group.Lead(); return s.second.Ruler },
			func() *Ruler { s.work(1); return s.Ruler },
		} {
			r := step()
			s.wait(3)
			active := s.onlyAlert(r, status.Firing).ActiveAt
			if since := s.wantSent("firing")[0].StartsAt; !active.Equal(began) || !since.Equal(fired) {
				t.Fatalf("the alert is active since %v and fires since %v, want %v and %v", active, since, began, fired)
			}
		}
		s.work(1, 2)
		s.on.Store(false)
		s.wait(4)
		if sent := s.takeSent(); sent[len(sent)-1].kind != "resolved" {
			t.Error("the alert was not resolved")
		}
	})
}

func TestHandoverMissesNoRound(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		s.work(1)
		must(t, s.put(Edit{}, nameIn(2, "x")+", interval: 5s", "{record: r, expr: vector(1)}"))
		s.wait(1)
		s.second.cutOff.Store(true)
		s.work(1, 2)
		time.Sleep(4 * time.Second)
		s.second.cutOff.Store(false)
		time.Sleep(time.Second)
		synctest.Wait()
		s.wantSeries("time() - timestamp(r) < 5", 1)
	})
}

func TestFirstShardRefusesAnEarlierEvaluator(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		must(t, s.put(Edit{}, nameIn(2, "x"), "{alert: A, expr: switch}"))
		s.wait(2)
		s.on.Store(false)
		s.wait(2)
		s.mu.Lock()
		firing := s.writes[0]
		resolved := s.writes[1]
		s.mu.Unlock()
		refused := func(when string, q Request) {
			t.Helper()
			before := s.disk.writes.Load()
			received := s.received.Load()
			reply, err := s.Serve(t.Context(), q)
			if err == nil && !reply.Ended || s.disk.writes.Load() != before || s.received.Load() != received {
				t.Errorf("%s: the request was carried out", when)
			}
		}
		refused("a late write", firing)

		s.second.group.Resign()
		s.second = s.addEvaluator()
		refused("a write of an older term", resolved)
		refused("alerts of an older term", Request{Shard: 2, Lease: resolved.Lease, Alerts: []*notifier.Alert{{}}})

		s.on.Store(true)
		s.wait(2)
		s.mu.Lock()
		last := s.writes[len(s.writes)-1]
		s.mu.Unlock()
		s.second.cutOff.Store(true)
		s.work(1)
		s.work(1, 2)
		refused("a write of an older map", last)
		s.takeSent()
		s.wait(3)
		s.wantSent("") // neither does the evaluator notify others
	})
}

func TestAbsentShardMutesNoAlert(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		must(t, s.put(Edit{}, nameIn(2, "x"), "{alert: A, expr: switch}"))
		s.wait(20)
		s.hidden.Store(true)
		s.failing.Store(true)
		s.work(1, 2, 3)
		s.work(1, 2)
		s.takeSent()
		s.wait(3)
		s.wantSent("firing")
	})
}

func TestRuleMovesToAGroupOfAnotherShard(t *testing.T) {
	for _, from := range []placement.Number{1, 2} {
		simulateShards(t, func(t *testing.T, s *sharded) {
			rulers := map[placement.Number]*Ruler{1: s.Ruler, 2: s.second.Ruler}
			define := func(shard placement.Number, interval string) {
				const text = "groups: [{name: %s, interval: %s, rules: [{alert: A, expr: switch, for: 3m}, {record: r, expr: switch}]}]"
				must(t, os.WriteFile(s.path("a.yml"), fmt.Appendf(nil, text, nameIn(shard, "a.yml"), interval), 0o600))
				for _, r := range rulers {
					must(t, r.Apply(Settings{Files: s.files}))
				}
			}
			define(from, "20s")
			s.wait(5)
			began := s.onlyAlert(rulers[from], status.Firing).ActiveAt
			define(3-from, "2m")
			s.wait(6)
			if got := s.onlyAlert(rulers[3-from], status.Firing).ActiveAt; got.Unix() != began.Unix() {
				t.Errorf("the alert is active since %v, want %v", got, began)
			}
			s.wantSent("firing")
			s.wantSeries("count_over_time(r[8m:1s]) == 480", 1)
			s.wantSeries(`count_over_time(ALERTS{alertstate="firing"}[7m:1s]) == 420`, 1)
			if contents, err := rows.ReadAll(s.disk); err != nil || len(contents.Alerts) != 1 {
				t.Errorf("the stored alerts are %v (%v)", contents.Alerts, err)
			}
		})
	}
}

func TestAlertLastsUntilItsSlowGroupOfAnotherShardSendsIt(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		const rule, interval = "{alert: A, expr: switch}", 10 * time.Minute
		slow := Group{id: rows.GroupID{Source: "x", Name: nameIn(2, "x")}}
		must(t, s.put(Edit{}, nameIn(1, "x"), rule))
		time.Sleep(time.Until(slow.slot(time.Now(), interval).Add(2*interval + time.Minute)))
		must(t, s.put(Edit{}, slow.id.Name+", interval: 10m", rule))
		must(t, s.Delete(Edit{Namespace: "x"}, nameIn(1, "x")))
		var valid time.Time
		for minute := range 12 {
			for _, d := range s.takeSent() {
				valid = d.EndsAt
			}
			if s.wait(1); valid.Before(time.Now()) {
				t.Fatalf("the alert has expired %d minutes after its move", minute+1)
			}
		}
		s.wait(5)
		s.wantSent("") // The old group has fallen silent.
		s.onlyAlert(s.second.Ruler, status.Firing)
	})
}

func TestANamesakeDoesNotGetTheAlertsOfARuleOnAnotherShard(t *testing.T) {
	simulateShards(t, func(t *testing.T, s *sharded) {
		const silent, firing = "{alert: A, expr: nothing}", "{alert: A, expr: switch}"
		must(t, s.put(Edit{}, nameIn(1, "x"), silent+", "+firing))
		s.wait(2)
		must(t, s.put(Edit{}, nameIn(2, "x"), firing))
		must(t, s.put(Edit{}, nameIn(1, "x"), silent))
		s.group.Lead()
		s.wait(5)
		s.wantSent("firing")
		s.onlyAlert(s.second.Ruler, status.Firing)
	})
}
