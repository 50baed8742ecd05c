package changes

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/txn"
)

type fixture struct {
	Log
	t     *testing.T
	store *txn.Store
}

// newFixture has n changes, one a second, of 100 bytes with their keys.
func newFixture(t *testing.T, n int) fixture {
	f := fixture{New([]byte("U")), t, txn.New(memkv.New(memkv.Options{}), nil, txn.Options{})}
	for i := range n {
		f.append(time.Unix(int64(i+1), 0), make([]byte, 74))
	}
	return f
}

func (f fixture) update(change func(*txn.Tx) error) {
	f.t.Helper()
	if err := f.store.Update(f.t.Context(), "", change); err != nil {
		f.t.Fatal(err)
	}
}

func (f fixture) append(now time.Time, payload []byte) (position uint64) {
	f.update(func(tx *txn.Tx) (err error) { position, err = f.Append(tx, now, payload); return err })
	return position
}

func (f fixture) rows() (rows []string) {
	_ = kv.Walk(f.store.Rows(), nil, nil, nil, func(key, value []byte) bool {
		if err := CheckRow(key[1:], value); err != nil {
			f.t.Error(err)
		}
		rows = append(rows, fmt.Sprintf("%x %x", key, value))
		return true
	})
	return rows
}

func TestGoldenRows(t *testing.T) {
	f := newFixture(t, 0)
	f.append(time.UnixMilli(0x1234), []byte("x"))
	want := []string{"55630000000000000001 0000000000001234000000000000000078", "5568 00000000000000000000000000000001000000000000001b"}
	if got := f.rows(); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestTrim(t *testing.T) {
	for limits, dropped := range map[Limits]uint64{
		{time.Hour, 9500}:           0, // within an eighth
		{time.Hour, 2000}:           80,
		{10 * time.Second, 1 << 20}: 90,
		{time.Millisecond, 1 << 20}: 100,
	} {
		f := newFixture(t, 100)
		f.update(func(tx *txn.Tx) error { return f.Trim(tx, time.Unix(101, 0), limits) })
		if h, err := f.Head(f.store.Rows()); err != nil || h.Dropped != dropped || len(f.rows()) != 101-int(dropped) {
			t.Errorf("%+v: head %+v, %v, %d rows", limits, h, err, len(f.rows()))
		}
		if _, err := f.Next(t.Context(), f.store, "", dropped-1); !errors.Is(err, ErrTooOld) {
			t.Errorf("%+v: after a dropped position: %v", limits, err)
		}
	}
}

func TestDamageIsNoSilentGap(t *testing.T) {
	f := newFixture(t, 5)
	f.update(func(tx *txn.Tx) error { tx.Delete(f.appendKey(nil, 3)); return nil })
	if page, err := f.Next(t.Context(), f.store, "", 0); err != nil || len(page) != 2 || page[1].Position != 2 {
		t.Errorf("before the gap: %+v, %v", page, err)
	}
	if _, err := f.Next(t.Context(), f.store, "", 2); !errors.Is(err, ErrTooOld) {
		t.Errorf("at the gap: %v", err)
	}
	f.update(func(tx *txn.Tx) error { tx.Set(f.headKey(), []byte("short")); return nil })
	position := f.append(time.Unix(10, 0), nil)
	if _, err := f.Next(t.Context(), f.store, "", 5); !errors.Is(err, ErrTooOld) || position <= 6 || len(f.rows()) != 2 {
		t.Errorf("after a damaged head: position %d, %v, rows %q", position, err, f.rows())
	}
}

func TestLostHeadRepeatsNoPosition(t *testing.T) {
	f := newFixture(t, 5)
	f.update(func(tx *txn.Tx) error { tx.Delete(f.headKey()); return nil })
	if position := f.append(time.Unix(10, 0), nil); position <= 5 || len(f.rows()) != 2 {
		t.Errorf("position %d, %d rows", position, len(f.rows()))
	}
}
