package placement

import (
	"fmt"
	"testing"
)

func TestAStoreRepeatsOnlyTheDropsThatItLacks(t *testing.T) {
	drop := func(m *Map, names ...string) *Map {
		next, err := m.Next(func(next *Map) error {
			for _, name := range names {
				next.Drop(name)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	newest := drop(drop(drop(drop(Initial(), "a"), "b"), "c"), "a")
	then := func() *Map { return drop(drop(Initial(), "a"), "b") }
	restored, stripped := then(), then()
	restored.Detach("backup", restored.Revision)
	stripped.Drops = nil
	for name, m := range map[string]*Map{"as logged": then(), "restored": restored, "edited by an older release": stripped} {
		if got, whole := newest.DropsSince(m); fmt.Sprint(got) != "[{c 3} {a 4}]" || !whole {
			t.Errorf("a map %s lacks %v, whole: %t", name, got, whole)
		}
	}
	var many []string
	for i := range DropsMax + 1 {
		many = append(many, fmt.Sprint("k", i))
	}
	if got, whole := drop(newest, many...).DropsSince(newest); len(got) != DropsMax || got[0].Keyspace != "k1" || whole {
		t.Errorf("of too many drops %d are kept, whole: %t", len(got), whole)
	}
}
