package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/seeds"
)

const noLeader = "VarveNoLeader"

// withPagers runs nodes without rules, which notify a receiver and an outside Alertmanager. The nodes have run for
// five minutes when the test begins.
func withPagers(t *testing.T, l layout, test func(c *onCall)) {
	path := filepath.Join(t.TempDir(), "alertmanager.yml")
	const receiver = `{route: {receiver: hook, group_wait: 1s},
receivers: [{name: hook, webhook_configs: [{url: 'http://` + worldAddress + `/hook'}]}]}`
	if err := os.WriteFile(path, []byte(receiver), 0o600); err != nil {
		t.Fatal(err)
	}
	l.flags = append(l.flags, "--alertmanager.config.file="+path)
	l.file += "\nalerting: {alertmanagers: [{static_configs: [{targets: ['" + worldAddress + "']}]}]}"
	withFleet(t, l, func(f *fleet) {
		c := &onCall{fleet: f, notified: map[string]string{}, outside: map[string]map[string]int{}}
		listener, err := f.network.Host("world", "127.0.0.240").Listen(f.t.Context(), worldAddress)
		f.must(err)
		s := &http.Server{Handler: c}
		go func() { _ = s.Serve(listener) }()
		defer s.Close()
		time.Sleep(5 * time.Minute)
		test(c)
	})
}

// wantSenders lets time pass, and expects that just these nodes send VarveNoLeader to the outside Alertmanager.
func (c *onCall) wantSenders(d time.Duration, nodes ...int) {
	c.t.Helper()
	senders := c.listen(d)[noLeader]
	silent := func(i int) bool { return senders[c.nodes[i].address] == 0 }
	if len(senders) != len(nodes) || slices.ContainsFunc(nodes, silent) {
		c.t.Errorf("%s came from %v, want from the nodes %v", noLeader, senders, nodes)
	}
}

func (c *onCall) silenceNoLeader(node int) {
	c.t.Helper()
	c.demand(node, http.MethodPost, "/alertmanager/api/v2/silences", fmt.Sprintf(
		`{"matchers":[{"name":"alertname","value":%q,"isRegex":false}],"startsAt":%q,"endsAt":%q,"createdBy":"test","comment":"work"}`,
		noLeader, time.Now().Format(time.RFC3339), time.Now().Add(time.Hour).Format(time.RFC3339)), "Content-Type", "application/json")
}

// gapsWithoutLeader returns the gaps of that cause which a node lists.
func (c *onCall) gapsWithoutLeader(node int) []gap.Gap {
	var reply struct{ Data struct{ Gaps []gap.Gap } }
	c.must(json.Unmarshal([]byte(c.get(node, "/api/v1/gaps").body), &reply))
	return slices.DeleteFunc(reply.Data.Gaps, func(g gap.Gap) bool { return g.Cause != gap.NoLeader })
}

// wantNewestGap expects a number of gaps, the newest of which covers a time and little more.
func (c *onCall) wantNewestGap(node, count int, from, to time.Time) {
	c.t.Helper()
	all := c.gapsWithoutLeader(node)
	if len(all) != count {
		c.t.Fatalf("n%d lists %+v, want %d gaps", node, all, count)
	}
	early, late := from.Sub(time.UnixMilli(all[0].Min)), time.UnixMilli(all[0].Max).Sub(to)
	if min(early, late) < 0 || max(early, late) > 30*time.Second {
		c.t.Errorf("the gap lasts %s, want from %s to %s", all[0].Times(), from, to)
	}
}

