//test:unraced
package placement

import (
	"errors"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

func TestSlotsAreFixed(t *testing.T) {
	for _, c := range []struct {
		tenant string
		labels []string
		hashed string
		slot   Slot
	}{
		{"default", []string{"__name__", "up"}, "", 13901},
		{"default", []string{"__name__", "up", "instance", "a:9100", "job", "node"}, "instance\xffa:9100\xffjob\xffnode\xff", 2687},
		{"default", []string{"a", "", "instance", "a:9100", "job", "node", "le", "0.5"}, "instance\xffa:9100\xffjob\xffnode\xff", 2687},
		{"default", []string{"__name__", "up", "__type__", "gauge", "__unit__", "bytes"}, "", 13901},
		{"other", []string{"instance", "a:9100", "job", "node"}, "instance\xffa:9100\xffjob\xffnode\xff", 7716},
	} {
		h := NewHasher(c.tenant)
		ls := labels.FromStrings(c.labels...)
		described := Slot(xxh3.HashStringSeed(c.hashed, xxh3.HashString(c.tenant)) >> 50)
		if got, stored := h.Labels(ls), h.Encoded(series.AppendLabels(nil, ls)); got != c.slot || stored != c.slot || described != c.slot {
			t.Errorf("%s of %s: slot %d, as stored %d, as described %d, want %d", ls, c.tenant, got, stored, described, c.slot)
		}
	}
}

func TestSetsSurviveTheirText(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var s, read Set
		for range random.IntN(6) {
			first := random.IntN(Slots)
			s = s.Union(Range(first, min(first+1+random.IntN(1<<random.IntN(15)), Slots)))
		}
		if err := read.UnmarshalText([]byte(s.String())); err != nil || read != s {
			t.Fatalf("%s was read as %s: %v", s, read, err)
		}
	}
	for _, text := range []string{"16384", "5-4", "1,,2", "-1", "a"} {
		if err := new(Set).UnmarshalText([]byte(text)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestSlotsReturnOnlyAfterTheirErasure(t *testing.T) {
	m := Initial()
	upper := Range(Slots/2, Slots)
	step := func(version uint64, single bool, edit func(*Map) error) {
		t.Helper()
		next, err := m.Next(edit)
		if err != nil || next.Revision != m.Revision+1 || next.Version != version || next.Single() != single {
			t.Fatalf("after %s: %+v, %v; want version %d", m.Encode(), next, err, version)
		}
		m = next
	}
	step(0, true, func(m *Map) error {
		m.Shards = append(m.Shards, Shard{Number: 2, ID: "b", State: Active})
		return nil
	})
	step(1, false, func(m *Map) error { return m.Switch(upper, 2, math.MinInt64) })
	if m.Owners()[0] != 1 || m.Owners()[Slots-1] != 2 || len(m.Gives(1)) != 2 {
		t.Fatalf("after the switch: %s", m.Encode())
	}
	step(2, false, func(m *Map) error { m.Bound(1, upper, 1000); return nil })
	step(2, false, func(m *Map) error { m.Moved(1, upper, 2000); return nil }) // A bound never rises.
	step(3, false, func(m *Map) error { m.Moved(1, upper, 500); return nil })
	if _, err := m.Next(func(m *Map) error { return m.Switch(upper, 1, 0) }); err == nil {
		t.Fatal("slots returned before their erasure")
	}
	step(3, false, func(m *Map) error { m.Shard(1).Erasing = Set{}; return nil })
	step(4, false, func(m *Map) error { return m.Switch(upper, 1, math.MinInt64) })
	step(5, true, func(m *Map) error { m.Moved(2, upper, math.MinInt64); return nil })
}

func FuzzDecode(f *testing.F) {
	f.Add(Initial().Encode())
	f.Add([]byte(`{"shards":[{"number":1,"state":"active","slots":"0-9"},{"number":2,"state":"active","slots":"10-16383"}],` +
		`"holds":[{"shard":1,"slots":"10-99","before":5}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := Decode(text)
		if err != nil {
			return
		}
		again, err := Decode(m.Encode())
		if err != nil || *again.Owners() != *m.Owners() || !again.placesLike(m) {
			t.Fatalf("%s changed on its way: %v", m.Encode(), err)
		}
	})
}
