package views

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

var (
	noon   = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	simple = View{Panels: []Panel{{Title: "Up", Queries: []string{"up"}}}}
)

// lagging holds a batch back as a log without a majority does, and applies it before the next one.
type lagging struct {
	kv.Store
	hold bool
	held *kv.Batch
}

func (l *lagging) Apply(b *kv.Batch, d kv.Durability) error {
	if l.hold && b.Ops()[0].Kind == kv.OpSet {
		l.hold = false
		l.held = b
		return kv.ErrUnconfirmed
	}
	if l.held != nil {
		if err := l.Store.Apply(l.held, d); err != nil {
			return err
		}
		l.held = nil
	}
	return l.Store.Apply(b, d)
}

func newStore(t *testing.T) (*Store, *lagging) {
	rows := &lagging{Store: memkv.New(memkv.Options{})}
	t.Cleanup(func() { _ = rows.Close() })
	var ticks atomic.Int64
	now := func() time.Time { return noon.Add(time.Duration(ticks.Add(1)) * time.Millisecond) }
	return New(rows, now), rows
}

func at(name string, version uint64) Edit {
	return Edit{Tenant: 3, Name: name, Author: "ann", Expects: func(present uint64) bool { return present == version }}
}

func put(t *testing.T, s *Store, e Edit, v View, want error) uint64 {
	t.Helper()
	stored, err := s.Put(t.Context(), e, v)
	if !errors.Is(err, want) {
		t.Fatalf("put %q: got %v, want %v", e.Name, err, want)
	}
	return stored.Version
}

func TestOneOfManyEditorsWins(t *testing.T) {
	s, _ := newStore(t)
	first := put(t, s, at("a", 0), simple, nil)
	var won atomic.Int32
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			if _, err := s.Put(t.Context(), at("a", first), simple); err == nil {
				won.Add(1)
			}
		})
	}
	all.Wait()
	if won.Load() != 1 {
		t.Errorf("%d edits of one version were stored", won.Load())
	}
}

func TestAnUnconfirmedEditIsNotOverwritten(t *testing.T) {
	s, rows := newStore(t)
	first := put(t, s, at("a", 0), simple, nil)
	rows.hold = true
	put(t, s, at("a", first), simple, kv.ErrUnconfirmed)
	put(t, s, at("a", first), simple, ErrVersion)
}

func TestAViewMadeAgainHasANewVersion(t *testing.T) {
	s, _ := newStore(t)
	first := put(t, s, at("a", 0), simple, nil)
	if err := s.Delete(t.Context(), at("a", first)); err != nil {
		t.Fatal(err)
	}
	put(t, s, at("a", 0), simple, nil)
	put(t, s, at("a", first), simple, ErrVersion)
}

func TestAFullTenantCanRenameAndOverwrite(t *testing.T) {
	s, _ := newStore(t)
	var version uint64
	for i := range PerTenantMax {
		version = put(t, s, at(fmt.Sprint(PerTenantMax-i), 0), simple, nil)
	}
	put(t, s, at("more", 0), simple, ErrTooMany)
	other := at("more", 0)
	other.Tenant++
	put(t, s, other, simple, nil)

	renamed := simple
	renamed.Name = "2"
	put(t, s, at("1", version), renamed, ErrTaken)
	renamed.Name = "one"
	version = put(t, s, at("1", version), renamed, nil)
	put(t, s, at("one", version), simple, nil)
	if _, err := s.Get(3, "1"); !errors.Is(err, ErrNotFound) {
		t.Errorf("the old name: %v", err)
	}
	if list, err := s.List(3); err != nil || len(list) != PerTenantMax {
		t.Errorf("%d views, %v", len(list), err)
	}
}

func TestADamagedViewIsListedAndCanBeReplaced(t *testing.T) {
	s, rows := newStore(t)
	var b kv.Batch
	b.Set(rowKey(3, "a"), []byte("\x01{"))
	if err := rows.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Get(3, "a"); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("get: %v", err)
	}
	list, err := s.List(3)
	if err != nil || len(list) != 1 || list[0].Error == "" {
		t.Fatalf("%+v, %v", list, err)
	}
	put(t, s, at("a", list[0].Version), simple, nil)
}

func TestRefusals(t *testing.T) {
	const panel = `{"queries":["up"]}`
	for text, want := range map[string]string{
		`{}`: "0 panels",
		`{"panels":[` + strings.Repeat(panel+",", PanelsMax) + panel + `]}`: "301 panels",
		`{"panels":[{}]}`: "0 queries",
		`{"panels":[{"queries":["up"],"drawing":"pie"}]}`: "drawing",
		`{"panels":[` + panel + `],"range":"1h"}`:         "range",
		"\xff": "UTF-8",
	} {
		if _, err := Parse([]byte(text)); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: %v", text, err)
		}
	}
	s, _ := newStore(t)
	for _, name := range []string{"", "..", "a/b", " a", "a\nb", "\xff", strings.Repeat("ü", NameRunesMax+1)} {
		put(t, s, at(name, 0), simple, ErrInvalid)
	}
}

func TestGoldenRow(t *testing.T) {
	s, rows := newStore(t)
	put(t, s, at("a", 0), simple, nil)
	const want = "\x01" + `{"panels":[{"title":"Up","queries":["up"]}],"version":1893585600001,` +
		`"changed":"2030-01-02T12:00:00.001Z","author":"ann"}`
	if got, err := rows.Get([]byte("v\x00\x00\x00\x03a")); string(got) != want {
		t.Errorf("%q, %v", got, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"from":"now-1h","panels":[{"title":"a","queries":["up"],"show":"table"}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		_ = CheckRow(text, text) // It must not panic.
		v, err := Parse(text)
		if err != nil {
			return
		}
		v.Changed = noon
		value, err := encode(v)
		if err = errors.Join(err, CheckRow(rowKey(0, "a"), value)); err != nil {
			t.Error(err)
		}
	})
}
