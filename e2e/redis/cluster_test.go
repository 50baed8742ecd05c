//go:build e2e

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
)

// clusterClients runs the three clients of Redis Cluster against a node while change does.
// It returns the longest pause of any.
func clusterClients(t *testing.T, s *server, change func()) (pause time.Duration) {
	folder := t.TempDir()
	environment := append(s.environment(), "FOLDER="+folder)
	clients := map[string]*process{}
	for name, command := range map[string][]string{
		"redis-cli": {"sh", "cluster.sh"}, "go-redis": {installPrograms(t), "cluster"}, "redis-py": {python, "cluster.py"},
	} {
		client := spawn(t, environment, command...)
		await(t, name+" writes", func() bool {
			client.mustRun()
			return strings.Contains(client.Output(), "writing")
		})
		clients[name] = client
	}
	change()
	check(t, os.WriteFile(filepath.Join(folder, "stop"), nil, 0o600))
	for name, client := range clients {
		lines := strings.Split(client.succeed(), "\n")
		var writes, longest int
		_, err := fmt.Sscanf(strings.Join(lines[max(len(lines)-3, 0):], " "), "%d writes, pause %d ms passed", &writes, &longest)
		check(t, err)
		t.Logf("%s: %d writes, none lost; the longest pause was %d ms", name, writes, longest)
		pause = max(pause, time.Duration(longest)*time.Millisecond)
	}
	return pause
}

var clusterFlags = []string{"--self-scrape.interval=0s", "--storage.memory=512MiB", "--web.enable-admin-api"}

// startCluster returns each node with its port for Redis Cluster.
func startCluster(t *testing.T, c *processtest.Cluster) (nodes []*server) {
	addresses := c.Listen("--redis.cluster-listen")
	c.Start(clusterFlags...)
	for i, n := range c.Nodes {
		nodes = append(nodes, &server{process: &process{n.Process, t}, port: portOf(addresses[i])})
	}
	return nodes
}

func TestOneNodeIsAClusterOfOneMaster(t *testing.T) {
	t.Parallel()
	n := processtest.NewNode(t, clusterFlags...)
	s := startNode(t, n, "--redis.cluster-listen")
	clusterClients(t, s, func() {})
	keys := s.dial().Do("DBSIZE")
	s.killAndRestart()
	s.dial().Expect(keys, "DBSIZE")
	s.stop(syscall.SIGTERM)
	spawn(t, nil, n.Binary, "check", "--storage.path="+n.Folder).succeed()
}

// With VARVE_LONG=1 there are 300,000 keys, and the pause is bounded.
func TestClusterClientsLoseNoWriteDuringAGrow(t *testing.T) {
	cluster := processtest.NewCluster(t, 3)
	cluster.Add(3)
	nodes := startCluster(t, cluster)
	first := nodes[0]
	await(t, "the first shard serves", func() bool { return strings.Contains(first.dial().Do("CLUSTER", "INFO"), "known_nodes:3") })
	keys, long := 20_000, seeds.Long()
	if long {
		keys = 300_000
	}
	filler := masterOf(first, first.dial().Do("CLUSTER", "SLOTS")).dial()
	for from := 0; from < keys; from += 10_000 {
		filler.Expect("nil", "EVAL", "for i = ARGV[1], ARGV[1] + 9999 do redis.call('SET', i, string.rep('x', 100)) end", "0", fmt.Sprint(from))
	}
	pause := clusterClients(t, first, func() {
		cluster.Grow()
		for _, s := range nodes {
			c := s.dial()
			await(t, "the node knows the slots and nodes of both shards", func() bool {
				list := c.Do("CLUSTER", "NODES")
				return strings.Contains(list, " 0-8191") && strings.Contains(list, " 8192-16383") && !strings.Contains(list, "fail") &&
					strings.Contains(c.Do("CLUSTER", "INFO"), "known_nodes:6")
			})
		}
		time.Sleep(time.Second) // The clients go on at the new masters.
	})
	if long && pause > 2*time.Second {
		t.Errorf("a client paused for %s", pause)
	}
	for _, half := range strings.Split(first.dial().Do("CLUSTER", "SLOTS"), "*[:")[1:] {
		var count int
		_, err := fmt.Sscanf(masterOf(first, half).dial().Do("EVAL", "return #redis.call('KEYS', '[0-9]*')", "0"), ":%d", &count)
		check(t, err)
		keys -= count
	}
	if keys != 0 {
		t.Errorf("%d keys are missing", keys)
	}
}

// masterOf returns the first master in a reply of CLUSTER SLOTS.
func masterOf(s *server, slots string) *server {
	return &server{process: s.process, port: strings.Fields(slots)[3][1:]}
}
