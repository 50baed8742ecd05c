package placement

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/series"
)

var byTarget = Layout{By: []string{"instance", "job"}}

func TestSlotsOfLayoutsAreFixed(t *testing.T) {
	// Release 0.3.0 has written this map, and has computed the slots 2687 and 13901.
	const stored = `{"revision":3,"version":1,"shards":[{"number":1,"state":"active","nodes":null,"slots":"0-16383"}]}`
	old, err := Decode([]byte(stored))
	if err != nil || string(old.Encode()) != stored || old.Scaled() {
		t.Fatalf("%s: %v", old.Encode(), err)
	}
	by, whole := &Map{Layouts: Layouts{New: byTarget}}, &Map{Layouts: Layouts{New: Layout{Whole: true}}}
	lacking := labels.FromStrings("cpu", "1", "instance", "a:9100")
	for _, c := range []struct {
		m    *Map
		ls   labels.Labels
		slot Slot
	}{
		{old, labels.FromStrings("instance", "a:9100", "job", "node"), 2687},
		{by, labels.FromStrings("__name__", "up", "cpu", "1", "instance", "a:9100", "job", "node", "mode", "idle"), 2687},
		{by, labels.FromStrings("cpu", "\xff", "instance", "a:9100", "job", "node"), 2687},
		{by, labels.FromStrings("__name__", "up"), 13901},
		{by, lacking, old.Hasher("default").Labels(lacking)},
		{whole, lacking, 6934},
	} {
		h, encoded := c.m.Hasher("default"), series.AppendLabels(nil, c.ls)
		if got, stored := h.Labels(c.ls), h.Encoded(encoded); got != c.slot || stored != c.slot {
			t.Errorf("%s, %s: slot %d, as stored %d, want %d", c.m.Layouts.New, c.ls, got, stored, c.slot)
		}
		if n := testing.AllocsPerRun(10, func() { h.Encoded(encoded) }); n > 0 {
			t.Errorf("%s: %v allocations", c.m.Layouts.New, n)
		}
	}
}

func TestSelectorsNameTheSlotsOfAllTheirSeries(t *testing.T) {
	m := &Map{Layouts: Layouts{New: byTarget}}
	values := []string{"", "a", "A", "b", "c", "ab"}
	for text, want := range map[string]int{
		`job="a",instance="b"`: 1, `job=~"a|b",instance=~"[a-c]",cpu!="1"`: 6, `job=~"a|b",job!="b",instance="b"`: 1,
		`job=~"a|",job!="",instance="b"`: 1, `job="a",job="b",instance="b"`: 0, `job=~"[a-h]",instance=~"[a-h]"`: 64,
		`job=~"[a-i]",instance=~"[a-h]"`: Slots, `job="a"`: Slots, `job="a",instance!="b"`: Slots, `job="a",instance!~"a|b"`: Slots,
		`job="a",instance=""`: Slots, `job="a",instance=~"b|"`: Slots, `job=~"a.*",instance="b"`: Slots, `job=~"(?i)a",instance="b"`: Slots,
	} {
		ms, err := parser.NewParser(parser.Options{}).ParseMetricSelector("{" + text + "}")
		if err != nil {
			t.Fatal(err)
		}
		slots := m.Selected("t", ms)
		if slots == nil {
			slots = &Everything
		}
		if slots.Len() != want {
			t.Errorf("%s names %d slots, want %d", text, slots.Len(), want)
		}
		for i := range len(values) * len(values) {
			ls := labels.FromStrings("cpu", "0", "instance", values[i%len(values)], "job", values[i/len(values)])
			if labels.Selector(ms).Matches(ls) && !slots.Has(m.Hasher("t").Labels(ls)) {
				t.Errorf("%s misses %s", text, ls)
			}
		}
	}
}

func TestASplitMakesHoldersOfAllThatHadTheTenant(t *testing.T) {
	m := Initial()
	change := func(edit func(*Map) error) {
		t.Helper()
		next, err := m.Next(edit)
		if err != nil || next.Version != m.Version+1 {
			t.Fatalf("the version %d has not risen: %v", m.Version, err)
		}
		m = next
	}
	refused := func(why string, edit func(*Map) error) {
		t.Helper()
		if _, err := m.Next(edit); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("got %v, want %q", err, why)
		}
	}
	change(func(next *Map) error { return next.Rehash("shop", Layout{Whole: true}) })
	change(func(next *Map) error {
		next.Shards = append(next.Shards, Shard{Number: 2, ID: "b", State: Active}, Shard{Number: 3, ID: "c", State: Active})
		return next.Switch(next.TenantSlots("shop"), 2, Unbounded)
	})
	change(func(next *Map) error { return next.Switch(Range(0, 1), 3, Unbounded) })
	then := m
	change(func(next *Map) error { return next.ChooseForNew(Layout{Whole: true}, []string{"old"}) })
	if m.Layout("old").Whole || !m.Layout("new").Whole || !m.Adopted(then, 3).Empty() {
		t.Errorf("after the choice for new tenants: %s", m.Encode())
	}
	refused("keeps its layout", func(next *Map) error { return next.Rehash("old", byTarget) })
	refused("yet to erase", func(next *Map) error {
		next.Moved(First, Everything, 5)
		return next.Rehash("shop", byTarget)
	})
	refused("the limit is 2000", func(next *Map) error {
		var known []string
		for i := range LayoutsMax {
			known = append(known, fmt.Sprint(i))
		}
		return next.ChooseForNew(Layout{}, known)
	})
	change(func(next *Map) error { return next.Rehash("shop", byTarget) })
	if m.givenFrom(1, Unbounded) != Everything || m.givenFrom(2, Unbounded) != Everything || m.givenFrom(3, math.MinInt64).Len() != 1 ||
		m.Adopted(then, 3).Empty() {
		t.Errorf("after the split: %s", m.Encode())
	}
}
