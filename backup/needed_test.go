package backup

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func TestNeededFollowsTheBackupsWhateverTheirAge(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		in, needed := newMemory(), NewNeeded()
		backUp := func(object string) {
			save(t, folderOf(map[string]string{externalFile: fmt.Sprintf(`{"objects":[%q]}`, object)}), in, time.Now())
			time.Sleep(400 * 24 * time.Hour)
		}
		want := func(a, b bool) {
			t.Helper()
			if err := needed.Update(t.Context(), in, time.Now); err != nil || needed.Has("a") != a || needed.Has("b") != b {
				t.Fatalf("a is needed: %t, b: %t, %v", needed.Has("a"), needed.Has("b"), err)
			}
		}
		backUp("a")
		want(true, false)
		backUp("b")
		want(true, true)
		if _, _, err := Prune(t.Context(), in, Keep{Last: 1}, time.Now()); err != nil {
			t.Fatal(err)
		}
		want(false, true)

		err := Lock{Holder: "a", Work: ServerBackup, Now: time.Now}.Hold(t.Context(), in, func(ctx context.Context) error {
			return needed.Update(ctx, in, time.Now)
		})
		if !errors.Is(err, ErrBusy) {
			t.Errorf("beside a running backup: %v", err)
		}
		in.denied.Store(true)
		if needed.Update(t.Context(), in, time.Now) == nil {
			t.Error("a repository that cannot be read counts as empty")
		}
	})
}
