package agree

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func load(t *testing.T, args ...string) config.Config {
	t.Helper()
	c, err := config.Load(config.Sources{Args: args, ReadFile: os.ReadFile})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOnlyValuesOfAllNodesAreTaken(t *testing.T) {
	own := load(t, "--redis.databases=32", "--topics.database=20", "--etcd.history=2h", "--redis.eviction=volatile-lru")
	other := load(t, "--redis.databases=64", "--topics.database=20", "--etcd.history=2h")
	nodes := Nodes{"a": own.Compared(), "b": other.Compared()}

	next := Next(nodes, config.Shared{}, own)
	_, hasEviction := next["redis.eviction"]
	if hasEviction || next["topics.database"] != "20" || next["etcd.history"] != "2h" {
		t.Errorf("after an upgrade: %v", next)
	}
	before := config.Defaults().Shared()
	want := maps.Clone(before)
	want["etcd.history"] = "2h"
	if next = Next(nodes, before, own); !maps.Equal(next, want) {
		t.Errorf("database 20 does not fit the cluster's 16: %v", next)
	}
	if len(Differences(Nodes{"a": own.Compared()}, own.Shared(), "a")) != 0 {
		t.Error("a node differs from its own values")
	}
}

func TestDifferencesLeaveOutPathsAndSecrets(t *testing.T) {
	node := func(listen, rules, password string) map[string]string {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"rules.yml": "groups: [{name: g, rules: [{record: r, expr: " + rules + "}]}]",
			"varve.yml": "rule_files: [rules.yml]\nscrape_configs: [{job_name: j, static_configs: [{targets: ['t:1']}]}]",
			"am.yml":    "global: {smtp_auth_password: " + password + "}\nroute: {receiver: r}\nreceivers: [{name: r}]",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return load(t, "--config.file="+filepath.Join(dir, "varve.yml"), "--alertmanager.config.file="+filepath.Join(dir, "am.yml"),
			"--storage.path="+dir, "--redis.listen="+listen).Compared()
	}
	nodes := Nodes{"a": node("a:6379", "up", "hunter2"), "b": node("b:6379", "up", "hunter2")}
	if got := Differences(nodes, nil, "a"); len(got) != 0 {
		t.Errorf("equal nodes: %v", got)
	}
	nodes["c"] = node("", "down", "hunter3")
	text, err := json.Marshal(Differences(nodes, nil, "a"))
	want := `[{"setting":"Alertmanager configuration","nodes":{"a":"variant 1","b":"variant 1","c":"variant 2"},"odd":["c"]},` +
		`{"setting":"redis.listen","nodes":{"a":"on","b":"on","c":""},"odd":["c"]},` +
		`{"setting":"rule files","nodes":{"a":"variant 1","b":"variant 1","c":"variant 2"},"odd":["c"]}]`
	if err != nil || string(text) != want {
		t.Errorf("%v\n%s", err, text)
	}
	if sent, err := json.Marshal(nodes); err != nil || strings.Contains(string(sent), "hunter") {
		t.Errorf("nodes send %s, %v", sent, err)
	}
}

func TestUnanimousNodesDifferOnlyFromTheirCluster(t *testing.T) {
	d := Difference{Nodes: map[string]string{"a": "8", "b": "8"}}
	if !d.Unanimous() {
		t.Errorf("%s differ", d)
	}
	if d.Nodes["c"] = "16"; d.Unanimous() {
		t.Errorf("%s agree", d)
	}
}
