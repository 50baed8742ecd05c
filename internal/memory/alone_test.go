package memory

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestALoneRequestBlamesNoOthers(t *testing.T) {
	b := New(64<<20, Options{WaitMax: time.Millisecond})
	b.Use("scrapes").Lasting().Add(2 << 20)
	grow := func() (err error) {
		a := b.Use("queries").Open(nil)
		defer a.Close()
		for err == nil {
			err = a.Take(1 << 20)
		}
		return err
	}
	if err := grow(); !errors.Is(err, ErrBusy) || !strings.Contains(err.Error(), "more than the 62 MiB") {
		t.Errorf("alone: %v", err)
	}
	other := b.Use("writes").Open(nil)
	defer other.Close()
	other.Add(8 << 20)
	if err := grow(); !strings.Contains(err.Error(), "were ahead of this one") {
		t.Errorf("beside another request: %v", err)
	}
}
