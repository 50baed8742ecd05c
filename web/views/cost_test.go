package views

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// counting counts the values that are read.
type counting struct {
	kv.Store
	values int
}

func (c *counting) Get(key []byte) ([]byte, error) {
	c.values++
	return c.Store.Get(key)
}

func (c *counting) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := c.Store.Scan(lower, upper)
	return countingIterator{it, c}, err
}

type countingIterator struct {
	kv.Iterator
	of *counting
}

func (it countingIterator) Value() []byte {
	it.of.values++
	return it.Iterator.Value()
}

func TestASaveReadsOneRow(t *testing.T) {
	s, rows := newStore(t)
	const stored = 20
	large := View{Panels: slices.Repeat([]Panel{{Queries: slices.Repeat([]string{"up"}, QueriesMax)}}, PanelsMax)}
	counted := &counting{Store: rows}
	s.rows = counted
	for i := range stored {
		put(t, s, at(fmt.Sprint(i), 0), large, nil)
	}
	if counted.values != stored {
		t.Errorf("%d saves have read %d values", stored, counted.values)
	}
	if list, err := s.List(3); err != nil || len(list) != stored || list[0].Panels != PanelsMax {
		t.Errorf("%+v, %v", list, err)
	}
}

// imported returns the import of a dashboard with 40 panels.
func imported(number int) Import {
	v := View{Name: fmt.Sprint("team ", number), Variables: []Variable{{Name: "namespace", Label: "namespace"}}}
	for i := range 40 {
		query := fmt.Sprintf(`sum by (pod) (rate(requests_%d_%d_total{namespace="$namespace",code=~"5.."}[$__rate_interval]))`, number, i)
		v.Panels = append(v.Panels, Panel{Title: fmt.Sprint("Errors of service ", i), Queries: []string{query}, Unit: "seconds", Width: 12})
	}
	return Import{View: v, Origin: Origin{UID: fmt.Sprint("uid-", number)}}
}

// withImports returns a store in which tenant 3 has so many dashboards.
func withImports(tb testing.TB, count int) *Store {
	tb.Helper()
	s := New(memkv.New(memkv.Options{}), time.Now)
	for number := range count {
		in := imported(number)
		if _, err := s.importView(tb.Context(), at(in.View.Name, 0), in); err != nil {
			tb.Fatal(err)
		}
	}
	return s
}

func TestAnImportDecodesNoOtherDashboard(t *testing.T) {
	allocations := func(stored int) float64 {
		s, in := withImports(t, stored), imported(stored)
		in.DryRun = true
		return testing.AllocsPerRun(3, func() {
			if done, err := s.importView(t.Context(), at(in.View.Name, 0), in); err != nil || done.Action != Created {
				t.Fatal(done, err)
			}
		})
	}
	const others = 100
	// To decode a dashboard takes at least one allocation for each panel.
	if more := allocations(others) - allocations(0); more > 10*others {
		t.Errorf("%d other dashboards cost %.0f allocations", others, more)
	}
}

func TestAValidQueryIsReadOnce(t *testing.T) {
	calls := 0
	err := withImports(t, 2).Queries(t.Context(), 3, func(string) bool {
		calls++
		return true
	})
	if want := len(builtInNames()) + 2*40; err != nil || calls != want {
		t.Errorf("%d calls (%v), want %d", calls, err, want)
	}
}

func BenchmarkAFullTenant(b *testing.B) {
	s := withImports(b, PerTenantMax)
	for name, work := range map[string]func() error{
		"list": func() error {
			_, err := s.List(3)
			return err
		},
		"uid": func() error {
			_, err := s.withUID(3, "uid-7")
			return err
		},
		"queries": func() error { return s.Queries(b.Context(), 3, func(string) bool { return true }) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if err := work(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
