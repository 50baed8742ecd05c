package aside_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/aside"
)

// disk has 100 free bytes, less 10 for each entry of its folder.
type disk struct {
	t      *testing.T
	folder string
	now    time.Time
	fails  error
	log    strings.Builder
}

func newDisk(t *testing.T) *disk { return &disk{t: t, folder: t.TempDir(), now: time.Unix(1e9, 0)} }

func (d *disk) names() string {
	entries, _ := os.ReadDir(d.folder)
	var names []string
	for _, entry := range entries {
		names = append(names, strings.Replace(entry.Name(), "aside-20010909T0146", "", 1))
	}
	return strings.Join(names, " ")
}

func (d *disk) open() *aside.Shelf {
	return aside.Open(aside.Options{
		Folder: d.folder, Now: func() time.Time { return d.now }, Log: slog.New(slog.NewTextHandler(&d.log, nil)),
		Free: func(string) (uint64, error) { return uint64(100 - 10*len(strings.Fields(d.names()))), d.fails },
	})
}

func (d *disk) fill(name string) {
	d.t.Helper()
	dir := filepath.Join(d.folder, name)
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, "table"), []byte("rows"), 0o600)); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disk) has(want string) {
	d.t.Helper()
	if got := d.names(); got != want {
		d.t.Errorf("the folder has %q, not %q", got, want)
	}
}

func TestTheOldestStoreGoesWhenRoomIsNeeded(t *testing.T) {
	d := newDisk(t)
	s := d.open()
	for _, why := range []aside.Reason{aside.Replaced, aside.Replaced, aside.GivenUp} {
		d.fill("store")
		if err := errors.Join(s.Put("store", why), s.Put("absent", why)); err != nil {
			t.Fatal(err)
		}
		if why == aside.Replaced && len(s.Stores()) == 2 {
			d.now = d.now.Add(time.Second)
		}
	}
	const all = "40.000Z-replaced 40.001Z-replaced 41.000Z-given-up"
	s = d.open()
	s.MakeRoom(70, "a test")
	d.has(all)
	d.fails = errors.New("unknown")
	s.MakeRoom(100, "a test")
	d.has(all)
	d.fails = nil
	s.MakeRoom(71, "a test")
	d.has("40.001Z-replaced 41.000Z-given-up")
	if log := d.log.String(); strings.Count(log, "is removed") != 1 || !strings.Contains(log, "--read-only") || s.Bytes() == 0 {
		t.Errorf("%d bytes are left, and the log is:\n%s", s.Bytes(), log)
	}
}

func TestOnlyStoresWithTheirOwnNamesAreRemoved(t *testing.T) {
	d := newDisk(t)
	const own = "aside-20010909T014640.000Z-given-up"
	for _, name := range []string{"store", "aside-mine", own, own + ".keep", "aside.removing"} {
		d.fill(name)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d.open().Run(ctx, func() int64 { return 1000 }, func([]aside.Store) { cancel() })
	d.has("40.000Z-given-up.keep aside-mine store")
}
