package placement

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// planned returns the map after an edit that has to succeed.
func planned(t *testing.T, m *Map, edit func(next *Map) error) *Map {
	t.Helper()
	next, err := m.Next(edit)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// grown returns the map with one more shard, and its plan.
func grown(t *testing.T, m *Map, p *Planner, history History) (next *Map, plan Plan) {
	t.Helper()
	next = planned(t, m, func(next *Map) (err error) {
		next.Shards = append(next.Shards, Shard{Number: Number(len(m.Shards) + 1), ID: "id", State: Active, History: history})
		plan, err = p.Grow(next)
		return err
	})
	return next, plan
}

func TestEachGrowthMovesTheFewestSlots(t *testing.T) {
	m := Initial()
	for count := 2; count <= 12; count++ {
		next, plan := grown(t, m, &Planner{}, HistoryNone)
		if plan.Slots != Slots/count {
			t.Errorf("%d slots move to shard %d", plan.Slots, count)
		}
		for _, s := range next.Shards {
			if has := s.Slots.Len(); has < Slots/count || has > Slots/count+1 {
				t.Errorf("shard %d of %d has %d slots", s.Number, count, has)
			}
		}
		m = next
		m.Holds = nil
	}
}

func TestHistoryFollowsAsAsked(t *testing.T) {
	usage := func(days, bytesOfNewest int64) map[Number]Usage {
		var u Usage
		for d := range days {
			u.Days = append(u.Days, Day{Start: (99 - d) * dayMillis, End: (100 - d) * dayMillis, Bytes: 1000})
		}
		u.Days[0].Bytes = bytesOfNewest
		u.Bytes = (days-1)*1000 + bytesOfNewest
		return map[Number]Usage{First: u}
	}
	for _, c := range []struct {
		history  History
		usage    map[Number]Usage
		days     int
		moveFrom int64
	}{
		{HistoryNone, usage(90, 1000), 0, Unbounded},
		{HistoryAll, usage(90, 1000), 90, math.MinInt64},
		{HistoryAuto, usage(90, 1000), 77, 23 * dayMillis}, // It keeps 51.5 of 90, and 51.75 is 1.15 times its share.
		{HistoryAuto, usage(90, 1e7), 2, 98 * dayMillis},
		{HistoryAuto, usage(2, 1000), 2, math.MinInt64},
	} {
		m, plan := grown(t, Initial(), &Planner{Now: 99*dayMillis + 5, Usage: c.usage}, c.history)
		if len(m.Holds) != 1 || m.Holds[0].MoveFrom != c.moveFrom || plan.Days != c.days {
			t.Errorf("%s moves %d days, and should move %d: %s", c.history, plan.Days, c.days, m.Encode())
		}
	}
}

func TestADrainPrefersShardsThatHoldTheSlots(t *testing.T) {
	p := &Planner{Sound: []Number{1, 2, 3}}
	two, _ := grown(t, Initial(), p, HistoryNone)
	two.Holds = nil
	three, _ := grown(t, two, p, HistoryNone)
	drained := planned(t, three, func(next *Map) error {
		_, err := p.Drain(next, 3)
		return err
	})
	if *drained.Owners() != *two.Owners() || len(drained.Holds) != 1 {
		t.Errorf("the slots have not gone back: %s", drained.Encode())
	}
}

func TestNoPlanGivesSlotsThatAwaitTheirErasure(t *testing.T) {
	p := &Planner{Sound: []Number{1, 2, 3}}
	m, _ := grown(t, Initial(), p, HistoryAll)
	m = planned(t, m, func(next *Map) error {
		next.Moved(First, Range(Slots-10, Slots), math.MinInt64)
		return nil
	})
	_, errDetour := m.Next(func(next *Map) error { return p.Detour(next, 2) })
	_, errDrain := m.Next(func(next *Map) error {
		_, err := p.Drain(next, 2)
		return err
	})
	for _, err := range []error{errDetour, errDrain} {
		if !strings.Contains(fmt.Sprint(err), "yet to erase") {
			t.Errorf("the plan returns %v", err)
		}
	}
	m.Shards = append(m.Shards, Shard{Number: 3, ID: "id", State: Active})
	m = planned(t, m, func(next *Map) error { return p.Detour(next, 2) })
	if m.Owners()[Slots-1] != 3 || m.Shard(3).Slots.Len() != Slots/4 {
		t.Errorf("the detour is %s", m.Encode())
	}
}

func TestSparesFormShardsInThreeZones(t *testing.T) {
	for _, c := range []struct{ spares, want string }{
		{"a1 a2 b1 b2 c1 c2", "2: a1 b1 c1; 3: a2 b2 c2; "},
		{"a1 a2 a3 b1 c1", "2: a1 b1 c1; "},
		{"a1 b1 c1 d1 d2 e1", "2: a1 b1 d1; 3: c1 d2 e1; "},
		{"a1 a2 b1", "2: a1 a2 b1 (a); "},
		{"a1:3 a2:3 a3:3 b1:2 b2:2 c1", "2: b1 b2 c1 (b); 3: a1 a2 a3 (a); "},
		{"a1:3 b1:3 c1:3", "shard 2 needs 3 spares, and has 0"},
	} {
		var spares []Spare
		for text := range strings.FieldsSeq(c.spares) {
			spare := Spare{Node: Node{Name: text[:2], Zone: text[:1]}}
			if len(text) > 2 {
				spare.For = Number(text[3] - '0')
			}
			spares = append(spares, spare)
		}
		m := Initial()
		formed, err := m.Form(spares, 3, HistoryAuto)
		got := ""
		for _, n := range formed {
			got += fmt.Sprint(n, ":")
			for _, node := range m.Shard(n).Nodes {
				got += " " + node.Name
			}
			if zone := MajorityZone(m.Shard(n).Nodes); zone != "" {
				got += " (" + zone + ")"
			}
			got += "; "
		}
		if got != c.want && !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%s form %q with the error %v, and should form %q", c.spares, got, err, c.want)
		}
	}
}
