package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/health/judge"
	"github.com/varve-db/varve/kv/keyspace"
)

// findings returns a line for each finding of a node's report that is worse than ok.
func (f *fleet) findings(i int) (text string) {
	f.t.Helper()
	var response struct{ Data health.Report }
	f.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, "/api/v1/status/health", "").body), &response))
	for _, part := range response.Data.Parts {
		for _, one := range part.Findings {
			if one.Severity <= health.OK {
				continue
			}
			text += fmt.Sprintln(one.Part, one.Severity, one.Kind, one.Text, one.Details, one.Nodes)
			if one.Advice == "" {
				f.t.Errorf("no advice: %+v", one)
			}
		}
	}
	return text
}

func (f *fleet) lacksFindings(i int, unwanted ...string) {
	f.t.Helper()
	got := f.findings(i)
	for _, text := range unwanted {
		if strings.Contains(got, text) {
			f.t.Errorf("n%d has %q:\n%s", i, text, got)
		}
	}
}

func TestAnyNodeHasTheFindingsOfAllShards(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1, 1}}, func(f *fleet) {
		f.share(false)
		f.demand(1, http.MethodPut, "/kv/v1/a/k", "v")
		f.demand(1, http.MethodPost, commands+"pause", "")
		f.demand(1, http.MethodPut, "/kv/spaces/a", `{"shard":2}`)
		for i, want := range []string{"keys move, paused", "keys move, paused", "ok"} {
			f.contains("the row of a shard", f.sharding(1).Shards[i].Summary, want)
		}
		f.demand(1, http.MethodPost, commands+"resume", "")
		f.awaitKeysAtRest()
		for i := 1; i <= 3; i++ {
			f.lacksFindings(i, " problem ", "unanswered", "incomplete", "silent-node", "keys-lost")
		}

		f.cut(2, 3, true)
		time.Sleep(10 * time.Second)
		for i := 1; i <= 2; i++ {
			f.contains("a cut", f.findings(i), "cluster problem cut shards 2 and 3 cannot reach each other")
		}
		f.cut(2, 3, false)
		time.Sleep(10 * time.Second)

		f.writePast(1, "m", 1)
		f.demand(2, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
		f.stop(2)
		time.Sleep(10 * time.Second)
		f.contains("a dead shard", f.findings(3), "cluster problem shard-down shard 2", "disk unknown silent-node The findings of n2")
		f.contains("its keyspace", f.sharding(1).Keys[0].Summary, "shard 2 has no majority")

		f.spoilFamily(2, keyspace.Partitions, 0)
		f.startAndAwait(2)
		f.demand(2, http.MethodPost, "/api/v1/admin/scrub", "")
		f.await("the damage", func() bool { return strings.Contains(f.sharding(1).Shards[1].Summary, "n2 has a problem (damage)") })
		f.contains("damage", f.findings(3), "disk problem damage", "cluster problem damage There is a problem (damage) on n2")
		var status struct{ Data json.RawMessage }
		f.must(json.Unmarshal([]byte(f.get(1, "/api/v1/status/cluster").body), &status))
		if err := judge.Cluster(status.Data); !errors.Is(err, judge.ErrDegraded) || !strings.Contains(err.Error(), "(damage)") {
			f.t.Errorf("varve cluster status ends with %v", err)
		}
		f.contains("a drain", f.ask(1, http.MethodPost, commands+"drain?shard=2", ""), "409 ", "no sound node", "varve check --repair")
	})
}

func TestHealthNeedsNoLeader(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		time.Sleep(3 * time.Second)
		for i := 1; i <= 3; i++ {
			f.lacksFindings(i, " problem ", "cluster ", "unanswered", "incomplete", "silent-node")
		}
		f.kill(2, 3)
		time.Sleep(10 * time.Second)
		f.contains("the report", f.findings(1), "cluster problem not-serving", "node-down n2 is", "alerts unknown unanswered")
	})
}
