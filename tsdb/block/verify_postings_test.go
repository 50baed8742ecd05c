package block

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
)

func uniquePath(i int) string { return fmt.Sprintf("/%097d", i) }

func postingsOfPath(i int) []byte {
	return append(keyspace.AppendString(keyspace.AppendString(sealedKey(familyPostings), "path"), uniquePath(i)), 0, 0, 0, 0)
}

// storeOfPaths has a sealed generation in which each series has a path and a timestamp of its own.
func storeOfPaths(t *testing.T, n int) *memkv.Store {
	store := memkv.New(memkv.Options{})
	w := NewSealWriter(store, sealedID, digestWidth, Slices{Start: sealedID.Start, Width: digestWidth / 3, Count: 3}, column.Fast)
	for i := range n {
		c := chunks.Columns{Times: []int64{sealedID.Start + int64(i%3)*digestWidth/3 + int64(i)}, Values: []float64{1}}
		if err := w.Add(encoded("__name__", "m", "path", uniquePath(i)), &c, nil); err != nil {
			t.Fatal(err)
		}
	}
	finish(t, store, w)
	return store
}

//test:unraced
func TestVerifyHoldsNothingForEachSeries(t *testing.T) {
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, n := range []int{10_000, 70_000} {
		store := storeOfPaths(t, n)
		want := verify(t, store)
		runtime.GC() // pools take two collections
		before, peak, family := live(), int64(0), byte(0)
		got, err := VerifyWithin(t.Context(), store, sealedID, 64<<10, func(key, _ []byte) {
			if key[prefixBytes] != family {
				family = key[prefixBytes]
				peak = max(peak, live()-before)
			}
		})
		if err != nil || got.Damaged > 0 || got.Samples != uint64(n) || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v, %v; want %+v", got, err, want)
		}
		if t.Logf("%d series: %d KiB", n, peak>>10); peak > 1<<20 {
			t.Error("that is over 1 MiB")
		}
	}
}

func TestVerifyNamesWrongPostingsAmongMany(t *testing.T) {
	const n = 6000
	store := storeOfPaths(t, n)
	whole := verify(t, store)
	// Two pairs of one bucket exchange their series.
	buckets, seen := make(pairBuckets, n), map[uint64]int{}
	var a, b int
	for a == 0 {
		b++
		bucket := buckets.bucketOf(hashPair([]byte("path"), []byte(uniquePath(b))))
		a, seen[bucket] = seen[bucket], b
	}
	write(t, store, postingsOfPath(a), postings(t, uint32(b)))
	write(t, store, postingsOfPath(b), postings(t, uint32(a)))
	v := verify(t, store)
	if v.Damaged != 2 || v.Rows != whole.Rows || !strings.Contains(v.Damage[0].Reason, uniquePath(a)) || !strings.Contains(v.Damage[1].Reason, uniquePath(b)) {
		t.Errorf("exchanged series: %+v", v)
	}
	// More pairs are wrong than the memory for suspects holds. No sound one may be blamed.
	for i := range n {
		row := postings(t, uint32(i))
		if i%10 > 0 {
			row = nil
		}
		write(t, store, postingsOfPath(i), row)
	}
	if v = verify(t, store); v.Damaged < damageKept || v.Damaged >= n*9/10 {
		t.Errorf("%d findings", v.Damaged)
	}
	for _, d := range v.Damage {
		if strings.Contains(d.Reason, `0" do not`) || !strings.HasSuffix(d.Reason, ": 1 too few") {
			t.Fatal(d.Reason)
		}
	}
}

// replacedAtScan fails the scans that begin at a key.
type replacedAtScan struct {
	kv.Reader
	key []byte
}

func (r replacedAtScan) Scan(lower, upper []byte) (kv.Iterator, error) {
	if bytes.Equal(lower, r.key) {
		return nil, kv.ErrReplaced
	}
	return r.Reader.Scan(lower, upper)
}

func TestAFailedSecondReadOfLabelsIsNoDamage(t *testing.T) {
	v, err := Verify(t.Context(), replacedAtScan{sealedStore(t), sealedKey(familyLabels, 0, 0, 0, 0)}, sealedID, nil)
	if !errors.Is(err, kv.ErrReplaced) || v.Damaged > 0 {
		t.Errorf("%v, %q", err, v.Damage)
	}
}
