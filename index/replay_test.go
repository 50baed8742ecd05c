package index

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

func TestReplayFindsWhatRestoreFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	fast, slow := New(Options{}), New(Options{})
	for epoch := uint32(1); epoch < 12; epoch++ {
		var sets []series.Labels
		var batch series.Batch
		for range 1500 {
			pairs := map[string]string{"__name__": "m"}
			for range random.IntN(4) + 90*(random.IntN(100)/99) {
				pairs[fmt.Sprint("l", random.IntN(300))] = fmt.Sprint(random.IntN(12))
			}
			sets = append(sets, series.AppendLabels(nil, labels.FromMap(pairs)))
			batch.AddEncodedRow(sets[len(sets)-1])
		}
		tenant := series.TenantID(epoch % 2)
		refs := replay(t, fast, tenant, sets, epoch)
		if !slices.Equal(refs, slow.Restore(tenant, &batch, epoch, nil)) {
			t.Fatalf("epoch %d: the references differ", epoch)
		}
		for i, ref := range refs {
			if got := fast.AppendLabels(nil, ref); !slices.Equal(got, sets[i]) {
				t.Fatalf("labels %s, want %s", got, sets[i])
			}
		}
		if !reflect.DeepEqual(postingsByLabel(fast), postingsByLabel(slow)) || !maps.Equal(fast.tenants, slow.tenants) {
			t.Fatalf("epoch %d: the postings or the tenants' counts differ", epoch)
		}
		if !slices.Equal(fast.FindAll(tenant, sets, nil), refs) {
			t.Fatalf("epoch %d: FindAll finds other series", epoch)
		}
		for i, ref := range fast.FindAll(1-tenant, sets, nil) {
			if want := fast.Find(1-tenant, sets[i]); ref != want {
				t.Fatalf("epoch %d: FindAll finds %d in the other tenant, want %d", epoch, ref, want)
			}
		}
		if got, want := fast.Sweep(epoch-1, func([]Ref) {}), slow.Sweep(epoch-1, func([]Ref) {}); got != want {
			t.Fatalf("%d series swept, want %d", got, want)
		}
	}
}

// replay replays sets as two records, and posts them.
func replay(t *testing.T, table *Table, tenant series.TenantID, sets []series.Labels, epoch uint32) (refs []Ref) {
	var s Split
	var u Unposted
	for record := range slices.Chunk(sets, 1200) {
		if !table.Split(&s, tenant, record) {
			t.Fatal("sound labels were refused")
		}
		refs = table.Replay(&s, epoch, &u, refs)
	}
	table.Post(&u)
	return refs
}

func postingsByLabel(table *Table) map[string][]Ref {
	all := map[string][]Ref{}
	for _, name := range table.pairs.names {
		for _, id := range name.pairs {
			all[string(table.pairs.segment(id))] = slices.Sorted(slices.Values(table.pairs.postings(id, new([1]Ref))))
		}
	}
	return all
}

// TestUnpostedSeriesSurviveWritersAndSweeps lets others use the table between Replay and Post.
func TestUnpostedSeriesSurviveWritersAndSweeps(t *testing.T) {
	pods := func(from, to int) (sets []series.Labels, batch *series.Batch) {
		batch = new(series.Batch)
		for i := from; i < to; i++ {
			sets = append(sets, series.AppendLabels(nil, labels.FromStrings("__name__", "m", "node", fmt.Sprint(i/2), "pod", fmt.Sprint(i))))
			batch.AddEncodedRow(sets[len(sets)-1])
		}
		return sets, batch
	}
	table, plain := New(Options{}), New(Options{})
	logged, _ := pods(0, 601)
	_, written := pods(500, 700)
	_, all := pods(0, 700)
	plain.Restore(0, all, 1, nil)
	var s Split
	var u Unposted
	table.Split(&s, 0, logged)
	table.Replay(&s, 1, &u, nil)
	const limit = 50 // the new series reach it, so that the metric's series are counted
	if _, created := table.ResolveWithin(0, written, 2, nil, func(c *Newcomer) bool { c.MetricHas(limit); return true }); created != 99 {
		t.Errorf("%d series were created, want 99", created)
	}
	if swept := table.Sweep(2, func([]Ref) {}); swept != 0 || table.Len() != 700 {
		t.Errorf("%d series were swept before Post, %d are left", swept, table.Len())
	}
	table.Post(&u)
	if !reflect.DeepEqual(postingsByLabel(table), postingsByLabel(plain)) {
		t.Error("the postings differ")
	}
	if c := (Newcomer{table: table, labels: logged[0]}); !c.MetricHas(700) {
		t.Error("the metric's count lacks the replayed series")
	}
	if swept := table.Sweep(2, func([]Ref) {}); swept != 500 {
		t.Errorf("%d series were swept after Post, want 500", swept)
	}
}

// FuzzSplit holds Split to Fault. The first set teaches it wrong guesses for the second.
func FuzzSplit(f *testing.F) {
	const a, b, c = "\x01a\x011", "\x01b\x012", "\x01c\x013"
	for _, second := range []string{"", a + b + c, a + c, b + a, a + b + b, a + b + "\x01b\x013", a + b + c[:3], a + "\x01b\x00", "\x00\x011", a + "\x81\x00b\x012"} {
		f.Add([]byte(a+b+c), []byte(second))
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		table, sets := New(Options{}), []series.Labels{first, second}
		sound := sets[0].Check() == nil && sets[1].Check() == nil
		if ok := table.Split(new(Split), 0, sets); ok != sound {
			t.Fatalf("Split returns %v, want %v", ok, sound)
		}
		if !sound {
			return
		}
		for i, ref := range replay(t, table, 0, sets, 1) {
			if got := table.AppendLabels(nil, ref); !slices.Equal(got, sets[i]) || table.Find(0, sets[i]) != ref {
				t.Fatalf("labels %q, want %q", got, sets[i])
			}
		}
	})
}

func TestSplitBoundsLabels(t *testing.T) {
	var ls series.Labels
	for i := range LabelsMax + 1 {
		ls = append(ls, 3, byte(i>>16), byte(i>>8), byte(i), 1, 'v')
	}
	table, s := New(Options{}), new(Split)
	if table.Split(s, 0, []series.Labels{ls}) || !table.Split(s, 0, []series.Labels{ls[6:]}) {
		t.Error("Split does not end at LabelsMax")
	}
}

// TestLimitsAndStatsCountUnpostedSeries asks between Replay and Post, as clients do during a start.
func TestLimitsAndStatsCountUnpostedSeries(t *testing.T) {
	table, plain := New(Options{}), New(Options{})
	var s Split
	var u Unposted
	var sets []series.Labels
	check := func(when string) {
		t.Helper()
		if c := (Newcomer{table: table, labels: sets[0]}); !c.MetricHas(len(sets)) || c.MetricHas(len(sets)+1) {
			t.Errorf("%s: the metric does not have %d series", when, len(sets))
		}
		if got, want := table.Stats(0, 5), plain.Stats(0, 5); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: statistics %v, want %v", when, got, want)
		}
	}
	for _, n := range []int{1, 10, 30} {
		var batch series.Batch
		for i := len(sets); i < n; i++ {
			sets = append(sets, series.AppendLabels(nil, labels.FromStrings("Zone", fmt.Sprint(i%3), "__name__", "m", "pod", fmt.Sprint(i))))
			batch.AddEncodedRow(sets[i])
		}
		plain.Restore(0, &batch, 1, nil)
		table.Split(&s, 0, sets)
		table.Replay(&s, 1, &u, nil)
		check("before Post")
	}
	table.Post(&u)
	check("after Post")
}
