package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/part"
)

// describeParts lists, for each hook, the parts that have it, in the order of the list.
func describeParts(all part.List) map[string]string {
	names := map[string][]string{}
	for _, p := range all {
		for hook, has := range map[string]bool{
			"early routes": p.EarlyRoutes != nil, "recovered": p.Recovered != nil, "reload": p.Reload != nil, "follow": p.Follow != nil,
			"save": p.Save != nil, "leave": p.Leave != nil, "drain": p.Drain != nil, "cancel": p.Cancel != nil, "close": p.Close != nil,
			"findings": p.Findings != nil, "finish": p.Finish != nil,
		} {
			if has {
				names[hook] = append(names[hook], p.Name)
			}
		}
		for hook, jobs := range map[string][]part.Job{"early jobs": p.EarlyJobs, "jobs": p.Jobs} {
			for _, j := range jobs {
				names[hook] = append(names[hook], j.Name)
			}
		}
	}
	slices.Reverse(names["leave"])
	slices.Reverse(names["close"])
	slices.Sort(names["early jobs"]) // Jobs run side by side.
	slices.Sort(names["jobs"])
	described := map[string]string{}
	for hook, list := range names {
		described[hook] = strings.Join(list, ", ")
	}
	return described
}

func withAllParts(t *testing.T) func(*config.Config, *Options) {
	return withAlertmanager(t, func(c *config.Config, _ *Options) {
		c.Redis.Listen = "127.0.0.1:0"
		c.Etcd.Listen = "127.0.0.1:0"
		c.Mongo.Listen = "127.0.0.1:0"
		c.SelfScrape.Interval = time.Hour
	})
}

// listPart returns a part's hooks, and its jobs and routes in their order.
func listPart(p part.Part) string {
	var list strings.Builder
	hooks := describeParts(part.List{p})
	maps.DeleteFunc(hooks, func(_, owners string) bool { return owners == "" })
	fmt.Fprintf(&list, "%s: log %d, %q\n", p.Name, p.Log, slices.Sorted(maps.Keys(hooks)))
	for _, j := range p.EarlyJobs {
		fmt.Fprintf(&list, "\tearly job %s\n", j.Name)
	}
	for _, j := range p.Jobs {
		fmt.Fprintf(&list, "\tjob %s\n", j.Name)
	}
	for i, r := range slices.Concat(p.EarlyRoutes, p.Routes) {
		early := ""
		if i < len(p.EarlyRoutes) || r.Early != nil {
			early = "early "
		}
		fmt.Fprintf(&list, "\t%s%s %s\n", early, strings.Join(r.Methods, ","), r.Path)
	}
	return list.String()
}

// TestPartsOfEachKindOfNode compares the parts, jobs and routes with testdata/parts.txt, which -rewrite records.
//
//test:unraced
func TestPartsOfEachKindOfNode(t *testing.T) {
	var list strings.Builder
	listedBy := map[string]string{}
	add := func(kind string, n *testNode) {
		fmt.Fprintf(&list, "# %s\n", kind)
		for _, p := range runningParts(n) {
			if text := listPart(p); listedBy[text] == "" {
				listedBy[text] = kind
				list.WriteString(text)
			} else {
				fmt.Fprintf(&list, "%s: as on %s\n", p.Name, listedBy[text])
			}
		}
	}
	everything := withAllParts(t)
	add("a single node", startFull(t, t.TempDir(), everything))
	cluster := startCluster(t, func(_ string, c *config.Config, o *Options) { everything(c, o) })
	add("a member", cluster.nodes[0])
	add("a node of shard 2", cluster.addShard())
	add("a node of a region", startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		everything(c, o)
		c.Cluster.Region.Name = "eu"
		c.Cluster.Region.Listen = "127.0.0.1:0"
		c.Cluster.Region.SecretFile = filepath.Join(t.TempDir(), "secret")
		writeFile(t, c.Cluster.Region.SecretFile, strings.Repeat("0123456789abcdef", 4))
	}))
	compareWithList(t, "parts.txt", list.String())
}

