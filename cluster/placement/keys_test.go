package placement

import "testing"

// The slots are what CLUSTER KEYSLOT of Redis 7 returns.
func TestKeySlotsAreThoseOfRedis(t *testing.T) {
	for key, want := range map[string]Slot{
		"": 0, "123456789": 12739, "foo": 12182, "bar": 5061, "{foo}.x": 12182, "a{bar}{foo}": 5061, "foo{}{bar}": 8363, "foo{{bar}}": 4015,
	} {
		if got := KeySlot([]byte(key)); got != want {
			t.Errorf("%q has slot %d, want %d", key, got, want)
		}
	}
}

func TestAMapRoutesKeysAndForgetsWhatRestsOnTheFirstShard(t *testing.T) {
	name := Name{Keyspace, "a"}
	change := func(m *Map, edit func(*Map) error) *Map {
		t.Helper()
		next, err := m.Next(edit)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	m := change(Initial(), func(next *Map) error {
		next.Shards = append(next.Shards, Shard{Number: 2, State: Active, ID: "2"})
		if next.Want(name, 3) == nil {
			t.Error("a shard that does not exist is wanted")
		}
		err := next.Want(name, All)
		next.PlaceOf(name).Give(Range(8192, Slots), 2)
		return err
	})
	if foo, bar := m.OwnerOf(name, []byte("foo")), m.OwnerOf(name, []byte("bar")); foo != 2 || bar != First || m.Version != 0 {
		t.Errorf("foo lies on %d and bar on %d, under version %d", foo, bar, m.Version)
	}
	m = change(m, func(next *Map) error {
		next.PlaceOf(name).Give(Everything, First)
		return next.Want(name, First)
	})
	if len(m.Placed) > 0 {
		t.Errorf("the map keeps %v", m.Placed[0].Name)
	}
}
