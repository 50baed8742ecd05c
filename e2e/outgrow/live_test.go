//go:build e2e && linux

package outgrow

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
)

// TestMain runs the tests in a process with mounts of its own.
func TestMain(m *testing.M) {
	const inside = "VARVE_TEST_SMALL_DISK"
	if !seeds.Long() {
		os.Exit(m.Run())
	}
	if os.Getenv(inside) != "" {
		os.Exit(processtest.Main(m.Run))
	}
	child := processtest.Command(context.Background(), os.Args[0], os.Args[1:]...)
	child.Env, child.Stdout, child.Stderr = append(os.Environ(), inside+"=1"), os.Stdout, os.Stderr
	child.SysProcAttr.Unshareflags = syscall.CLONE_NEWNS
	if err := child.Start(); err != nil {
		if os.Getenv("CI") != "" && os.Geteuid() != 0 {
			fmt.Println("CI has to run as root, to mount a disk:", err)
			os.Exit(1)
		}
		fmt.Println("skipped, because no disk can be mounted:", err)
	} else if child.Wait() != nil {
		os.Exit(1)
	}
}

const (
	adminToken = "the-token-of-the-administrator"
	teamToken  = "the-token-of-a-team-that-only-writes"
	liveSeries = 100
	liveRules  = `groups: [{name: live, interval: 2s, rules: [{record: "live:sum", expr: sum(live)}, {alert: Busy, expr: sum(live) > 0}]}]`
)

// servers have small disks, rules and a live sender.
type servers struct {
	*processtest.Cluster
	t *testing.T
	// finish stops the sender, and checks its samples and the rules.
	finish func()
}

// start starts a node for each disk size.
func start(t *testing.T, disks []string, flags ...string) *servers {
	if !seeds.Long() {
		t.Skip("it takes minutes: set VARVE_LONG=1")
	}
	access := fmt.Sprintf("tokens: [{name: admin, token_file: %s, scopes: [read, write, admin]}, "+
		"{name: team, token_file: %s, tenants: [team], scopes: [write]}]", processtest.File(t, adminToken), processtest.File(t, teamToken))
	flags = append(flags, "--retention.time=3y", "--storage.memory=1GiB", "--web.config.file="+processtest.File(t, access),
		"--config.file="+processtest.File(t, "rule_files: ["+processtest.File(t, liveRules)+"]"))
	s := &servers{Cluster: processtest.NewCluster(t, len(disks), flags...), t: t}
	for i, n := range s.Nodes {
		disk := filepath.Dir(n.Folder)
		must(t, syscall.Mount("none", disk, "tmpfs", 0, "size="+disks[i]))
		t.Cleanup(func() { must(t, syscall.Unmount(disk, syscall.MNT_DETACH)) })
		n.Start()
	}
	for _, n := range s.Nodes {
		n.AwaitReady()
	}
	processtest.Await(t, "a write succeeds", func() bool {
		status, _ := s.do("POST", "/api/v1/import/prometheus", "ready 1\n")
		return status == 204
	})
	s.send()
	return s
}

func (s *servers) do(method, path, body string, headers ...string) (int, string) {
	return s.Nodes[0].Do(method, path, body, append(headers, "Authorization", "Bearer "+adminToken)...)
}

// send starts the live sender, which repeats no write.
func (s *servers) send() {
	ctx, stop := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	since := time.Now().UnixMilli() // The store may have the samples of an earlier run.
	var writes int64
	var slowest time.Duration
	leastFree := uint64(math.MaxUint64)
	running.Go(func() {
		for sleep.For(ctx, 200*time.Millisecond) {
			var lines []byte
			began := time.Now()
			for i := range liveSeries {
				lines = fmt.Appendf(lines, "live{i=\"%d\"} 1 %d\n", i, began.UnixMilli())
			}
			if status, reply := s.do("POST", "/api/v1/import/prometheus", string(lines)); status != 204 {
				s.t.Errorf("a live write gets %d: %s", status, reply)
			}
			writes, slowest = writes+1, max(slowest, time.Since(began))
			for _, n := range s.Nodes {
				var disk syscall.Statfs_t
				if syscall.Statfs(n.Folder, &disk) == nil {
					leastFree = min(leastFree, disk.Bavail*uint64(disk.Bsize))
				}
			}
		}
	})
	s.t.Cleanup(running.Wait)
	s.finish = func() {
		stop()
		running.Wait()
		now := time.Now().UnixMilli()
		count := func(metric string) int64 {
			return s.value("", fmt.Sprintf("sum(count_over_time(%s[%dms]))", metric, now-since), now)
		}
		stored, recorded := count("live"), count("live:sum")
		s.t.Logf("%d live writes, the slowest took %s; %d recordings; at least %d MiB were free", writes, slowest, recorded, leastFree>>20)
		if stored != writes*liveSeries || recorded == 0 {
			s.t.Errorf("%d of %d live samples and %d recordings are stored", stored, writes*liveSeries, recorded)
		}
		if failed := s.value("", `sum(max_over_time(prometheus_rule_evaluation_failures_total[1d]))`, now); failed > 0 {
			s.t.Errorf("%d evaluations have failed", failed)
		}
	}
}

// value evaluates an expression with at most one result. None counts as 0.
func (s *servers) value(tenant, expression string, at int64) int64 {
	form := url.Values{"query": {expression + " or vector(0)"}, "time": {time.UnixMilli(at).Format(time.RFC3339Nano)}}
	var headers []string
	if tenant != "" {
		headers = []string{"X-Scope-OrgID", tenant}
	}
	_, text := s.do("GET", "/api/v1/query?"+form.Encode(), "", headers...)
	var reply struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	if err := json.Unmarshal([]byte(text), &reply); err != nil || len(reply.Data.Result) != 1 {
		s.t.Errorf("%s: %v: %s", expression, err, text)
		return 0
	}
	value, err := strconv.ParseFloat(fmt.Sprint(reply.Data.Result[0].Value[1]), 64)
	must(s.t, err)
	return int64(value)
}

// run runs a command, and looks for texts in its output.
func (s *servers) run(token string, arguments []string, texts ...string) {
	s.t.Helper()
	n := s.Nodes[0]
	cmd := processtest.Command(s.t.Context(), n.Binary, append(arguments, "--url="+n.URL(), "--auth.token-file="+processtest.File(s.t, token))...)
	output, err := cmd.CombinedOutput()
	s.t.Logf("varve %s: %v, %s of CPU time\n%s", arguments[0], err, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), output)
	for _, text := range texts {
		if !strings.Contains(string(output), text) {
			s.t.Errorf("the output lacks %q", text)
		}
	}
}

// wantSamples counts the samples of each day.
func (s *servers) wantSamples(tenant string, h history) {
	metrics := map[string]bool{}
	for _, one := range h {
		metrics[one.labels.Get("__name__")] = true
	}
	var terms []string
	for name := range metrics {
		terms = append(terms, "(sum(count_over_time("+name+"[1d])) or vector(0))")
	}
	var all int64
	for start, end := h.span(); start < end; start += day {
		got, want := s.value(tenant, strings.Join(terms, "+"), start+day-1), h.samples(start, start+day)
		if all += got; got != want {
			s.t.Errorf("%s has %d samples, want %d", time.UnixMilli(start).UTC(), got, want)
		}
	}
	s.t.Logf("queries count %d samples", all)
}
