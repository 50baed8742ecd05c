//go:build e2e

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

// plant builds a server in which one text of one file is replaced. The file stays as it is.
func plant(t *testing.T, file, right, wrong string) string {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG=1 to build servers with planted bugs")
	}
	source, err := os.ReadFile(filepath.Join("../..", file))
	if check(t, err); strings.Count(string(source), right) != 1 {
		t.Fatalf("%s does not have %q exactly once", file, right)
	}
	changed, overlay := filepath.Join(t.TempDir(), "changed.go"), filepath.Join(t.TempDir(), "overlay.json")
	check(t, os.WriteFile(changed, []byte(strings.Replace(string(source), right, wrong, 1)), 0o600))
	check(t, os.WriteFile(overlay, fmt.Appendf(nil, `{"Replace": {%q: %q}}`, file, changed), 0o600))
	return build(t, "../..", "-overlay", overlay, "./cmd/varve")
}

func TestPlantedPauseMissesTheLatencyTarget(t *testing.T) {
	binary := plant(t, "keys/api/redis/dispatch.go", "end := s.uptime()",
		"end := s.uptime(); for cmd.counts.calls%50 == 0 && s.uptime()-end < 100*time.Microsecond {}")
	_, p99 := startPair(t, binary, false).latency("GET", "key")
	if p99.print("GET p99 with a pause in 2 % of commands", 1.2); p99[0] >= 100 {
		t.Skip("the machine is too busy: Redis misses 100 µs too")
	} else if p99[1] < 100 || p99.ratio() <= 1.2 {
		t.Error("the pause went unnoticed")
	}
}

func TestPlantedFlushMissesTheProcessorTarget(t *testing.T) {
	micros := pipelinedGet.measure(t, plant(t, "keys/api/redis/dispatch.go", "holdCommandsMax = 1000", "holdCommandsMax = 1"))
	if micros.print("GET, pipeline 16, with a write for each reply", pipelinedGet.target); micros.ratio() <= pipelinedGet.target {
		t.Error("the writes went unnoticed")
	}
}

// Job ids are unique, so the direction of a search does not matter. This LREM
// removes what lies at the list's far end. Only BullMQ recovers jobs from such a list.
func TestPlantedLremLosesJobs(t *testing.T) {
	binary := plant(t, "keys/redisdb/cmd_list.go", "rank := c.search(r.args[3], side, from, to)", "rank := to - 1; if rank < from { rank = -1 }")
	for _, q := range queues(installPrograms(t)) {
		if q.name == "bullmq" && q.run(t, binary, 600, 15*time.Second) == 0 {
			t.Errorf("%s lost no job", q.name)
		}
	}
}
