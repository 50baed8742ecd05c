package shardtest

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// freshLogs reuses no file, because errorfs would not see the syncs of that file.
type freshLogs struct{ vfs.FS }

func (f freshLogs) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Remove(old); err != nil {
		return nil, err
	}
	return f.Create(name, category)
}

// blockSyncs replaces the file system. Syncs block below the folder that the result points to.
func blockSyncs(t *testing.T) *atomic.Pointer[string] {
	frozen := new(atomic.Pointer[string])
	usual := vfs.Default
	t.Cleanup(func() { vfs.Default = usual })
	vfs.Default = freshLogs{errorfs.Wrap(usual, errorfs.InjectorFunc(func(op errorfs.Op) error {
		for op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			if folder := frozen.Load(); folder == nil || !strings.HasPrefix(op.Path, *folder+"/") {
				break
			}
			time.Sleep(time.Second)
		}
		return nil
	}))}
	return frozen
}

func TestAStalledDiskPages(t *testing.T) {
	for name, shard := range map[string]int{"a single node": 1, "a leader": 3} {
		t.Run(name, func(t *testing.T) {
			single := shard == 1
			frozen := blockSyncs(t)
			withShippedAlerts(t, layout{shards: []int{shard}, reference: single}, func(c *onCall) {
				defer frozen.Store(nil)
				node := c.leader(1)
				if single {
					node = reference
				}
				const group = `{name: g, interval: 5s, rules: [{alert: Watchdog, expr: vector(1)}]}`
				c.await("the rule", func() bool {
					return c.ask(node, http.MethodPost, "/config/v1/rules/x", group).code == http.StatusAccepted
				})
				time.Sleep(time.Minute)
				c.want("Watchdog", "firing")

				frozen.Store(&c.nodes[node].folder)
				time.Sleep(25 * time.Second)
				c.want("VarveDiskStalled", "")
				time.Sleep(30 * time.Second)
				c.want("VarveDiskStalled", "firing")
				for path, method := range map[string]string{"/-/ready": "GET", "/api/v1/import/prometheus": "POST", "/kv/v1/a/b": "PUT"} {
					if r := c.ask(node, method, path, ""); r.code != http.StatusServiceUnavailable || !strings.Contains(r.body, "disk has stalled") {
						c.t.Errorf("%s: %s", path, r)
					}
				}
				if single {
					c.want("Watchdog", "firing resolved")
					c.contains("the report", c.findings(node), "disk problem disk-stalled", "writes problem disk-stalled")
				}

				frozen.Store(nil)
				time.Sleep(90 * time.Second)
				c.want("VarveDiskStalled", "firing resolved")
				c.contains("readiness", c.get(node, "/-/ready"), "is ready")
				c.lacksFindings(node, "disk-stalled")
				if single {
					c.want("Watchdog", "firing resolved firing")
					c.restart(node)
					c.contains("a query", c.get(node, instant("ALERTS", time.Now().Add(-130*time.Second))), "a stalled disk")
				} else { // The other nodes have gone on.
					c.want("Watchdog", "firing")
					c.contains("the gaps", c.get(node, "/api/v1/gaps"), `"gaps":[]`)
				}
			})
		})
	}
}

func TestAStalledReplicaWithoutAVoteLeavesNoGap(t *testing.T) {
	frozen := blockSyncs(t)
	withShippedAlerts(t, layout{shards: []int{2}}, func(c *onCall) {
		defer frozen.Store(nil)
		voter := c.leader(1)
		replica := 3 - voter
		time.Sleep(20 * time.Second)

		frozen.Store(&c.nodes[replica].folder)
		time.Sleep(time.Minute)
		c.want("VarveDiskStalled", "firing")

		frozen.Store(nil)
		time.Sleep(30 * time.Second)
		for _, node := range []int{voter, replica} {
			c.contains("the gaps", c.get(node, "/api/v1/gaps"), `"gaps":[]`)
		}
	})
}