func TestAVoterWithoutALeaderPages(t *testing.T) {
	const scraping = "scrape_configs: [{job_name: none}]"
	withPagers(t, layout{shards: []int{3}, spares: 1, file: scraping}, func(c *onCall) {
		// A lost majority pages, and leaves a gap.
		survivor := c.leader(1)%3 + 1
		lost := slices.DeleteFunc([]int{1, 2, 3}, func(i int) bool { return i == survivor })
		from := time.Now()
		c.stop(lost...)
		c.wantSenders(58 * time.Second)
		c.want(noLeader, "")
		c.wantSenders(15*time.Second, survivor)
		c.want(noLeader, "firing")
		to := time.Now()
		c.start(lost...)
		time.Sleep(30 * time.Second)
		c.want(noLeader, "firing resolved")
		c.wantSenders(20 * time.Second)
		c.wantNewestGap(lost[0], 1, from, to)

		// A node that is cut off pages too, but a silence mutes it. The others go on, so there is no gap.
		c.silenceNoLeader(survivor)
		time.Sleep(time.Second)
		c.isolate(true, survivor)
		c.wantSenders(80*time.Second, survivor)
		c.isolate(false, survivor)
		c.wantSenders(15*time.Second, survivor) // It resolves the alert.
		c.want(noLeader, "firing resolved")
		c.restart(lost...)
		c.wantNewestGap(survivor, 1, from, to)

		// The next leader knows the time from its store, if it was stopped itself.
		from = time.Now()
		c.stop(1, 2, 3, 4)
		time.Sleep(10 * time.Minute)
		to = time.Now()
		c.start(1, 2, 3)
		time.Sleep(20 * time.Second)
		c.wantNewestGap(1, 2, from, to)
	})
}

func TestElectionsRestartsAndRemovedNodesSendNoPageWithoutLeader(t *testing.T) {
	withPagers(t, layout{shards: []int{3}, file: "scrape_configs: [{job_name: none}]"}, func(c *onCall) {
		c.listen(0)
		old := c.leader(1)
		c.kill(old)
		time.Sleep(70 * time.Second)
		c.start(old)
		c.awaitReady(old)
		for node := 1; node <= 3; node++ {
			c.restart(node)
		}
		c.stop(3)
		c.await("the removal", func() bool {
			return c.ask(1, http.MethodDelete, "/api/v1/admin/cluster/nodes/n3", "").code == http.StatusNoContent
		})
		c.start(3)
		c.contains("the end of the removed node", c.failure(3), "was removed")
		c.want(noLeader, "")
		if len(c.outside) > 0 || len(c.gapsWithoutLeader(1)) > 0 {
			t.Errorf("the outside Alertmanager has got %v, and the gaps are %v", c.outside, c.gapsWithoutLeader(1))
		}
	})
}

func TestAReplicaWithoutAVoteSendsNoPageWithoutLeader(t *testing.T) {
	withPagers(t, layout{shards: []int{2}}, func(c *onCall) {
		voter := c.leader(1)
		c.stop(voter)
		c.wantSenders(90 * time.Second)
		c.start(voter)
		time.Sleep(15 * time.Second)
		c.want(noLeader, "")
		if all := c.gapsWithoutLeader(voter); len(all) > 0 {
			t.Errorf("a cluster that does not scrape lists %v", all)
		}
	})
}

func TestShardsPageWithoutLeaderOnlyIfNobodyElseDoes(t *testing.T) {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG")
	}
	withPagers(t, layout{shards: []int{3, 3}}, func(c *onCall) {
		c.stop(5, 6)
		c.wantSenders(75 * time.Second)
		c.want("VarveShardWithoutMajority2", "firing")

		// Now no shard has a leader. The survivor of shard 2 has copied the silence from shard 1.
		c.silenceNoLeader(1)
		time.Sleep(6 * time.Second)
		c.stop(2, 3)
		c.wantSenders(80*time.Second, 1, 4)

		c.start(5, 6)
		time.Sleep(30 * time.Second)
		if sent := c.listen(70 * time.Second); len(sent[noLeader]) > 0 || len(sent["VarveShardWithoutMajority1"]) == 0 {
			t.Errorf("beside a deputy the outside Alertmanager gets %v", sent)
		}
		c.want(noLeader, "")
	})
}
