package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/server/report"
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
		f.lacksFindings(3, "destinations")
		f.contains("its keyspace", f.sharding(1).Keys[0].Summary, "shard 2 has no majority")

		f.spoilFamily(2, keyspace.Partitions, 0)
		f.startAndAwait(2)
		f.demand(2, http.MethodPost, "/api/v1/admin/scrub", "")
		f.await("the damage", func() bool { return strings.Contains(f.sharding(1).Shards[1].Summary, "n2 has a problem (damage)") })
		f.contains("damage", f.findings(3), "disk problem damage", "cluster problem damage There is a problem (damage) on n2")
		var status struct{ Data json.RawMessage }
		f.must(json.Unmarshal([]byte(f.get(1, "/api/v1/status/cluster").body), &status))
		if err := report.Cluster(status.Data); !errors.Is(err, report.ErrDegraded) || !strings.Contains(err.Error(), "(damage)") {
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

// wantLosses expects a node's finding to have some names, and only some paths of all to warn.
func (f *fleet) wantLosses(i int, names string, warns map[string]bool) {
	f.t.Helper()
	for path, want := range warns {
		if r := f.firstAnswer(i, path); strings.Contains(r.header.Get("Varve-Warning"), "may be missing") != want {
			f.t.Errorf("at n%d %s gives %v with %v", i, path, r, r.header)
		}
	}
	text := f.findings(i)
	var got []string
	for _, m := range regexp.MustCompile(`\{(\w+/\w+) since`).FindAllStringSubmatch(text, -1) {
		got = append(got, m[1])
	}
	slices.Sort(got)
	if strings.Join(got, " ") != names || strings.Count(text, "keys-lost") > 1 {
		f.t.Errorf("n%d should list %q:\n%s", i, names, text)
	}
}

func TestALossOfKeysStaysUntilItIsAccepted(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		const two, split, shop, other = "/kv/v1/two/k", "/kv/v1/split", "/kv/docs/shop.c/1", "/kv/v1/other/k"
		accept := func(name string) response { return f.ask(2, http.MethodPost, commands+"accept_loss?name="+name, "") }
		f.declareAt(1, "two", `{"shard":2}`)
		f.declareAt(1, "split", `{"shard":"all"}`)
		f.demand(1, http.MethodPut, two, "v")
		f.demand(1, http.MethodPut, shop, `{}`)
		f.demand(1, http.MethodPost, commands+"place?database=shop&shard=2", "")
		f.awaitKeysAtRest()
		f.backUp(1, place)
		f.wantLosses(1, "", map[string]bool{two: false, split: false, shop: false})

		f.stop(2)
		f.must(f.reset(2, false))
		f.startAndAwait(2)
		f.wantLosses(1, "database/shop keyspace/split keyspace/two", map[string]bool{two: true, split: true, shop: true, other: false})
		f.contains("one name", accept("keyspace/split"), "200 ", `["keyspace/split"]`)
		f.contains("the same again", accept("keyspace/split"), "404 ")
		f.declareAt(1, "two", `{}`) // The loss moves with the keys.
		f.awaitKeysAtRest()
		f.wantLosses(2, "database/shop keyspace/two", map[string]bool{two: true, split: false, other: false})
		f.contains("all", accept("all"), `["database/shop","keyspace/two"]`)

		f.stop(1)
		f.nodes[1].folder, _ = f.restoredFolder(place)
		f.startAndAwait(1)
		f.contains("the key that came after the backup", f.firstAnswer(1, two), "404 ")
		f.restart(1)
		f.await("the heartbeats of n1", func() bool { return !strings.Contains(f.findings(2), "silent-node") })
		f.declareAt(1, "two", `{"shard":2}`)
		f.awaitKeysAtRest()
		f.wantLosses(2, "keyspace/two shard/1", map[string]bool{two: true, other: true, shop: false})
		f.contains("all", accept("all"), `["keyspace/two","shard/1"]`)
		f.wantLosses(1, "", map[string]bool{two: false, other: false})

		f.declareAt(1, "two", `{}`)
		f.awaitKeysAtRest()
		f.stop(2)
		time.Sleep(10 * time.Second)
		f.demand(1, http.MethodPost, commands+"drain?shard=2&lose_data=true", "")
		f.awaitKeysAtRest()
		f.wantLosses(1, "database/shop keyspace/split", map[string]bool{shop: true, split: true, two: false})
	})
}

func TestAHealthySpareHasNoFindings(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 1}, func(f *fleet) {
		time.Sleep(2 * time.Second)
		if got := f.findings(2); got != "" {
			f.t.Error(got)
		}
	})
}

func TestOneShardWarnsOfACrowdedZone(t *testing.T) {
	inB := []string{"--cluster.zone=b"}
	withFleet(t, layout{shards: []int{3}, flagsOf: map[int][]string{2: inB, 3: inB}}, func(f *fleet) {
		time.Sleep(2 * time.Second)
		f.contains("the findings", f.findings(2), "cluster warning frail Most voters are in zone b")
	})
}
