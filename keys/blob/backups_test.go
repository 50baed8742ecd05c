package blob_test

import (
	"context"
	"errors"
	"testing"

	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/keys/blob"
)

// oneBackup needs one object.
type oneBackup struct {
	address string
	err     error
}

func (b *oneBackup) Update(context.Context) error { return b.err }
func (b *oneBackup) Has(address string) bool      { return address == b.address }

func TestAnObjectStaysWhileABackupMayNeedIt(t *testing.T) {
	e := newExternal(t, s3client.Options{})
	e.MustPut(e.value(blob.Content(1, 5000), true))
	backup := &oneBackup{address: e.Head().Object}
	e.SetBackups(backup)
	e.MustPut(e.value(blob.Content(2, 5000), true))
	if err := e.Write(nil, nil); err != nil {
		t.Fatal(err)
	}
	unreadable := errors.New("the repository is down")
	for _, c := range []struct {
		update, want error
		objects      int
	}{{blob.ErrBackingUp, nil, 2}, {unreadable, unreadable, 2}, {nil, nil, 1}, {nil, nil, 1}} {
		backup.err = c.update
		if err := e.later(); !errors.Is(err, c.want) || len(e.objects()) != c.objects {
			t.Fatalf("%+v: objects %q, %v", c, e.objects(), err)
		}
	}
	backup.address = ""
	e.wantObjects(0)
}
