package pebblekv

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/kv"
)

// wantMany reads numbered rows together, and one of them twice.
func wantMany(t *testing.T, s *Store, rows []int, model map[int]string) {
	t.Helper()
	keys := [][]byte{numbered('K', rows[0])}
	for _, n := range rows {
		keys = append(keys, numbered('K', n))
	}
	values := s.GetMany(keys, 1<<20)
	for _, n := range rows {
		if got, read := values[string(numbered('K', n))]; !read || string(got) != model[n] {
			t.Fatalf("row %d: %q, read: %v; want %q", n, got, read, model[n])
		}
	}
}

func TestWhatGetManyLeavesOut(t *testing.T) {
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	for key, value := range map[string]string{"Ka": "", "Kc": "123", "Kd": "456", "Sa": "1"} {
		put(t, s, kv.NoSync, key, value)
	}
	for keys, want := range map[string]map[string][]byte{
		"Kb Kc Ka": {"Ka": {}, "Kb": nil, "Kc": []byte("123")},
		"Kc Kd Ka": {"Kd": []byte("456")},
		"Ka Sa":    nil,
		"Pa":       nil,
		"":         nil,
	} {
		if got := s.GetMany(bytes.Fields([]byte(keys)), 5); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %q, want %q", keys, got, want)
		}
	}
}

func TestGetManyMissesNoRow(t *testing.T) {
	const keys = 200
	s := closeAtEnd(t, mustOpen(t, testDir, testOptions(t, vfs.NewMem())))
	random, model := rand.New(rand.NewPCG(1, 2)), map[int]string{}
	for step := range 200 {
		var b kv.Batch
		from := random.IntN(keys)
		b.DeleteRange(numbered('K', from), numbered('K', from+10))
		maps.DeleteFunc(model, func(n int, _ string) bool { return from <= n && n < from+10 })
		for i, n := range random.Perm(keys)[:15] {
			if i < 3 {
				b.Delete(numbered('K', n))
				delete(model, n)
				continue
			}
			model[n] = fmt.Sprintf("%0400d", step)
			b.Set(numbered('K', n), []byte(model[n]))
		}
		err := s.Apply(&b, kv.NoSync)
		if err == nil && step%5 == 0 {
			err = s.db.Flush()
		}
		if err != nil {
			t.Fatal(err)
		}
		wantMany(t, s, random.Perm(keys)[:1+random.IntN(keys)], model)
	}
}

func TestGetManyTakesNoDamagedRowForAbsent(t *testing.T) {
	files := vfs.NewMem()
	s := mustOpen(t, testDir, testOptions(t, files))
	ingestKeys(t, s, "Ka", "Kb")
	mustClose(t, s)
	content(t, files, names(t, files, "*.sst")[0])[5] ^= 1
	s = closeAtEnd(t, mustOpen(t, testDir, testOptions(t, files)))
	if got := s.GetMany(bytes.Fields([]byte("Ka Kb Kz")), 1<<20); len(got) > 0 {
		t.Errorf("these rows count as read: %q", got)
	}
}
