//go:build e2e && linux

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/seeds"
)

// archiveKills is three nodes with an archive, and a twin without one.
type archiveKills struct {
	t       *testing.T
	cluster *processtest.Cluster
	twin    *processtest.Node
	random  *rand.Rand
	kills   int

	uploads, deletes, days, answered atomic.Int64
	answers                          sync.Map // by day: a path, and the twin's reply
}

// TestArchiveThroughKills kills VARVE_ARCHIVE_KILLS nodes or a few more. VARVE_ARCHIVE_S3 may be the host:port of a real
// server with the bucket "metrics".
func TestArchiveThroughKills(t *testing.T) {
	kills := seeds.Count(t, "VARVE_ARCHIVE_KILLS", 0, 200)
	if kills == 0 {
		t.Skip("set VARVE_LONG")
	}
	endpoint := os.Getenv("VARVE_ARCHIVE_S3")
	if endpoint == "" {
		endpoint = s3test.Loopback(t).Endpoint()
		t.Setenv("AWS_ACCESS_KEY_ID", "test")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "testtest")
	}
	if os.Getenv("AWS_ACCESS_KEY_ID") == "" || os.Getenv("AWS_SECRET_ACCESS_KEY") == "" {
		t.Fatal("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	k := &archiveKills{t: t, random: rand.New(rand.NewPCG(1, 2))}
	flags := []string{"--retention.time=10y", "--downsample.widths=1h", "--self-scrape.interval=0", "--web.enable-admin-api"}
	k.twin = processtest.NewNode(t, flags...)
	k.twin.Start()
	k.cluster = processtest.NewCluster(t, 3, append(flags, fmt.Sprint("--archive.to=s3://metrics/", time.Now().Unix()),
		"--archive.s3.endpoint="+k.proxy(endpoint), "--archive.s3.insecure", "--archive.s3.path-style", "--archive.s3.region=us-east-1")...)
	k.cluster.Start()
	k.addDay()
	var asking sync.WaitGroup
	t.Cleanup(asking.Wait)
	asking.Go(func() {
		for i := int64(0); t.Context().Err() == nil; i++ {
			k.ask(k.cluster.Nodes[i%3], max(k.days.Load()-1-i%4, 0))
			time.Sleep(100 * time.Millisecond)
		}
	})
	for k.kills < kills {
		for range 3 {
			k.addDay()
		}
		k.kill(k.cluster.Nodes...) // After a start no day waits for its quiet hour.
		for k.awaitUpload() {
			if k.kills < kills {
				k.killLeader()
			}
		}
		t.Logf("%d kills, %d days, %d PUTs, %d answers", k.kills, k.days.Load(), k.uploads.Load(), k.answered.Load())
	}
	if k.uploads.Load() < k.days.Load() || k.oldGenerations(k.twin) == 0 {
		t.Error("the days have left without uploads, or their generations are not counted")
	}
	for _, n := range k.cluster.Nodes {
		k.checkLog(n)
		for day := range k.days.Load() {
			processtest.Await(t, "a node answers", func() bool { return k.ask(n, day) })
		}
		for _, pattern := range []string{"archive-*", "*/archive-*"} {
			if left, _ := filepath.Glob(filepath.Join(n.Folder, "spill", pattern)); len(left) > 0 {
				t.Errorf("%s has the temporary files %q", n.Name, left)
			}
		}
	}
	if deletes := k.deletes.Load(); deletes > 0 {
		t.Errorf("the bucket got %d DELETEs", deletes)
	}
}

func (k *archiveKills) oldGenerations(n *processtest.Node) (count int) {
	_, reply := n.Do(http.MethodGet, "/api/v1/status/tsdb/blocks", "")
	var listed struct {
		Data *struct{ Blocks []struct{ MinTime int64 } }
	}
	if err := json.Unmarshal([]byte(reply), &listed); err != nil || listed.Data == nil {
		k.t.Fatalf("the blocks of %s: %s", n.Name, reply)
	}
	for _, b := range listed.Data.Blocks {
		if b.MinTime < time.Now().AddDate(0, 0, -30).UnixMilli() {
			count++
		}
	}
	return count
}

// proxy counts and delays the requests to the bucket.
func (k *archiveKills) proxy(endpoint string) string {
	next := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: endpoint})
	next.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodPut:
			k.uploads.Add(1)
		case http.MethodDelete:
			k.deletes.Add(1)
		}
		time.Sleep(30 * time.Millisecond)
		next.ServeHTTP(w, r)
	}))
	k.t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// addDay writes the next old day, and has the replicas compared.