// TestOrderOfParts states in which order a single node and a member start and stop their parts.
//
//test:unraced
func TestOrderOfParts(t *testing.T) {
	everything := withAllParts(t)
	compare := func(who string, n *testNode, want map[string]string) {
		got := describeParts(runningParts(n))
		for hook := range want {
			if got[hook] != want[hook] {
				t.Errorf("%s, %s:\n got %s\nwant %s", who, hook, got[hook], want[hook])
			}
		}
	}
	// Large values wait for their uploads only when the closed store has ended those.
	const closes = "copies, keys, mongo, documents, etcd, keyspaces, large values, reads, queries, %stransactions, store, uploads"
	want := map[string]string{
		"early routes": "samples",
		"early jobs":   "copies, crash alert, disk alert, etcd, forward, heap limit, keyspaces, mongo, notifier, pace, scrape, self-scrape, shares",
		"recovered":    "log, gaps, keyspaces",
		"jobs": "alertmanager, damage, documents, downsampling, expiry of keys, flushes, gaps, lags of topics, large values, " +
			"lent snapshots, months, reads, replica labels, retention, rules, scrubber, seals, search for expired keys, shares, " +
			"space for imports, trimming of changes of keys",
		"reload": "rules, alerts, samples, keyspaces, folders, forward",
		"follow": "large values, keyspaces, etcd, documents",
		"save":   "keyspaces",
		"leave":  "backups, gaps",
		"drain":  "audit of the archive, topics",
		"cancel": "queries, documents, keys",
		"close":  "self-scrape, " + fmt.Sprintf(closes, ""),
	}
	compare("a single node", startFull(t, t.TempDir(), everything), want)

	want["early jobs"] = "cluster, cluster log, copies, crash alert, disk alert, etcd, flushes, forward, heap limit, keyspaces, mongo, no leader, notifier, pace, " +
		"requests of other nodes, scrape, self-scrape, settings, shares"
	want["recovered"] = "log, gaps, keyspaces, settings"
	want["jobs"] = "absent shards, alertmanager, commits, deletions, documents, downsampling, expiry of keys, gaps, lags of topics, " +
		"large values, lent snapshots, limits, months, moved, moves of keys, places of keyspaces, quarantine, reads, replica labels, " +
		"retention, rules, scrubber, seals, search for expired keys, shards, shares, space for imports, trimming of changes of keys"
	want["reload"] = "rules, alerts, samples, settings, folders, forward"
	want["leave"] = "backups, alerts, gaps, log" // Alertmanager writes its last rows before the handover.
	want["drain"] = "audit of the archive, topics, relay"
	want["cancel"] = "queries, documents, keys, relay"
	want["close"] = "relay, " + fmt.Sprintf(closes, "log, ")
	cluster := startCluster(t, func(_ string, c *config.Config, o *Options) { everything(c, o) })
	compare("a member", cluster.nodes[0], want)
}

func TestPartsStartInOrderAndStopInReverse(t *testing.T) {
	var calls []string
	var all part.List
	for _, name := range []string{"a", "b"} {
		note := func(hook string) func() { return func() { calls = append(calls, hook+" "+name) } }
		all = append(all, part.Part{
			Recovered: func(context.Context) error { return part.Infallible(note("recovered"))() },
			Leave:     note("leave"), Drain: note("drain"),
			Close: func() error {
				note("close")()
				return errors.New(name)
			},
		})
	}
	n := openNode(t, nil, nil)
	n.assemble = func(context.Context, *Node) (part.List, error) { return all, nil }
	n.serve().awaitReady().Quit()
	if err := <-n.served; err == nil || err.Error() != "close the database: b\na" {
		t.Errorf("Serve returned %v", err)
	}
	const want = "recovered a, recovered b, leave b, leave a, drain a, drain b, close b, close a"
	if got := strings.Join(calls, ", "); got != want {
		t.Errorf("got %s", got)
	}
}
