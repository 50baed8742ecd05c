package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

// flip changes a bit in one object of the newest backup.
func flip(t *testing.T, in Repository) (*Manifest, File) {
	t.Helper()
	m, err := Load(t.Context(), in, Latest)
	if err != nil {
		t.Fatal(err)
	}
	f := m.Files[slices.IndexFunc(m.Files, func(f File) bool { return f.Size > 1 })]
	content, err := in.Get(t.Context(), f.object())
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(content)
	if err = errors.Join(err, content.Close()); err != nil {
		t.Fatal(err)
	}
	text[0] ^= 1
	if err := in.Put(t.Context(), f.object(), bytes.NewReader(text), f.Size); err != nil {
		t.Fatal(err)
	}
	return m, f
}

func TestFoundDamageIsListedAndMended(t *testing.T) {
	for _, finder := range []string{"verify", "restore"} {
		t.Run(finder, func(t *testing.T) {
			b := newAgingBucket(t)
			job, backUp := b.job(7)
			backUp(Snapshot{Files: folderOf(monday)})
			m, f := flip(t, b.Bucket)
			var err error
			if finder == "verify" {
				_, err = Verify(t.Context(), b.Bucket, m, Options{})
			} else {
				_, err = Restore(t.Context(), b.Bucket, m, openRoot(t, t.TempDir()), Options{})
			}
			if !errors.Is(err, ErrCorrupt) {
				t.Fatal(err)
			}
			if result := backUp(Snapshot{Files: folderOf(tuesday)}); len(result.Broken) != 1 { // It lacks that file.
				t.Errorf("%+v", result)
			}
			if err := readObject(t.Context(), b.Bucket, f); !errors.Is(err, ErrCorrupt) {
				t.Errorf("the damaged bytes have gone: %v", err)
			}
			if result := backUp(Snapshot{Files: folderOf(monday)}); result.MendedFiles != 1 || job.Status().Error != "" {
				t.Errorf("%+v, %+v", result, job.Status())
			}
			b.wantBroken(false, false, false)
		})
	}
}

func TestPruningRemovesAMarkWithItsLastBackup(t *testing.T) {
	b := newAgingBucket(t)
	_, backUp := b.job(1)
	backUp(Snapshot{Files: folderOf(monday)})
	m, _ := flip(t, b.Bucket)
	if _, err := Verify(t.Context(), b.Bucket, m, Options{}); err == nil || len(b.names(backupsPrefix)) != 2 {
		t.Fatal(err, b.names(backupsPrefix))
	}
	backUp(Snapshot{Files: folderOf(tuesday)})
	if left := b.names(backupsPrefix); len(left) != 1 {
		t.Error(left)
	}
}

func TestTheStatusFollowsWhatVerifyFinds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFleet(t, 3)
		job, _ := f.start(0)
		time.Sleep(5 * time.Minute)
		verify := func(m *Manifest) error {
			_, err := Verify(t.Context(), f.in, m, Options{})
			time.Sleep(lookEveryMax + time.Second)
			return err
		}
		m, _ := flip(t, f.in)
		f.in.down.Store(true) // It can be read, but not written.
		if err := verify(m); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "not recorded") {
			t.Errorf("read-only: %v", err)
		}
		f.in.down.Store(false)
		if err, s := verify(m), job.Status(); err == nil || s.Last != nil || !strings.Contains(s.Error, "1 with damage") {
			t.Errorf("%v, %+v", err, s)
		}
		flip(t, f.in) // back
		if err, s := verify(m), job.Status(); err != nil || s.Last == nil || s.Error != "" {
			t.Errorf("with the object put back: %v, %+v", err, s)
		}
	})
}

func TestTheLossOfAllBackupsIsAnError(t *testing.T) {
	for _, end := range []string{"a day", "a backup on request", "their return"} {
		bubble.Test(t, func(t *testing.T) {
			f := newFleet(t, 1)
			_, stop := f.start(0)
			job, _ := f.start(1)
			time.Sleep(2*time.Hour + 10*time.Minute)
			if s := job.Status(); s.Error != "" {
				t.Fatalf("after pruning by another node: %+v", s)
			}
			stop()
			m := f.backups()[0]
			if err := f.in.Remove(t.Context(), backupsPrefix+m.Name+nameSuffix); err != nil {
				t.Fatal(err)
			}
			for _, wait := range []time.Duration{lookEveryMax + time.Second, time.Hour} { // A new backup does not hide it.
				time.Sleep(wait)
				if s := job.Status(); s.Broken != 1 || !strings.Contains(s.Error, "has lost 1 backup") {
					t.Errorf("after %s: %+v", wait, s)
				}
			}
			switch end {
			case "a day":
				time.Sleep(lossShown)
			case "a backup on request":
				if result, err := job.Backup(t.Context(), job.options.Take); err != nil || len(result.Warnings) != 1 {
					t.Errorf("%+v, %v", result, err)
				}
			default:
				if _, err := (Uploaded{Files: m.Files}).commit(t.Context(), m, f.in); err != nil {
					t.Fatal(err)
				}
				time.Sleep(lookEveryMax + time.Second)
			}
			if s := job.Status(); s.Error != "" || s.Broken > 0 {
				t.Errorf("after %s: %+v", end, s)
			}
		})
	}
}

func TestARestartDoesNotHideTheLossOfTheNewestBackups(t *testing.T) {
	for lost := 1; lost <= 3; lost++ {
		bubble.Test(t, func(t *testing.T) {
			f := newFleet(t, 3)
			_, stop := f.start(0)
			time.Sleep(5*time.Hour + 10*time.Minute)
			stop()
			for _, m := range f.backups()[3-lost:] {
				if err := f.in.Remove(t.Context(), backupsPrefix+m.Name+nameSuffix); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 {
				job, stop := f.start(0)
				time.Sleep(2 * lookEveryMax)
				if s := job.Status(); s.Broken != lost || !strings.Contains(s.Error, "has lost") {
					t.Errorf("%d are lost: %+v", lost, s)
				}
				stop()
			}
		})
	}
}

// badSectors is a repository whose disk cannot read objects.
type badSectors struct{ Repository }

func (b badSectors) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasPrefix(name, objectsPrefix) {
		return io.NopCloser(iotest.ErrReader(syscall.EIO)), nil
	}
	return b.Repository.Get(ctx, name)
}

func TestAnObjectThatTheDiskCannotReadIsMarked(t *testing.T) {
	in := newMemory()
	save(t, folderOf(monday), in, time.Now())
	m, err := Load(t.Context(), in, Latest)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(t.Context(), badSectors{in}, m, Options{}); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if entries, err := Survey(t.Context(), in); err != nil || len(Broken(entries)) != 1 {
		t.Errorf("%+v, %v", entries, err)
	}
}
