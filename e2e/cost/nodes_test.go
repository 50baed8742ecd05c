//go:build e2e && linux

package cost

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varve-db/varve/e2e/processtest"
)

var client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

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
	name, url, redisPort string
	flags                []string
	process              *processtest.Process
}

// nodes are a single node or a cluster.
type nodes []*node

// start starts nodes on empty folders, and waits until they take writes.
func start(b *testing.B, binary string, count int) (all nodes) {
	folder := b.TempDir()
	var addresses []string
	for range 3 * count {
		addresses = append(addresses, processtest.FreeAddress(b))
	}
	for i := range count {
		web, redis := addresses[count+i], addresses[2*count+i]
		n := &node{name: fmt.Sprint("node", i+1), url: "http://" + web, redisPort: strings.TrimPrefix(redis, "127.0.0.1:")}
		flags := []string{
			"serve", "--storage.path=" + filepath.Join(folder, n.name), "--http.listen=" + web, "--redis.listen=" + redis,
			"--redis.durability=always", "--web.enable-admin-api",
		}
		if count > 1 {
			flags = append(flags, "--cluster.name="+n.name, "--cluster.listen="+addresses[i], "--cluster.join="+strings.Join(addresses[:count], ","))
		}
		n.flags = flags
		n.process = processtest.Start(b, binary, flags...)
		all = append(all, n)
	}
	for _, n := range all {
		await(b, n.name+" takes writes", func() bool {
			_, err := n.call(http.MethodPut, "/kv/v1/cost/ready")
			return err == nil
		})
	}
	return all
}

func await(b *testing.B, what string, done func() bool) {
	b.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			b.Fatalf("waited a minute in vain until %s", what)
		}
	}
}

func (n *node) call(method, path string) ([]byte, error) { return n.send(method, path, "") }

func (n *node) send(method, path, content string) ([]byte, error) {
	request, err := http.NewRequest(method, n.url+path, strings.NewReader(content))
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, body)
	}
	return body, err
}

// pick returns the leader of a log, or one of its followers, once all nodes vote.
func (all nodes) pick(b *testing.B, log string, leader bool) (picked *node) {
	if len(all) == 1 {
		return all[0]
	}
	await(b, "the log of "+log+" has a leader and three voters", func() bool {
		var status struct {
			Data struct {
				Nodes []struct {
					Name, Role string
					Leads      []string
				}
			}
		}
		body, err := all[0].call(http.MethodGet, "/api/v1/status/cluster")
		check(b, err)
		check(b, json.Unmarshal(body, &status))
		voters, led := 0, false
		for _, m := range status.Data.Nodes {
			leads := slices.Contains(m.Leads, log)
			led = led || leads
			if m.Role == "voter" {
				voters++
			}
			if leads == leader {
				picked = all[slices.IndexFunc(all, func(n *node) bool { return n.name == m.Name })]
			}
		}
		return led && voters == len(all)
	})
	return picked
}

// processorMicros returns the processor time of all nodes so far.
func (all nodes) processorMicros(b *testing.B) (sum float64) {
	for _, n := range all {
		var t unix.Timespec
		clock := int32(^n.process.Pid()<<3 | 2) // as clock_getcpuclockid(3) makes it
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
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.process.Pid()))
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
