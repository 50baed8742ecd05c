package mvcc

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/txn"
)

var everything = Span{Start: []byte{}}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a Store on rows until stop is called or the test ends.
func start(t testing.TB, rows kv.Store, o Options) (s *Store, stop func()) {
	transactions := txn.New(rows, nil, txn.Options{})
	s = New(transactions, o)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		transactions.Close()
	})
	t.Cleanup(stop)
	return s, stop
}

func tryPut(ctx context.Context, s *Store, key, value string, lease int64) (revision int64, err error) {
	err = s.Update(ctx, func(w *Write) error {
		_, err := w.Put([]byte(key), []byte(value), lease)
		revision = w.Revision()
		return err
	})
	return revision, err
}

func put(t testing.TB, s *Store, key, value string, lease int64) int64 {
	t.Helper()
	revision, err := tryPut(t.Context(), s, key, value, lease)
	must(t, err)
	return revision
}

func describe(e *Entry) string {
	if e == nil {
		return "-"
	}
	return fmt.Sprintf("%q=%q created %d modified %d version %d lease %d", e.Key, e.Value, e.Created, e.Modified, e.Version, e.Lease)
}

func describeEvent(e *Event) string {
	return fmt.Sprintf("%s deleted %t previous %s", describe(&e.Entry), e.Deleted, describe(e.Previous))
}

// list returns the entries of a span with their values, and the newest revision.
func list(ctx context.Context, s *Store, span Span, revision int64) (entries []Entry, newest int64, err error) {
	err = s.Read(ctx, func(v *View) error {
		newest = v.Revision()
		return v.Walk(span, revision, func(e Entry) error {
			e.Key = bytes.Clone(e.Key)
			ok, err := v.Load(&e)
			if ok {
				entries = append(entries, e)
			}
			return err
		})
	})
	return entries, newest, err
}

func wantKeys(t testing.TB, s *Store, want string) {
	t.Helper()
	entries, _, err := list(t.Context(), s, everything, 0)
	must(t, err)
	got := ""
	for _, e := range entries {
		got += string(e.Key) + " "
	}
	if got != want {
		t.Fatalf("the keys are %q, want %q", got, want)
	}
}

// countRows checks all rows and counts them by kind.
func countRows(t testing.TB, rows kv.Reader) map[byte]int {
	t.Helper()
	counts := map[byte]int{}
	must(t, kv.Walk(rows, nil, nil, nil, func(key, value []byte) bool {
		must(t, CheckRow(key, value))
		counts[key[1]]++
		return true
	}))
	return counts
}

// drain delivers until the stream has no backlog.
func drain(t testing.TB, stream *Stream, take func(*Delivery)) int64 {
	t.Helper()
	for {
		through, err := stream.Deliver(t.Context(), func(d *Delivery) error { take(d); return nil })
		if must(t, err); through != 0 {
			return through
		}
	}
}
