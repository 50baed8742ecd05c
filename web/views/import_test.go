package views

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestAnImportReplacesOnlyItsOwnDashboard(t *testing.T) {
	s, _ := newStore(t)
	put(t, s, at("shop", 0), simple, nil)
	for i, c := range []struct {
		uid, queries      string
		overwrite, dryRun bool
		want              string
	}{
		{uid: "u", queries: "a", want: "made or edited"},
		{uid: "u", queries: "a", overwrite: true, dryRun: true, want: Replaced},
		{uid: "u", queries: "a", overwrite: true, want: Replaced},
		{uid: "u", queries: "a", want: Unchanged},
		{uid: "u", queries: "b", want: Updated},
		{uid: "v", queries: "b c", want: "another dashboard"},
		{queries: "a b c", overwrite: true, want: Replaced},
		{queries: "a b d", want: Updated},
		{queries: "a x y", want: "another dashboard"},
	} {
		in := Import{View: View{Name: "shop"}, Origin: Origin{UID: c.uid}, Overwrite: c.overwrite, DryRun: c.dryRun}
		for query := range strings.FieldsSeq(c.queries) {
			in.View.Panels = append(in.View.Panels, Panel{Queries: []string{query}})
		}
		e := at("shop", 0)
		before, _ := s.entry(e.Tenant, e.Name)
		done, err := s.importView(t.Context(), e, in)
		got := done.Action
		if errors.Is(err, ErrTaken) {
			got = err.Error()
		}
		after, _ := s.entry(e.Tenant, e.Name)
		writes := !c.dryRun && (c.want == Replaced || c.want == Updated)
		if !strings.Contains(got, c.want) || writes != (after.Version > before.Version) {
			t.Errorf("step %d: got %q (%v) and version %d after %d, want %q", i, got, err, after.Version, before.Version, c.want)
		}
	}
}

func TestANewTitleRenamesOnlyAnUntouchedImport(t *testing.T) {
	s, _ := newStore(t)
	for i, c := range []struct {
		edit, title  string
		origin       Origin
		dryRun       bool
		renamed, all string
	}{
		{title: "a", origin: Origin{UID: "u"}, all: "a"},
		{title: "b", origin: Origin{UID: "u"}, dryRun: true, renamed: "a", all: "a"},
		{title: "b", origin: Origin{UID: "u"}, renamed: "a", all: "b"},
		{title: "copy", origin: Origin{UID: "u", Named: true}, all: "b copy"},
		{title: "c", origin: Origin{UID: "u"}, renamed: "b", all: "c copy"},
		{edit: "c", title: "d", origin: Origin{UID: "u"}, all: "c copy d"},
		{title: "e", origin: Origin{UID: "v"}, all: "c copy d e"},
		{title: "f", all: "c copy d e f"},
		{title: "g", all: "c copy d e f g"},
	} {
		if c.edit != "" {
			e := at(c.edit, 0)
			e.Expects = func(uint64) bool { return true }
			put(t, s, e, simple, nil)
		}
		e := at(c.title, 0)
		done, err := s.importView(t.Context(), e, Import{View: View{Name: c.title, Panels: simple.Panels}, Origin: c.origin, DryRun: c.dryRun})
		list, listErr := s.List(e.Tenant)
		if err != nil || listErr != nil {
			t.Fatal(err, listErr)
		}
		var names []string
		for _, entry := range list {
			names = append(names, entry.Name)
		}
		if done.RenamedFrom != c.renamed || strings.Join(names, " ") != c.all {
			t.Errorf("step %d: got %+v and the views %q, want a rename from %q and the views %s", i, done, names, c.renamed, c.all)
		}
	}
}

func TestTheUIDOutlivesAnEditAndARename(t *testing.T) {
	s, _ := newStore(t)
	e := at("shop", 0)
	if _, err := s.importView(t.Context(), e, Import{View: View{Name: "shop", Panels: simple.Panels}, Origin: Origin{UID: "u"}}); err != nil {
		t.Fatal(err)
	}
	e.Expects = func(uint64) bool { return true }
	for _, next := range []string{"shop", "store", "store"} {
		if list, err := s.List(e.Tenant); err != nil || len(list) != 1 || list[0].UID != "u" {
			t.Fatalf("before it is saved as %s: %+v, %v", next, list, err)
		}
		if v, err := s.Put(t.Context(), e, View{Name: next, Panels: simple.Panels}); err != nil || v.Imported != nil {
			t.Fatalf("got %+v, %v", v, err)
		}
		e.Name = next
	}
}

func TestPanelsKeepTheirIDsAndAnImportIgnoresThem(t *testing.T) {
	s, _ := newStore(t)
	// A program has copied the first panel, and has added one without an id.
	sent, err := Parse([]byte(`{"panels":[{"id":"x","queries":["a"]},{"id":"x","queries":["a"]},{"queries":["b"]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	e := at("shop", 0)
	put(t, s, e, sent, nil)
	in := Import{View: View{Name: "shop"}}
	for _, query := range []string{"a", "a", "b"} {
		in.View.Panels = append(in.View.Panels, Panel{Queries: []string{query}})
	}
	if done, err := s.importView(t.Context(), e, in); err != nil || done.Action != Unchanged {
		t.Errorf("the import: got %+v, %v", done, err)
	}
	got, err := s.Get(e.Tenant, e.Name)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"x", "x", ""} {
		if got.Panels[i].ID != want {
			t.Errorf("panel %d has the id %q, want %q", i+1, got.Panels[i].ID, want)
		}
	}
}

func TestVariablesOutsideOfMatchersCountAsReads(t *testing.T) {
	all := []Variable{{Name: "way", Kind: KindList, Options: []string{"in", "out"}}, {Name: "old", Label: "job"}}
	got := Widen(`rate(${way}_total{a="$1"}[$__rate_interval]) / $__range_s + $old`, all)
	want := []string{`rate(in_total{a="$1"}[5m]) / 3600 + $old`, `rate(out_total{a="$1"}[5m]) / 3600 + $old`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyUnknownUnitsWarn(t *testing.T) {
	for unit, warns := range map[string]bool{"": false, "ratio": false, "si:W": false, "suffix:°C": false, "percentunit": true} {
		v := View{Panels: []Panel{{Styles: []Style{{Unit: unit}}}}}
		if got := v.unitWarning(); (got != "") != warns {
			t.Errorf("%q: got %q", unit, got)
		}
	}
}

func TestADeletedViewThatIsPutBackKeepsItsUID(t *testing.T) {
	s, _ := newStore(t)
	sent, err := Parse([]byte(`{"panels": [{"queries": ["up"]}], "imported": {"uid": "u"}}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, want string }{{"restored", "u"}, {"a copy", ""}} {
		if v, err := s.Put(t.Context(), at(c.name, 0), sent); err != nil || v.UID != c.want || v.Imported != nil {
			t.Errorf("%s: got %+v, %v, want the UID %q", c.name, v, err, c.want)
		}
	}
}
