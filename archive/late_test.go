package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
)

func TestADayIsMergedWithItsLateSamplesForTheUpload(t *testing.T) {
	tell(t, map[string]func(*node){
		"only the day that is due": func(n *node) {
			days := []int{40, 10}
			for _, day := range days {
				for _, metric := range []string{"a", "b", "c"} {
					n.seal(day, metric, make([]float64, 400)...)
				}
			}
			for _, day := range days {
				n.write(day, "a", 1) // It replaces a sample, and counts twice until the merge.
			}
			n.must(n.db.Flush(n.t.Context()))
			time.Sleep(compact.SealEvery)
			n.must(n.db.SealDue(n.t.Context()))
			n.step("40:1201 10:1201", "")
			n.waitsFor("not compacted")
			n.must(n.db.SealDue(n.t.Context()))
			n.step("40:1200 10:1201", "")
			time.Sleep(time.Hour)
			n.step("10:1201", "40:1200")
		},
		"outdated windows that nobody makes again": func(n *node) {
			n.seal(40, "a", 1, 2)
			n.downsample()
			// A day's own widths are made again until they expire.
			n.must(n.db.SetDownsampling(nil))
			windows := func(_ series.TenantID, resolution uint8) bool { return resolution != block.Raw }
			n.db.SetLifetimes([]tsdb.Lifetime{{Applies: windows, Keep: 30 * lifecycleDay}})
			n.seal(40, "b", 3)
			n.step("40:3 40:1h", "")
			n.waitsFor("lack late samples")
			// Retention drops the expired windows, and the samples leave alone.
			hourly, _ := block.ResolutionOf(time.Hour)
			n.must(n.db.Drop(n.t.Context(), []tsdb.Partition{{Start: n.start(40), Resolution: hourly}}))
			n.step("40:3", "")
			time.Sleep(time.Hour)
			n.step("", "40:3")
		},
	})
}

func TestTheCopiesOfACorrectionWaitForNoQuietHour(t *testing.T) {
	tell(t, map[string]func(*node){
		"beside a rewritten piece": func(n *node) {
			n.seal(40, "a", 1, 2)
			n.step("", "40:2")
			n.rewriteFirstPiece()
			n.seal(40, "b", 1, 2)
			n.step("", "40:2 40:2")
		},
	})
}

func TestTheCopiesOfACorrectionLeaveAfterAHastyImport(t *testing.T) {
	tell(t, map[string]func(*node){
		"more small pieces than rewrites": func(n *node) {
			for _, metric := range []string{"a", "b", "c"} {
				n.write(40, metric, 1)
				n.must(n.hurry(false))
			}
			n.rewriteFirstPiece()
			n.seal(40, "d", 1)
			n.step("40:1", "40:1 40:1 40:1")
			time.Sleep(time.Hour)
			n.step("", "40:1 40:1 40:1 40:1")
		},
	})
}

func (n *node) rewriteFirstPiece() {
	old := n.o.Catalog.Snapshot().All()[0]
	rewritten := old
	rewritten.Fingerprint, rewritten.Replaces = strings.Repeat("0", len(old.Fingerprint)), []string{old.Fingerprint}
	n.must(n.o.Publish(n.t.Context(), catalog.Change{Add: []catalog.Piece{rewritten}, Remove: []catalog.Piece{old}}))
}
