package mvcc

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
)

// model keeps a copy of all keys for each revision, and all events.
type model struct {
	t         *testing.T
	random    *rand.Rand
	store     *Store
	states    []map[string]Entry // by revision
	events    []Event
	compacted int64

	stream  *Stream
	watches []Watch
	got     map[int64][]string
}

func (m *model) revision() int64 { return int64(len(m.states) - 1) }

// key returns short keys of awkward bytes, so that many are prefixes of others.
func (m *model) key() (key []byte) {
	for range 1 + m.random.IntN(3) {
		key = append(key, "\x00\x01a\xff"[m.random.IntN(4)])
	}
	return key
}

func (m *model) span() Span {
	switch m.random.IntN(6) {
	case 0:
		return Span{Start: m.key()}
	case 1, 2:
		return Span{m.key(), m.key()}
	}
	return Only(m.key())
}

// write changes several keys in one revision, maybe the same one twice, or fails at the end.
func (m *model) write() {
	state, next := maps.Clone(m.states[m.revision()]), m.revision()+1
	var events []Event
	refusal := []error{errors.New("refused"), nil, nil, nil, nil}[m.random.IntN(5)]
	err := m.store.Update(m.t.Context(), func(w *Write) (err error) {
		for n := m.random.IntN(4); n > 0 && err == nil; n-- {
			if m.random.IntN(5) == 0 {
				span := m.span()
				for _, key := range slices.Sorted(maps.Keys(state)) {
					if old := state[key]; span.Contains(old.Key) {
						delete(state, key)
						events = append(events, Event{Entry{Key: old.Key, Modified: next}, true, &old})
					}
				}
				_, err = w.Delete(span)
				continue
			}
			e := Event{Entry: Entry{Key: m.key(), Value: m.key()[1:], Created: next, Modified: next, Version: 1, Lease: m.random.Int64N(2)}}
			if old, ok := state[string(e.Key)]; ok {
				e.Created, e.Version, e.Previous = old.Created, old.Version+1, &old
			}
			state[string(e.Key)], events = e.Entry, append(events, e)
			_, err = w.Put(e.Key, e.Value, e.Lease)
		}
		must(m.t, err)
		return refusal
	})
	if !errors.Is(err, refusal) {
		m.t.Fatalf("the write ends with %v, want %v", err, refusal)
	}
	if err == nil && len(events) > 0 {
		m.states, m.events = append(m.states, state), append(m.events, events...)
	}
}

func (m *model) read() {
	span, at := m.span(), max(m.revision()+1-m.random.Int64N(60), 1)
	entries, newest, err := list(m.t.Context(), m.store, span, at)
	var got, want []string
	var wantErr error
	switch {
	case at > m.revision():
		wantErr = ErrFuture
	case at < m.compacted:
		wantErr = ErrCompacted
	default:
		for _, key := range slices.Sorted(maps.Keys(m.states[at])) {
			if e := m.states[at][key]; span.Contains(e.Key) {
				want = append(want, describe(&e))
			}
		}
	}
	for i := range entries {
		got = append(got, describe(&entries[i]))
	}
	if !errors.Is(err, wantErr) || newest != m.revision() || !slices.Equal(got, want) {
		m.t.Fatalf("%q at %d of %d (%d): %q, %v; want %q, %v", span, at, m.revision(), newest, got, err, want, wantErr)
	}
}

func (m *model) watch() {
	w := Watch{
		ID: int64(len(m.watches)), Span: m.span(), From: max(m.revision()+5-m.random.Int64N(40), 1),
		NoPuts: m.random.IntN(4) == 0, NoDeletes: m.random.IntN(4) == 0, Previous: m.random.IntN(2) == 0,
	}
	_, _, err := m.stream.Start(m.t.Context(), w)
	if errors.Is(err, ErrCompacted) != (w.From < m.compacted) {
		m.t.Fatalf("a watch from %d with %d compacted: %v", w.From, m.compacted, err)
	}
	if err == nil {
		m.watches = append(m.watches, w)
	}
}

func (m *model) deliver() {
	synctest.Wait()
	through := drain(m.t, m.stream, func(d *Delivery) {
		must(m.t, d.Err)
		for i := range d.Events {
			m.got[d.ID] = append(m.got[d.ID], describeEvent(&d.Events[i]))
		}
	})
	if through != m.revision() {
		m.t.Fatalf("the watchers are at %d of %d", through, m.revision())
	}
}

func (m *model) compact(revision int64) {
	m.deliver()
	if revision > m.compacted {
		_, err := m.store.Compact(m.t.Context(), revision)
		must(m.t, err)
		m.compacted = revision
	}
	time.Sleep(2*sweepInterval + time.Second)
}

func (m *model) checkWatchers() {
	m.deliver()
	for _, w := range m.watches {
		var want []string
		for _, e := range m.events {
			if !w.Previous {
				e.Previous = nil
			}
			if e.Modified >= w.From && w.Span.Contains(e.Key) && (e.Deleted && !w.NoDeletes || !e.Deleted && !w.NoPuts) {
				want = append(want, describeEvent(&e))
			}
		}
		if !slices.Equal(m.got[w.ID], want) {
			m.t.Fatalf("%+v got\n%q, want\n%q", w, m.got[w.ID], want)
		}
	}
}

// TestRandomOperationsMatchModel takes its number of steps from VARVE_STEPS.
func TestRandomOperationsMatchModel(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		rows := memkv.New(memkv.Options{})
		s, _ := start(t, rows, Options{})
		m := &model{
			t: t, random: rand.New(rand.NewPCG(seeds.Of(t), 0)), store: s, states: []map[string]Entry{nil, {}},
			stream: s.NewStream(), got: map[int64][]string{},
		}
		_, err := s.Grant(t.Context(), 1, TTLMax)
		must(t, err)
		for range seeds.Count(t, "VARVE_STEPS", 3000, 30_000) {
			switch n := m.random.IntN(100); {
			case n < 45:
				m.write()
			case n < 94:
				m.read()
			case n < 96:
				m.watch()
			case n < 98:
				m.deliver()
			default:
				m.compact(m.revision() - m.random.Int64N(40))
			}
		}
		m.checkWatchers()
		live := len(m.states[m.revision()])
		m.states = append(m.states, nil)
		m.stream.Close()
		m.compact(put(t, s, "last", "", 0))
		_, err = s.Revoke(t.Context(), 1)
		must(t, err)
		left, _, err := list(t.Context(), s, everything, 0)
		must(t, err)
		revoked := live + 1 - len(left)
		want := map[byte]int{kindHead: 1, kindCurrent: len(left), kindVersion: live + 1 + revoked, kindEvent: 1 + revoked}
		if got := countRows(t, rows); !maps.Equal(got, want) || revoked == 0 || s.Stats().DamagedRows > 0 {
			t.Fatal(fmt.Sprintf("rows by kind after compaction: %v, want %v;", got, want), s.Stats())
		}
	})
}
