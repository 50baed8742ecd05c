package memory

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/varve-db/varve/internal/bubble"
)

// ask opens an account with a weight, and begins to take bytes.
func ask(u *Use, work, bytes int64) (*Account, <-chan error) {
	a := u.Open(nil)
	a.Weigh(work)
	taken := make(chan error, 1)
	go func() { taken <- a.Take(bytes) }()
	synctest.Wait()
	return a, taken
}

func TestWhoPassesALargeRequest(t *testing.T) {
	for name, c := range map[string]struct {
		held, heldWork, work int64
		passes               bool
	}{
		"far less work":         {10 * mib, 400, 100, true},
		"similar work":          {10 * mib, 399, 100, false},
		"no weight":             {10 * mib, 400, 0, false},
		"a holder of no weight": {10 * mib, 0, 100, false},
		"a holder of much":      {49 * mib, 400, 100, false},
	} {
		bubble.Test(t, func(t *testing.T) {
			u := New(100*mib, Options{}).Use("queries")
			holder, _ := ask(u, c.heldWork, c.held)
			a, taken := ask(u, c.work, 2*mib)
			if a.HasTurn() != c.passes {
				t.Errorf("%s: it passes: %v", name, a.HasTurn())
			}
			holder.Close()
			if err := <-taken; err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAPasserTakesNoTurnFromTheOldest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		u := New(100*mib, Options{}).Use("queries")
		holder, _ := ask(u, 400, 10*mib)
		oldest, _ := ask(u, 400, 10*mib)
		passer, _ := ask(u, 100, 2*mib)
		holder.Close()
		if !passer.HasTurn() || !oldest.HasTurn() {
			t.Errorf("turns: the passer %v, the oldest %v", passer.HasTurn(), oldest.HasTurn())
		}
	})
}

func TestAPasserEndsBesideOneThatNeedsEverything(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		u := New(100*mib, Options{}).Use("queries")
		holder, _ := ask(u, 400, 10*mib)
		passer, _ := ask(u, 100, 2*mib)
		take(t, holder, 75*mib)
		grown := make(chan error, 1)
		go func() { grown <- holder.Take(15 * mib) }()
		synctest.Wait()
		take(t, passer, 10*mib)
		passer.Close()
		if err := <-grown; err != nil {
			t.Error(err)
		}
	})
}

func TestARefusalTellsTurnsFromMemory(t *testing.T) {
	for held, want := range map[int64]string{10 * mib: "were ahead of this one", 80 * mib: "memory is short"} {
		bubble.Test(t, func(t *testing.T) {
			u := New(100*mib, Options{}).Use("queries")
			ask(u, 0, held)
			_, taken := ask(u, 0, 30*mib)
			if err := <-taken; !errors.Is(err, ErrBusy) || !strings.Contains(err.Error(), want) {
				t.Errorf("beside %d MiB: %v", held/mib, err)
			}
		})
	}
}