func (k *archiveKills) addDay() {
	day := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, int(k.days.Load())-300)
	var lines strings.Builder
	lines.WriteString("present 1\n") // Retention believes a clock that is near the newest sample.
	for i := range 2400 {
		fmt.Fprintf(&lines, "old{s=\"%d\"} %d %d\n", i/24, k.random.IntN(1e6), day.Add(time.Duration(i%24)*time.Hour+time.Minute).UnixMilli())
	}
	for i, n := range append([]*processtest.Node{k.twin}, k.cluster.Nodes...) {
		if i < 2 {
			n.Insist(http.MethodPost, "/api/v1/import/prometheus", lines.String(), "")
		}
		n.Insist(http.MethodPost, "/api/v1/admin/tsdb/seal", "", "")
		n.Insist(http.MethodPost, "/api/v1/admin/tsdb/downsample", "", "")
	}
	path := fmt.Sprint("/api/v1/query?query=sum(sum_over_time(old[5d]))&time=", day.Add(23*time.Hour).Unix())
	_, want := k.twin.Do(http.MethodGet, path, "")
	if !strings.Contains(want, `"value"`) {
		k.t.Fatalf("the twin answers %s", want)
	}
	k.answers.Store(k.days.Load(), [2]string{path, want})
	k.cluster.Nodes[k.days.Add(1)%3].Insist(http.MethodPost, "/api/v1/admin/cluster/compare", "", "")
}

// ask reports whether a node has answered the query of a day.
func (k *archiveKills) ask(n *processtest.Node, day int64) bool {
	stored, _ := k.answers.Load(day)
	known := stored.([2]string)
	status, got := n.Do(http.MethodGet, known[0], "")
	if status != http.StatusOK {
		return false
	}
	if k.answered.Add(1); got != known[1] {
		k.t.Errorf("day %d at %s: got %s, want %s", day, n.Name, got, known[1])
	}
	return true
}

// awaitUpload waits for the next PUT. It returns false once no node has an old day.
func (k *archiveKills) awaitUpload() (more bool) {
	before := k.uploads.Load()
	if !processtest.Eventually(func() bool {
		more = slices.ContainsFunc(k.cluster.Nodes, func(n *processtest.Node) bool { return k.oldGenerations(n) > 0 })
		return !more || k.uploads.Load() > before
	}) {
		for _, n := range k.cluster.Nodes {
			k.t.Log(n.Do(http.MethodGet, "/api/v1/status/archive", ""))
		}
		k.t.Fatal("old days stay on a disk")
	}
	return more
}

// killLeader kills the leader at some step of a day's way, and up to two followers with it.
func (k *archiveKills) killLeader() {
	leader := k.cluster.Leader("samples")
	time.Sleep(time.Duration(k.random.IntN(500)) * time.Millisecond)
	k.kill(slices.Repeat(k.cluster.Nodes, 2)[leader:][:1+k.random.IntN(3)]...)
}

func (k *archiveKills) kill(nodes ...*processtest.Node) {
	for _, n := range nodes {
		k.kills++
		n.Kill()
		k.checkLog(n)
		n.Start()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
}

func (k *archiveKills) checkLog(n *processtest.Node) {
	for line := range strings.Lines(n.Output()) {
		if strings.Contains(line, "different samples") || strings.Contains(line, "repair") {
			k.t.Errorf("%s: %s", n.Name, line)
		}
	}
}
