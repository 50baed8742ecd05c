//go:build e2e && linux

package large

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/processtest"
)

// jobMax ends a job that hangs.
const jobMax = 12 * time.Hour

// flags lift the limits on speed, and turn off the jobs that would run beside the timed one.
var flags = []string{
	"--retention.time=0", "--self-scrape.interval=0", "--storage.scrub-interval=0",
	"--storage.scrub-rate=0", "--cluster.copy-rate=0",
}

// trial is one run over a filled store.
type trial struct {
	*testing.B
	dir  string // of all that the run writes
	data string // the data directory, in dir
	days int
}

// BenchmarkLargeStore prints a row for each job. -bench LargeStore/join picks one part.
func BenchmarkLargeStore(b *testing.B) {
	home := cmp.Or(os.Getenv("VARVE_DIRECTORY"), b.TempDir())
	bytes := int64(processtest.Number(b, "VARVE_MEGABYTES", 20_000)) * 1e6
	for _, part := range []struct {
		name string
		run  func(*trial)
	}{
		{"queries", (*trial).queries}, {"backups", (*trial).backups}, {"join", (*trial).join},
		{"copy", (*trial).copy}, {"scrub", (*trial).scrub},
	} {
		b.Run(part.name, func(b *testing.B) { part.run(newTrial(b, home, bytes)) })
	}
}

func newTrial(b *testing.B, home string, bytes int64) *trial {
	dir := filepath.Join(home, "large-trial")
	t := &trial{B: b, dir: dir, data: filepath.Join(dir, "data")}
	must(b, os.RemoveAll(dir)) // A killed run leaves it.
	must(b, os.MkdirAll(t.data, 0o750))
	b.Cleanup(func() { must(b, os.RemoveAll(dir)) })
	t.days = fill(b, filepath.Join(home, "large-store"), filepath.Join(t.data, "store"), bytes)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(sizeOf(b, t.data))/1e9, "GB")
	b.ReportMetric(float64(t.days), "days")
	return t
}

func (t *trial) queries() {
	n := t.node()
	t.measure("start", func() { t.start(n) }, n)
	for _, q := range []query{
		{"one series over all days", `noise_00{instance="host-00"}`, 1, t.days},
		{"100 series over a day", `noise_01`, hosts, 1},
		{"100 series over all days", `noise_02`, hosts, t.days},
	} {
		t.measure(q.name, func() { t.ask(n, q) }, n)
		// A restart empties the server's own caches.
		if !n.Stop(syscall.SIGTERM, jobMax) {
			t.Fatalf("%s does not stop", n.Name)
		}
		t.start(n)
	}
}

func (t *trial) copy() {
	t.measure("plain copy with SHA-256", func() { plainCopy(t.B, t.data, filepath.Join(t.dir, "copy")) })
}

func (t *trial) backups() {
	repository := filepath.Join(t.dir, "backups")
	n := t.node("--backup.to="+repository, "--backup.schedule=none")
	t.start(n)
	t.measure("first backup", func() { t.command(n, "backup") }, n)
	t.measure("second backup", func() { t.command(n, "backup") }, n)
	if size := sizeOf(t.B, repository); size < int64(t.days)*int64(dayBytes) {
		t.Errorf("the backups of %d days have only %d bytes", t.days, size)
	}
}

func (t *trial) join() {
	nodes := processtest.NewCluster(t, 2, flags...).Nodes
	source, joiner := nodes[0], nodes[1]
	source.Folder = t.data
	joiner.Folder = filepath.Join(t.dir, "joiner")
	joiner.Binary = cmp.Or(os.Getenv("VARVE_JOINER"), joiner.Binary)
	source.Start()
	t.measure("join (source + new node)", func() { t.start(joiner) }, source, joiner)
	t.ask(joiner, query{"the copy", `noise_99{instance="host-99"}`, 1, t.days})
}

func (t *trial) scrub() {
	n := t.node()
	t.start(n)
	t.measure("scrub", func() { t.command(n, "scrub", "--wait") }, n)
}

// measure prints the time of a job, and the CPU time of each node. Without nodes, this process does the work.
func (t *trial) measure(name string, job func(), nodes ...*processtest.Node) {
	evict(t.B, t.dir)
	before := t.cpuTimes(nodes)
	began := time.Now()
	job()
	wall := time.Since(began)
	var spent []string
	for i, after := range t.cpuTimes(nodes) {
		spent = append(spent, fmt.Sprintf("%.3f", (after-before[i]).Seconds()))
	}
	fmt.Printf("%-26s %9.3f s, CPU %s s\n", name, wall.Seconds(), strings.Join(spent, " + "))
}

func (t *trial) cpuTimes(nodes []*processtest.Node) []time.Duration {
	of := func(pid int) time.Duration {
		spent, err := bench.CPUTime(pid)
		must(t.B, err)
		return spent
	}
	if len(nodes) == 0 {
		return []time.Duration{of(os.Getpid())}
	}
	times := make([]time.Duration, len(nodes))
	for i, n := range nodes {
		if n.Process != nil {
			times[i] = of(n.Pid())
		}
	}
	return times
}

func (t *trial) node(more ...string) *processtest.Node {
	n := processtest.NewNode(t, append(more, flags...)...)
	n.Folder = t.data
	return n
}

// start waits longer than AwaitReady. It asks less and less often, so that the answers cost next to nothing.
func (t *trial) start(n *processtest.Node) {
	n.Start()
	for began := time.Now(); ; time.Sleep(5*time.Millisecond + time.Since(began)/100) {
		status, reply := n.Do(http.MethodGet, "/-/ready", "")
		if status == http.StatusOK {
			return
		}
		if n.Ended() || time.Since(began) > jobMax {
			t.Fatalf("%s is not ready: %d %s", n.Name, status, reply)
		}
	}
}

func (t *trial) command(n *processtest.Node, arguments ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), jobMax)
	defer cancel()
	output, err := processtest.Command(ctx, n.Binary, append(arguments, "--url="+n.URL())...).CombinedOutput()
	if err != nil {
		t.Fatalf("varve %s: %v\n%s", arguments[0], err, output)
	}
}

// query reads all samples of some series in the last days.
type query struct {
	name, selector string
	series, days   int
}

// ask expects that each hour has all series.
func (t *trial) ask(n *processtest.Node, q query) {
	status, reply := n.Do(http.MethodGet, "/api/v1/query_range?"+url.Values{
		"query": {fmt.Sprintf("count(avg_over_time(%s[1h]) < 2)", q.selector)},
		"start": {dayStart(t.days - q.days).Add(time.Hour).Format(time.RFC3339)},
		"end":   {dayStart(t.days).Format(time.RFC3339)},
		"step":  {"1h"},
	}.Encode(), "")
	if status != http.StatusOK || strings.Count(reply, fmt.Sprintf(`,"%d"]`, q.series)) != 24*q.days {
		t.Fatalf("%s: %d %.600s", q.name, status, reply)
	}
}

func must(b *testing.B, err error) {
	if err != nil {
		b.Helper()
		b.Fatal(err)
	}
}
