package archive

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/internal/s3test"
)

// hurry does what a paused import asks for.
func (n *node) hurry(leaderDone bool) error {
	n.must(n.db.Compactions().CompactHistory(n.t.Context()))
	return n.mover.Step(n.t.Context(), &Haste{LeaderDone: leaderDone, Awaited: func(string, int64, int64) error { return nil }})
}

func TestHasteFreesTheDisk(t *testing.T) {
	tell(t, map[string]func(*node){
		"no quiet hour, no wait for the import, and no young day": func(n *node) {
			n.step("", "")
			n.mover.o.Awaited = func(string, int64, int64) error { return errStory }
			n.must(n.db.SetDownsampling([]time.Duration{time.Hour}))
			n.write(40, "m", 1)
			n.must(n.hurry(false))
			n.step("", "40:1 40:1h")
			n.write(30, "m", 1)
			n.must(n.hurry(false))
			n.step("30:1 30:1h", "40:1 40:1h")
		},
		"a correction still holds its days": func(n *node) {
			n.step("", "")
			n.seal(40, "m", 1)
			n.must(n.mover.Step(n.t.Context(), &Haste{Awaited: func(string, int64, int64) error { return errStory }}))
			n.step("40:1", "")
		},
		"small pieces have a bound": func(n *node) {
			for i := range hastyPiecesMax + 1 {
				n.write(40, fmt.Sprint("m", i), 1)
				n.must(n.hurry(false))
			}
			if left, err := n.db.Compactions().Footprint(math.MaxInt64); len(n.rows()) != hastyPiecesMax || left.Old == 0 {
				n.t.Errorf("%d pieces, and %+v on the disk: %v", len(n.rows()), left, err)
			}
		},
		"a failure is the reason, and is retried each minute": func(n *node) {
			n.step("", "")
			n.write(40, "m", 1)
			n.s3.Set(s3test.Faults{Away: true})
			for range 3 {
				if err := n.hurry(false); !errors.Is(err, bucket.ErrAway) {
					n.t.Fatal(err)
				}
				time.Sleep(moveLook)
			}
			n.step("40:1", "")
			n.waitsFor(bucket.ErrAway.Error())
			n.s3.Set(s3test.Faults{})
			n.must(n.hurry(false))
			n.step("", "40:1")
		},
		"a follower uploads only what its leader has left": func(n *node) {
			f := n.follower()
			n.write(40, "m", 1)
			f.write(40, "m", 2)
			n.must(f.hurry(true))
			f.step("40:1", "")
			n.must(errors.Join(n.hurry(false), f.hurry(false)))
			f.step("40:1", "40:1")
			n.must(f.hurry(true))
			f.step("", "40:1 40:1")
		},
	})
}

func TestMissingWindowsCountAsPending(t *testing.T) {
	withAudited(t, func(a *audited) {
		n := a.follower()
		n.seal(3, "sparse", 1, 2, 3)
		n.must(n.db.SetDownsampling([]time.Duration{time.Hour}))
		before, err := n.db.Compactions().Footprint(n.start(35))
		n.must(errors.Join(err, n.db.Compactions().CompactHistory(t.Context())))
		after, err := n.db.Compactions().Footprint(n.start(35))
		grown := after.Stored - before.Stored
		if covered := grown > 0 && before.Pending >= grown; err != nil || !covered || after.Pending > 0 {
			t.Errorf("%+v becomes %+v: %v", before, after, err)
		}
	})
}
