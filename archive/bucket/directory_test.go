package bucket

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openDirectory(t *testing.T, path string, mayBegin bool) *Bucket {
	b, err := NewDirectory(path, func() bool { return mayBegin }, nil)
	must(t, err)
	return b
}

func TestADirectoryHoldsObjects(t *testing.T) {
	path := t.TempDir()
	b := openDirectory(t, path, true)
	for _, size := range []int{syncBytes + 8, readBytes, 8} {
		content := bytes.Repeat([]byte("01234567"), size/8)
		_, err := put(t, b, content, sha256.Sum256(content))
		must(t, err)
		if stored, err := os.ReadFile(b.Address("a")); !bytes.Equal(stored, content) {
			t.Errorf("%d of %d bytes: %v", len(stored), size, err)
		}
	}
	if err := b.place.put(t.Context(), "a", iotest.ErrReader(os.ErrClosed), 1); err == nil {
		t.Error("a broken upload has succeeded")
	}
	if got, err := b.Get(t.Context(), "a", 3, 5); string(got) != "34567" {
		t.Errorf("got %q, %v", got, err)
	}
	for name, want := range map[string]error{"a": ErrChanged, "raw/b": ErrMissing} {
		if err := b.Probe(t.Context(), name, 9); !errors.Is(err, want) || errors.Is(err, ErrAway) {
			t.Errorf("%s: %v", name, err)
		}
	}
	must(t, b.Ensure(t.Context(), "1h/t/b", []byte("x")))
	must(t, b.Ensure(t.Context(), "lost+found/c", []byte("x")))
	if err := b.Ensure(t.Context(), "../outside", []byte("x")); err == nil {
		t.Error("a name has left the directory")
	}
	if all, err := b.List(t.Context()); len(all) != 2 || all[0].Name != "1h/t/b" || all[1].Size != 8 {
		t.Errorf("the list is %v: %v", all, err)
	}
}

func TestAMissingOrEmptyMountIsAnOutage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "mount")
	wantOutage := func(b *Bucket) {
		t.Helper()
		_, listErr := b.List(t.Context())
		_, openErr := b.Open(t.Context(), "raw/a")
		getErr := b.Probe(t.Context(), "raw/a", 1)
		for _, err := range []error{listErr, openErr, getErr, b.Ensure(t.Context(), "rows/b", []byte("x"))} {
			if !errors.Is(err, ErrAway) || errors.Is(err, ErrMissing) {
				t.Fatalf("no outage: %v", err)
			}
		}
		if entries, _ := os.ReadDir(path); len(entries) > 0 || strings.Contains(getErr.Error(), path) {
			t.Fatalf("the mount point has %v, and tenants see: %v", entries, getErr)
		}
	}
	first, restarted := openDirectory(t, path, true), openDirectory(t, path, false)
	wantOutage(first)
	must(t, os.Mkdir(path, 0o750))
	must(t, first.Ensure(t.Context(), "raw/a", []byte("x")))
	must(t, os.Rename(path, path+".away"))
	wantOutage(restarted)
	must(t, os.Mkdir(path, 0o750))
	wantOutage(first)
	wantOutage(restarted)
	must(t, errors.Join(os.Remove(path), os.Rename(path+".away", path)))
	must(t, errors.Join(first.Probe(t.Context(), "raw/a", 1), restarted.Probe(t.Context(), "raw/a", 1)))
}

func TestAHangingMountHoldsFewCalls(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		calls, back := make(fileCalls, 2), make(chan struct{})
		for _, want := range []string{"has not responded", "has not responded", "2 calls"} {
			err := calls.run(t.Context(), time.Minute, func(progress func() error) error {
				<-back
				if progress() == nil {
					t.Error("an abandoned call goes on")
				}
				return nil
			})
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("want %q: %v", want, err)
			}
		}
		close(back)
		must(t, calls.run(t.Context(), time.Minute, func(progress func() error) (err error) {
			for range 10 { // A slow disk does not hang.
				time.Sleep(50 * time.Second)
				err = progress()
			}
			return err
		}))
	})
}
