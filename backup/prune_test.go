package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
)

func TestBackupsOnRequestDisplaceNoScheduledOne(t *testing.T) {
	for name, damaged := range map[string]bool{"good": false, "with warnings": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const keep = 7
				f := newFleet(t, keep)
				f.damaged.Store(damaged)
				job, stop := f.start(0)
				time.Sleep(40*time.Hour + 30*time.Minute) // Files of over a day can be pruned.
				scheduled := f.backups()
				if len(scheduled) != keep {
					t.Fatalf("the schedule alone keeps %d backups", len(scheduled))
				}
				request := func(stay []*Manifest) {
					t.Helper()
					for range 2 * keep {
						time.Sleep(time.Second)
						if _, err := job.Backup(t.Context(), job.options.Take); err != nil {
							t.Fatal(err)
						}
					}
					all := f.backups()
					same := func(a, b *Manifest) bool { return a.Name == b.Name }
					if len(all) < len(stay)+keep || len(all) > 2*keep || !slices.EqualFunc(all[:len(stay)], stay, same) {
						t.Fatalf("%d backups from %s on, want first %d from %s on", len(all), all[0].Name, len(stay), stay[0].Name)
					}
				}
				request(scheduled)

				stop()
				time.Sleep(100 * time.Hour) // All backups are older than the schedule would let them get.
				job, _ = f.start(0)
				time.Sleep(5 * time.Minute)
				request(scheduled[1:])

				time.Sleep(keep * time.Hour)
				if all := f.backups(); len(all) != keep {
					t.Errorf("%d backups are left", len(all))
				}
			})
		})
	}
}
