//go:build e2e

package redis

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// clusterClients runs the three clients of Redis Cluster against a node while change does.
// It returns the longest pause of any.
func clusterClients(t *testing.T, s *server, change func()) (pause time.Duration) {
	folder := t.TempDir()
	environment := append(s.environment(), "FOLDER="+folder)
	clients := map[string]*process{}
	for name, command := range map[string][]string{
		"redis-cli": {"sh", "cluster.sh"}, "go-redis": {build(t, "programs", "."), "cluster"}, "redis-py": {python, "cluster.py"},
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

func newClusterNode(t *testing.T, flags ...string) (s *server, command []string) {
	s = &server{port: freePort(t), httpPort: freePort(t)}
	return s, append([]string{
		processtest.Binary(t), "serve", "--storage.path=" + t.TempDir(), "--http.listen=127.0.0.1:" + s.httpPort,
		"--self-scrape.interval=0s", "--storage.memory=512MiB", "--web.enable-admin-api", "--redis.cluster-listen=" + s.address(),
	}, flags...)
}

func (s *server) ask(method, path string) (ok bool) {
	request, err := http.NewRequestWithContext(s.t.Context(), method, "http://127.0.0.1:"+s.httpPort+path, nil)
	check(s.t, err)
	response, err := http.DefaultClient.Do(request)
	return err == nil && response.Body.Close() == nil && response.StatusCode/100 == 2
}

func TestOneNodeIsAClusterOfOneMaster(t *testing.T) {
	s, command := newClusterNode(t)
	clusterClients(t, s.start(t, command), func() {})
	keys := s.dial().Do("DBSIZE")
	s.killAndRestart()
	s.dial().Expect(keys, "DBSIZE")
	s.stop(syscall.SIGTERM)
	spawn(t, nil, command[0], "check", command[2]).succeed()
}

// With VARVE_SHARD_LONG=1 there are 300,000 keys, and the pause is bounded.
func TestClusterClientsLoseNoWriteDuringAGrow(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(secret, []byte("known to the nodes of this test"), 0o600))
	var inner [6]string
	for i := range inner {
		inner[i] = processtest.FreeAddress(t)
	}
	var nodes []*server
	for i, address := range inner {
		s, command := newClusterNode(t, "--cluster.join="+strings.Join(inner[:3], ","), "--cluster.listen="+address,
			fmt.Sprint("--cluster.name=n", i+1), "--cluster.secret-file="+secret, fmt.Sprint("--cluster.spare=", i >= 3))
		s.process = spawn(t, nil, command...)
		nodes = append(nodes, s)
	}
	first := nodes[0]
	await(t, "the first shard serves", func() bool {
		return first.ask(http.MethodGet, "/-/ready") && strings.Contains(first.dial().Do("CLUSTER", "INFO"), "known_nodes:3")
	})
	keys, long := 20_000, os.Getenv("VARVE_SHARD_LONG") != ""
	if long {
		keys = 300_000
	}
	filler := masterOf(first, first.dial().Do("CLUSTER", "SLOTS")).dial()
	for from := 0; from < keys; from += 10_000 {
		filler.Expect("nil", "EVAL", "for i = ARGV[1], ARGV[1] + 9999 do redis.call('SET', i, string.rep('x', 100)) end", "0", fmt.Sprint(from))
	}
	pause := clusterClients(t, first, func() {
		await(t, "the cluster grows", func() bool { return first.ask(http.MethodPost, "/api/v1/admin/cluster/grow") })
		for _, s := range nodes {
			await(t, "the node is ready", func() bool { return s.ask(http.MethodGet, "/-/ready") })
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
