package memory

import (
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func TestSlowRequestsWaitOnlyForEachOther(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const limit = 320 << 20
		use, ended := New(limit, Options{}).Use("queries"), make(chan struct{})
		first, second, little, canceled, local := use.Open(nil), use.Open(nil), use.Open(nil), use.Open(ended), use.Open(nil)
		for _, a := range []*Account{first, second, little, canceled} {
			a.Slow()
		}
		if err := first.Take(limit / 4); err != nil {
			t.Fatal(err)
		}
		granted := make(chan error, 1)
		go func() { granted <- second.Take(limit / 4) }()
		time.Sleep(time.Hour)
		if err := errors.Join(little.Take(limit/slowShare), local.Take(limit/2)); err != nil || len(granted) > 0 {
			t.Errorf("beside a slow request: %v, and %d others have its turn", err, len(granted))
		}
		close(ended)
		if err := canceled.Take(limit / 4); !errors.Is(err, ErrEnded) {
			t.Errorf("a request that has ended: %v", err)
		}
		local.Close()
		first.Settle()
		err := <-granted
		second.Close()
		if err := errors.Join(err, little.Take(limit/2)); err != nil {
			t.Errorf("with the turn: %v", err)
		}
	})
}
