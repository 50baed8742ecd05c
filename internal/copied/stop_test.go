package copied

import (
	"errors"
	"testing"
	"time"
)

func TestTheNextStartVoidsACleanStop(t *testing.T) {
	dir, at := t.TempDir(), time.UnixMilli(1234)
	if !Noticed(dir) {
		t.Skip("the file system has no lasting marks")
	}
	_, err := Tag(dir)
	if err := errors.Join(err, NoteStop(dir, at)); err != nil || !LastStop(dir).At.Equal(at) {
		t.Fatalf("after the stop: %v, %v", LastStop(dir), err)
	}
	time.Sleep(20 * time.Millisecond) // The times of files are coarse.
	if _, err := Tag(dir); err != nil || !LastStop(dir).At.IsZero() {
		t.Errorf("after a start: %v, %v", LastStop(dir), err)
	}
}
