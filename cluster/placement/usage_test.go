package placement

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// evenShards returns shards with equal shares and no holds, on which the tenant shop is whole.
func evenShards(t *testing.T, count int) *Map {
	m := Initial()
	m.Layouts.Tenants = map[string]Layout{"shop": {Whole: true}}
	for range count - 1 {
		m, _ = grown(t, m, &Planner{}, HistoryNone)
	}
	m.Holds = nil
	return m
}

// tried returns the plan of an edit, and its refusal in words.
func tried(m *Map, edit func(next *Map) (Plan, error)) (plan Plan, refusal string) {
	_, err := m.Next(func(next *Map) (err error) {
		plan, err = edit(next)
		return err
	})
	return plan, fmt.Sprint(err)
}

func TestAWholeTenantCountsWithItsSlot(t *testing.T) {
	m := evenShards(t, 4)
	owner := m.Owners()[WholeSlot("shop")]
	p := &Planner{Usage: map[Number]Usage{}, Sound: m.Sharers()}
	for _, n := range m.Sharers() {
		series := map[string]int64{"wide": 300}
		var partitions []Partition
		for d := int64(0); d < 100 && n == owner; d++ {
			series["shop"] = 600
			for _, name := range []string{"shop", "shop", "wide"} { // shop has two resolutions
				partitions = append(partitions, Partition{name, d * dayMillis, (d + 1) * dayMillis, 4096})
			}
		}
		u := m.UsageOf(series, partitions)
		u.SeriesMax = 1000
		p.Usage[n] = u
	}
	plan, refusal := tried(m, func(next *Map) (Plan, error) { return p.Drain(next, owner) })
	var most int64
	for _, l := range plan.Loads {
		most = max(most, l.Received)
	}
	if !strings.Contains(refusal, "series, above 80 %") || most/1000 != 955 || plan.Partitions != 400 || plan.Seconds != 12 {
		t.Errorf("the drain has the plan %+v, and the refusal %s", plan, refusal)
	}

	plan, refusal = tried(m, func(next *Map) (Plan, error) {
		return p.Change(next, func() error {
			next.Layouts.Tenants = nil
			next.Holds = []Hold{{owner, Everything.Without(next.owned(owner)), Unbounded, math.MinInt64}}
			return nil
		})
	})
	if refusal != "<nil>" || plan.Bytes != 100*8192*3/4 || plan.Loads[0].Series != 450 {
		t.Errorf("the split has the plan %+v, and the refusal %s", plan, refusal)
	}
}

// withKeys returns a map in which names lie where they are wanted.
func withKeys(t *testing.T, m *Map, wanted map[Name]Number) *Map {
	for name, n := range wanted {
		m = planned(t, m, func(next *Map) error { return next.Want(name, n) })
		m.PlaceOf(name).Parts = m.Goal(m.PlaceOf(name))
	}
	return m
}

func TestKeysCountOnTheShardThatGetsThem(t *testing.T) {
	redis, shop := Name{Kind: Redis}, Name{Database, "shop"}
	m := withKeys(t, evenShards(t, 3), map[Name]Number{redis: All, shop: 3})
	planner := func(memory, documents int64) *Planner {
		p := &Planner{Usage: map[Number]Usage{4: {RedisBytesMax: 90 << 20}}}
		for _, n := range m.Sharers() {
			p.Usage[n] = Usage{DiskTotal: 1000 << 20, RedisBytes: memory << 20, RedisBytesMax: 100 << 20,
				Keys: []KeyUsage{{redis, memory << 20}, {shop, documents << 20}}}
		}
		return p
	}
	for want, p := range map[string]*Planner{
		"<nil>": planner(50, 700), "the keys do not fit": planner(60, 700), "a disk of shard 1 would be 81 % full": planner(50, 790),
	} {
		if _, refusal := tried(m, func(next *Map) (Plan, error) { return p.Drain(next, 3) }); !strings.Contains(refusal, want) {
			t.Errorf("the refusal is %s, want %s", refusal, want)
		}
	}
	if _, plan := grown(t, m, planner(100, 0), HistoryNone); (*plan.Keys[0].Bytes+1<<19)>>20 != 75 {
		t.Errorf("a full cache grows by the plan %+v", plan)
	}
	if _, plan := grown(t, m, &Planner{}, HistoryNone); plan.Keys[0].Bytes != nil {
		t.Error("a size that no node has reported is known")
	}
}

func TestCancelLeavesKeysWhereTheyAre(t *testing.T) {
	p := &Planner{}
	for n := First; n <= 4; n++ {
		m := withKeys(t, evenShards(t, 4), map[Name]Number{{Keyspace, "split"}: All, {Keyspace, "whole"}: 2, {Database, "shop"}: 3})
		m = planned(t, m, func(next *Map) error {
			_, err := p.Drain(next, n)
			return err
		})
		plan, _ := tried(m, func(next *Map) (Plan, error) { return p.Cancel(next, All), nil })
		if len(plan.Keys) > 0 || len(plan.Cancelled.Drains) != 1 {
			t.Errorf("%+v moves %v", plan.Cancelled, plan.Keys)
		}
	}
}
