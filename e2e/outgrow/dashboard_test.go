//go:build e2e && linux

package outgrow

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	panels     = 30
	getLatency = 30 * time.Millisecond
)

// dashboardRun is a server on a copy of what TestTenTimesTheDisk has left, behind a proxy that delays and counts GETs.
type dashboardRun struct {
	*servers
	gets, bytes atomic.Int64
	answers     [panels]string // empty for a failed panel
}

// TestADashboardBeyondTheCache reads about 700 MB of samples with a cache of 64 MiB.
func TestADashboardBeyondTheCache(t *testing.T) {
	for _, name := range []string{"VARVE_ARCHIVE_DIR", "VARVE_ARCHIVE_S3", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"} {
		if os.Getenv(name) == "" || !seeds.Long() {
			t.Skip("it needs VARVE_LONG=1 and ", name)
		}
	}
	if _, err := os.Stat(os.Getenv("VARVE_ARCHIVE_DIR")); err != nil {
		t.Skip("run TestTenTimesTheDisk first: ", err)
	}
	today := time.Now().UnixMilli() / day * day
	var together, single dashboardRun
	t.Run("together", func(t *testing.T) { together.measure(t, today, panels) })
	t.Run("one by one", func(t *testing.T) { single.measure(t, today, 1) })
	if together.servers == nil || single.servers == nil { // -run has chosen one.
		return
	}
	if together.answers != single.answers {
		t.Error("the answers differ")
	}
	if together.bytes.Load() > single.bytes.Load()*3/2 {
		t.Error("together, the panels download more than 1.5 times as much")
	}
}

func (d *dashboardRun) open(t *testing.T) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: os.Getenv("VARVE_ARCHIVE_S3")})
	proxy.Transport, proxy.ErrorLog = &http.Transport{MaxIdleConnsPerHost: 128}, log.New(io.Discard, "", 0)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.StatusCode == http.StatusPartialContent {
			d.gets.Add(1)
			d.bytes.Add(r.ContentLength)
			time.Sleep(getLatency)
		}
		return nil
	}
	bucket := httptest.NewServer(proxy)
	t.Cleanup(bucket.Close)
	flags := archiveAt(bucket.Listener.Addr().String(), "--archive.cache-bytes=64MiB", "--storage.memory-limit=1GiB", "--retention.time=3y",
		"--config.file="+processtest.File(t, "rule_files: ["+processtest.File(t, liveRules)+"]"))
	d.servers = &servers{Cluster: processtest.NewCluster(t, 1, flags...), t: t}
	must(t, os.CopyFS(d.Nodes[0].Folder, os.DirFS(os.Getenv("VARVE_ARCHIVE_DIR"))))
	d.Start()
}

func (d *dashboardRun) measure(t *testing.T, today int64, atOnce int) {
	d.open(t)
	d.send()
	ctx, stop := context.WithCancel(t.Context())
	var local, browser sync.WaitGroup
	local.Go(func() { d.askLocalDays(ctx, today) })
	began := time.Now()
	var answered atomic.Int64
	for first := range atOnce {
		browser.Go(func() {
			for i := first; i < panels; i += atOnce {
				if d.answers[i] = d.panel(i, today-365*day, today); d.answers[i] != "" {
					answered.Add(1)
				}
			}
		})
	}
	browser.Wait()
	t.Logf("%d panels have answered in %s, with %d GETs of %d MB", answered.Load(), time.Since(began), d.gets.Load(), d.bytes.Load()/1e6)
	stop()
	local.Wait()
	d.finish()
	n := d.Nodes[0]
	n.Kill()
	t.Logf("the server took %s of CPU time, and at most %d MiB",
		n.ProcessState.UserTime()+n.ProcessState.SystemTime(), n.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10)
}

// askLocalDays asks for a panel over a month each second. Its steps move, so the cache of results never has them.
func (d *dashboardRun) askLocalDays(ctx context.Context, today int64) {
	var slowest time.Duration
	asked := 0
	for ; sleep.For(ctx, time.Second); asked++ {
		began := time.Now()
		d.panel(asked%panels, today-30*day+int64(asked+1)*1000, today)
		slowest = max(slowest, time.Since(began))
	}
	d.t.Logf("the slowest of %d queries of local days took %s", asked, slowest)
}

// panel returns the answer for a metric, or "" after a failure. Only the server's timeout ends it.
func (d *dashboardRun) panel(metric int, start, end int64) string {
	form := url.Values{
		"query": {fmt.Sprintf("max by (ns) (avg_over_time(m%d[12h]))", metric)},
		"start": {fmt.Sprint(start / 1000)}, "end": {fmt.Sprint(end / 1000)}, "step": {"12h"},
	}
	var body []byte
	response, err := http.PostForm(d.Nodes[0].URL()+"/api/v1/query_range", form)
	if err == nil {
		defer response.Body.Close()
		body, err = io.ReadAll(response.Body)
	}
	result, _, complete := strings.Cut(string(body), "]]}]") // Infos may follow.
	if err != nil || !complete {
		d.t.Errorf("m%d over %d days: %v %.200s", metric, (end-start)/day, err, body)
		return ""
	}
	return result
}
