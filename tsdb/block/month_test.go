package block

import (
	"encoding/hex"
	"reflect"
	"testing"
)

func exampleMonth() Month {
	summary := Summary{Width: 100, Shards: 1, NewSeries: 2, Samples: 8, ChunkBytes: 30, MaxTime: 99, Sealed: &Sealed{Slices: Slices{Width: 100, Count: 1}, Columns: 1}}
	return Month{Generation{ID: ID{Shard: MonthShard, Generation: 301}, Flushes: []Summary{summary}}, []uint32{7, 300}}
}

func TestManifestBytes(t *testing.T) {
	m := exampleMonth()
	row := m.manifest()
	if got := hex.EncodeToString(row); got != "010207ac02"+"01006401000208001e006300"+"01006401010000" {
		t.Errorf("manifest %s", got)
	}
	if got, err := decodeManifest(m.ID, row); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	for n := range row {
		if _, err := decodeManifest(m.ID, row[:n]); !IsDamage(err) {
			t.Errorf("first %d bytes: %v", n, err)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(exampleMonth().manifest())
	f.Fuzz(func(t *testing.T, row []byte) {
		m, err := decodeManifest(exampleMonth().ID, row)
		if err != nil {
			return
		}
		if again, err := decodeManifest(m.ID, m.manifest()); err != nil || !reflect.DeepEqual(again, m) {
			t.Errorf("%+v became %+v, %v", m, again, err)
		}
	})
}
