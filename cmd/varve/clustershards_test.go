package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

const shardsStatus = `{"node": "n1", "complete": true, "sharding": {"shard": 1, "paused": true,
"keys": [{"kind": "keyspace", "name": "a", "parts": [{"shard": 1, "slots": 16384}], "move": {"bytes": 2048}, "summary": "moves"}],
	"shards": [
 {"number": 1, "state": "active", "majority": true, "slots": 16384, "series": 4100000, "bytes": 2048, "summary": "ok",
  "nodes": [{"name": "n1", "up": true, "leads": true}, {"name": "n2", "up": true}]},
 {"number": 2, "state": "active", "summary": "no majority", "detour": {"slots": 8192}, "nodes": [{"name": "n4"}]},
 {"number": 3, "state": "ended", "summary": "ended"}],
"replacements": [{"node": "n4", "summary": "n4 is down, and its replacement waits"}],
"spares": [{"name": "n7", "zone": "a", "for": 3}], "warnings": ["shard 2 has one node"]}}`

func TestCommandsForShards(t *testing.T) {
	answers := map[string]string{
		"cluster": shardsStatus,
		"grow": `{"slots": 8192, "days": 77, "bytes": 375809638400, "seconds": 21504,
			"formed": [{"shard": 2, "nodes": [{"name": "n4", "zone": "a"}, {"name": "n5", "zone": "b"}]}]}`,
		"drain": `{"slots": 4096, "replacement": {"summary": "n7 replaces n5"}, "loads": [], "lost": {"slots": 4096, "days": [0, 86400000],
			"keys": [{"kind": "database", "name": "shop", "slots": 16384}, {"kind": "keyspace", "name": "a", "slots": 4096}]},
			"warnings": ["the undecided transaction"]}`,
		"plan":   `{"slots": 8192, "nodes": 6, "monthlyCost": 3000, "refusal": "too full", "loads": [{"shard": 2, "slots": 8192, "series": 50000}]}`,
		"pause":  `{}`,
		"cancel": `{"cancelled": {"drains": [2], "ended": [4], "holders": [2], "keys": [{"kind": "database", "name": "shop"}]}}`,
		"place":  `{"database":"shop","shard":1,"wanted":2}`,
	}
	var mu sync.Mutex
	var changes string
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		verb := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]
		if r.Method == http.MethodPost && !r.URL.Query().Has("dry_run") {
			changes += verb + "?" + r.URL.RawQuery
		}
		fmt.Fprintf(w, `{"status": "success", "data": %s}`, answers[verb])
	}))
	defer node.Close()
	for _, c := range []struct {
		args    string
		code    int
		changes string
		says    []string
	}{
		{"status", exitDegraded, "", []string{
			"1      n1* n2  4.1M    100 %  2.0 KiB  ok\n", "2      n4      -       0 %    -        no majority\n",
			"spares: n7 (a) for shard 3", "are paused", "warning: shard 2 has one node", "shard 2 is on a detour, n4 does not respond",
			"\nn4 is down, and its replacement waits\n",
			"keyspace  a     all     1 (100 %)  moves (2.0 KiB sent)\n",
		}},
		{"grow", exitUsage, "", []string{
			"shard 2 will be n4 (a), n5 (b).\nIt gets 50 % of new samples at once. 77 days (350.0 GiB) follow in about 6 h.", "say --yes",
		}},
		{"grow --yes --history=all", exitOK, "grow?history=all&replicas=3&spares=n4%2Cn5", []string{"the cluster grows"}},
		{"plan --nodes=6 --price=500", exitOK, "", []string{"2      50.0k   50 %", "cost 3000 a month", "would refuse this: too full"}},
		{"drain n5 --wait", exitOK, "drain?node=n5", []string{"n7 replaces n5\n", "n5 is replaced"}},
		{"drain n2 --wait", exitFailed, "drain?node=n2", []string{"n2 stays"}},
		{"drain n5 --shard=2", exitUsage, "", []string{"either a node or"}},
		{"drain", exitUsage, "", []string{"--shard"}},
		{"drain --shard=3 --wait", exitOK, "drain?shard=3", []string{"get 25 % of new samples from shard 3", "shard 3: ended"}},
		{"drain --shard=2 --lose-data", exitUsage, "", []string{"25 % of all series, of 1970-01-01 to 1970-01-02", "say --yes"}},
		{"drain --shard=3 --lose-data --yes", exitOK, "drain?lose_data=true&shard=3", []string{"LOST FOR GOOD",
			"LOST FOR GOOD: the database shop, 25 % of the keyspace a.", "warning: the undecided transaction"}},
		{"place --database=shop --shard=2", exitOK, "place?database=shop&shard=2", []string{"shop moves from shard 1 to shard 2"}},
		{"grow --dry-run --yes", exitOK, "", []string{"shard 2 will be"}},
		{"drain --shard=3 --lose-data --dry-run", exitOK, "", []string{"LOST FOR GOOD"}},
		{"drain n2 --wait --dry-run", exitOK, "", []string{"n7 replaces"}},
		{"drain --shard=1", exitUsage, "", []string{"say --yes"}},
		{"cancel", exitUsage, "", []string{"shard 2 stays", "shard 4 has no slots yet", "keeps the history", "shop stays", "say --yes"}},
		{"cancel --dry-run", exitOK, "", []string{"shard 2 stays"}},
		{"cancel --shard=2 --yes", exitOK, "cancel?shard=2", []string{"cancelled: "}},
		{"pause", exitOK, "pause?", []string{"are paused"}},
	} {
		code, stdout, stderr := ask(t, strings.Fields("cluster "+c.args+" --url="+node.URL)...)
		mu.Lock()
		if code != c.code || changes != c.changes {
			t.Errorf("%s exits with %d, and has sent %q: %s", c.args, code, changes, stderr)
		}
		changes = ""
		mu.Unlock()
		for _, words := range c.says {
			if !strings.Contains(stdout+stderr, words) {
				t.Errorf("%s lacks %q:\n%s%s", c.args, words, stdout, stderr)
			}
		}
	}
}
