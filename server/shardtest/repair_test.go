package shardtest

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// spoilFamily damages the first block of each table of a family that has at least bytesMin. The node is stopped.
func (f *fleet) spoilFamily(i int, family byte, bytesMin int) {
	f.t.Helper()
	dir := filepath.Join(f.nodes[i].folder, config.StoreFolder)
	store, err := pebblekv.Open(dir, pebblekv.Options{Reserve: -1}) // It moves its log into tables.
	f.must(err)
	f.must(store.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	f.must(err)
	whole := map[string][]byte{}
	for _, path := range tables {
		whole[path], err = os.ReadFile(path)
		f.must(err)
		f.must(os.WriteFile(path, slices.Concat(bytes.Repeat([]byte{0x55}, 20), whole[path][20:]), 0o600))
	}
	examined, err := pebblekv.Examine(f.t.Context(), dir, pebblekv.Options{})
	f.must(err)
	f.must(examined.Close())
	for _, l := range examined.Lost() {
		if path := filepath.Join(dir, l.File); bytes.HasPrefix(l.From, []byte{family}) && len(whole[path]) >= bytesMin {
			delete(whole, path)
		}
	}
	for path, content := range whole {
		f.must(os.WriteFile(path, content, 0o600))
	}
}

// goOnRepaired follows the manual for a node that is the last of its cluster, and returns the list of losses.
func (f *fleet) goOnRepaired(i int) string {
	f.t.Helper()
	var out strings.Builder
	repair := offline.Repair{Inspection: offline.Inspection{Path: f.nodes[i].folder, Out: &out, Progress: io.Discard}, AcceptLoss: true}
	f.must(repair.Run(f.t.Context()))
	f.must(f.reset(i, false))
	f.start(i)
	f.awaitReady(i)
	return out.String()
}

func (f *fleet) wantForty(i int, metric string) {
	f.t.Helper()
	f.contains(metric, f.get(i, instant("count(last_over_time("+metric+"[20d]))", time.Now())), `"40"`)
}

func TestResetAfterARepairHasLostTheLogs(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.writePast(1, "flushed", 1)
		f.demand(1, http.MethodPut, "/kv/v1/a/k", "kept")
		f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
		f.stop(1, 2, 3)
		f.spoilFamily(1, keyspace.Replicated, 0)
		f.contains("the list", f.goOnRepaired(1), "lost: recent writes in the cluster's logs, of any tenant, day and keyspace")
		f.write(1, fortySeries("later", time.Now()))
		f.empty(2, 3)
		f.start(2, 3)
		f.awaitReady(2, 3)
		for _, i := range []int{1, 3} {
			f.wantForty(i, "flushed")
			f.wantForty(i, "later")
			f.contains("the key", f.demand(i, http.MethodGet, "/kv/v1/a/k", ""), "kept")
		}
		f.wantLosses(3, "shard/1", map[string]bool{"/kv/v1/a/k": true})
		f.demand(2, http.MethodPost, commands+"accept_loss?name=shard/1", "")
		time.Sleep(time.Second)
		f.wantLosses(3, "", map[string]bool{"/kv/v1/a/k": false})
	})
}

// The repair flushes each day that it writes anew. The epochs of the cluster's log must not count as those.
func TestARepairKeepsTheSamplesOfTheLog(t *testing.T) {
	withFleet(t, layout{shards: []int{1}}, func(f *fleet) {
		r := rand.New(rand.NewPCG(1, 0))
		for day := range 5 { // Each has a table of several blocks.
			var lines strings.Builder
			at := time.Now().Truncate(24*time.Hour).AddDate(0, 0, -day-1)
			for n := range 8000 {
				fmt.Fprintf(&lines, "old{i=\"%d\"} %v %d\n", n%40, r.Float64(), at.UnixMilli()+int64(n/40+1)*1000)
			}
			f.write(1, lines.String())
			f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
		}
		f.write(1, fortySeries("logged", time.Now()))
		f.kill(1)
		f.spoilFamily(1, keyspace.Partitions, 40<<10)
		f.contains("the list", f.goOnRepaired(1), "lost: tenant 0")
		f.wantForty(1, "logged")
	})
}
