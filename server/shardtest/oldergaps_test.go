package shardtest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/server/offline"
)

//test:unraced
func TestTheGapOfARestoreCoversALaterImport(t *testing.T) {
	for witness, shards := range map[string][]int{"shard 1": {1, 1}, "a later backup": {1}} {
		t.Run(witness, func(t *testing.T) {
			l, place := backedUp(t, len(shards)/2, shards...)
			l.reference = false
			withFleet(t, l, func(f *fleet) {
				if len(shards) > 1 {
					f.share(false)
				}
				kept, lost := time.Now().Add(-5*aDay), time.Now().Add(-2*aDay)
				f.write(1, fortySeries("m", kept))
				f.demand(1, "POST", "/api/v1/admin/tsdb/flush", "")
				time.Sleep(2 * time.Minute)
				f.write(1, fortySeries("m", time.Now()))
				m := f.backUp(1, place)
				time.Sleep(time.Second)
				f.write(1, fortySeries("m", lost))
				if len(shards) > 1 {
					f.kill(2)
					f.orderRestore(1, "?shard=2")
					f.awaitReady(3)
					time.Sleep(10 * time.Second)
					f.write(1, fortySeries("m", kept)) // This import is not lost.
					time.Sleep(10 * time.Second)
				} else {
					f.demand(1, "POST", "/api/v1/admin/tsdb/flush", "")
					f.backUp(1, place)
					f.stop(1)
					var out strings.Builder
					f.nodes[1].folder = f.t.TempDir()
					console := offline.Console{Out: &out, Progress: io.Discard}
					f.must(offline.Restore{Repository: place, Console: console, Name: m.Name, Path: f.nodes[1].folder, Random: rand.Uint64}.Run(f.t.Context()))
					f.contains("the report", response{body: out.String()}, "imports of older samples", gap.TimeText(lost.UnixMilli()))
					f.start(1)
					f.awaitReady(1)
				}
				f.causesNamed(f.get(1, instant("m", lost.Add(time.Second))), gap.Restore)
				f.causesNamed(f.get(1, instant("m", kept.Add(time.Second))))
			})
		})
	}
}

// A dead shard holds up the peer's queue, while the link works.
//
//test:unraced
func TestACutCoversTheImportsInThePeersQueue(t *testing.T) {
	withEUAndUS(t, layout{shards: []int{1, 1}, flags: []string{"--cluster.detour-after=0"}}, layout{}, func(w *globe, eu, us *fleet) {
		w.cut(eu, us, true)
		eu.kill(2)
		old := time.Now().Add(-20 * aDay)
		us.put("old", 20*aDay)
		time.Sleep(65 * time.Second)
		eu.contains("without a link", eu.get(1, "/api/v1/gaps"), "older samples that were imported there")
		w.cut(eu, us, false)
		time.Sleep(15 * time.Second)
		eu.contains("with a link", eu.get(1, "/api/v1/gaps"), fmt.Sprintf(`"min":%d,`, old.UnixMilli()))
		eu.start(2)
		eu.awaitReady(2)
		eu.awaitRegionGaps(time.Minute)
	})
}

//test:unraced
func TestAPeerThatDiesAsTheRegionsMeetIsACut(t *testing.T) {
	for _, after := range []time.Duration{300 * time.Millisecond, time.Second} {
		t.Run(after.String(), func(t *testing.T) {
			withRegions(t, atlas{sites: []site{{name: "eu"}, {name: "us"}}}, func(w *globe) {
				eu, us := w.region("eu"), w.region("us")
				time.Sleep(after)
				us.kill(1)
				time.Sleep(65 * time.Second)
				eu.awaitRegionGaps(0, "cut away us")
				eu.restart(1)
				eu.awaitRegionGaps(65*time.Second, "cut away us")
				us.start(1)
				eu.awaitRegionGaps(30 * time.Second)
			})
		})
	}
}
