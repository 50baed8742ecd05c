//go:build e2e && linux

package cost

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/varve-db/varve/e2e/processtest"
)

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func run(b *testing.B, program string, args ...string) {
	b.Helper()
	if output, err := processtest.Command(b.Context(), program, args...).CombinedOutput(); err != nil {
		b.Fatalf("%s %q: %v\n%s", program, args, err, output)
	}
}

type node struct {
	*processtest.Node
	redisPort string
}

// nodes are a single node or a cluster.
type nodes []*node

// start starts nodes on empty folders, and waits until they take writes.
func start(b *testing.B, binary string, count int, shards bool) (all nodes) {
	c := processtest.NewCluster(b, count, "--redis.durability=always", "--web.enable-admin-api")
	c.SecretFile = ""
	if shards {
		c.Add(count)
	}
	for _, n := range c.Nodes {
		n.Binary = binary
		all = append(all, &node{n, strings.TrimPrefix(n.Listen("--redis.listen"), "127.0.0.1:")})
	}
	c.Start()
	if shards {
		c.Grow()
		c.Nodes[0].Insist(http.MethodGet, "/api/v1/status/cluster", "", `"slots":8192`)
		c.Nodes[0].Insist(http.MethodPut, "/kv/spaces/cost", `{"shard":"all"}`, "")
	}
	return all
}

func (n *node) call(method, path string) ([]byte, error) { return n.send(method, path, "") }

func (n *node) send(method, path, content string, headers ...string) ([]byte, error) {
	status, reply := n.Do(method, path, content, headers...)
	if status/100 != 2 {
		return nil, fmt.Errorf("%s %s: %d: %s", method, path, status, reply)
	}
	return []byte(reply), nil
}

// pick returns the leader of a log, or one of its followers, once all nodes vote.
func (all nodes) pick(log string, leader bool) *node {
	if len(all) == 1 {
		return all[0]
	}
	i := all[0].Cluster.Leader(log)
	if !leader {
		i++
	}
	return all[i%3]
}

// processorMicros returns the processor time of all nodes so far.
func (all nodes) processorMicros(b *testing.B) (sum float64) {
	for _, n := range all {
		var t unix.Timespec
		clock := int32(^n.Pid()<<3 | 2) // as clock_getcpuclockid(3) makes it
		check(b, unix.ClockGettime(clock, &t))
		sum += float64(t.Nano()) / 1000
	}
	return sum
}

var (
	sleepsLine = regexp.MustCompile(`(?m)^voluntary_ctxt_switches:\s+(\S+)`)
	fsyncsLine = regexp.MustCompile(`(?m)^varve_kv_fsync_seconds_count (\S+)`)
)

func figure(b *testing.B, line *regexp.Regexp, text []byte) float64 {
	match := line.FindSubmatch(text)
	if match == nil {
		b.Fatalf("no line matches %s", line)
	}
	value, err := strconv.ParseFloat(string(match[1]), 64)
	check(b, err)
	return value
}

// wakeups returns how often the threads of all nodes have slept so far.
func (all nodes) wakeups(b *testing.B) (sum float64) {
	for _, n := range all {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.Pid()))
		check(b, err)
		for _, thread := range threads {
			if status, err := os.ReadFile(thread); err == nil { // A thread may end.
				sum += figure(b, sleepsLine, status)
			}
		}
	}
	return sum
}

func (all nodes) fsyncs(b *testing.B) (sum float64) {
	for _, n := range all {
		metrics, err := n.call(http.MethodGet, "/metrics")
		check(b, err)
		sum += figure(b, fsyncsLine, metrics)
	}
	return sum
}
