package archive

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/retention"
)

// Effect is the dry run of a change of the policy. It counts the days of which a piece expires with all its objects,
// and describes the lifecycle rules that have to become longer.
func Effect(rows []catalog.Piece, before, after retention.Policy, now time.Time) (expiring int, longer []string) {
	if len(rows) == 0 {
		return 0, nil
	}
	was, is := keeping{policy: before, now: now}, keeping{policy: after, now: now}
	starts := map[int64]bool{}
	for _, p := range rows {
		if is.expired(p) && !was.expired(p) {
			starts[p.Start] = true
		}
	}
	earlier, _ := was.terms(rows)
	later, _ := is.terms(rows)
	describe := func(folder string, from, to time.Duration) {
		if to > from {
			longer = append(longer, fmt.Sprintf("%s/: from %s to %s", folder, keepText(from), keepText(to)))
		}
	}
	for _, resolution := range slices.Sorted(maps.Keys(earlier)) {
		describe(piece.Folder(resolution), earlier[resolution], later[resolution])
	}
	describe(receiptFolder, earlier.longest(), later.longest())
	return len(starts), longer
}
