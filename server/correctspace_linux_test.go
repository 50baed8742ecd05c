package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer"
)

// tightNode is a node on a small disk. It has sealed days of noise and of orders.
type tightNode struct {
	*testNode
	filler string
}

func startTightNode(t *testing.T, folder string, change func(*config.Config)) tightNode {
	n := openNode(t, func(c *config.Config, _ *Options) {
		c.Storage.Path = filepath.Join(folder, "data")
		c.Web.EnableAdminAPI = true
		c.SelfScrape.Interval = 0
		c.Retention.Time = 100 * 24 * time.Hour
		change(c)
	}, nil).serve().awaitReady()
	return tightNode{n, filepath.Join(folder, "other")}
}

func openTightNode(t *testing.T, folder string, days int) tightNode {
	n := startTightNode(t, folder, func(*config.Config) {})
	random := rand.New(rand.NewPCG(1, 1))
	for day := range time.Duration(days) {
		start := time.Now().Truncate(24 * time.Hour).Add(-(day + 2) * 24 * time.Hour).UnixMilli()
		lines := fmt.Appendf(nil, "orders{env=\"prd\"} 500 %d\n", start)
		for i := range int64(20_000) {
			lines = fmt.Appendf(lines, "noise{env=\"prd\",i=\"%d\"} %g %d\n", i%20, random.Float64(), start+i*4000)
		}
		n.do("POST", "/api/v1/import/prometheus", string(lines)).want(t, "history", 204, "")
	}
	n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "seal", 200, "")
	return n
}

// leave fills the disk until so many bytes are free above the reserve.
func (n tightNode) leave(bytes int64) {
	var preview struct{ Data api.Effort }
	emptied := os.WriteFile(n.filler, nil, 0o600)
	read := json.Unmarshal([]byte(n.get("/api/v1/admin/deletions/preview?match[]=orders").body), &preview)
	filled := os.WriteFile(n.filler, make([]byte, max(preview.Data.Disk.Spare-bytes, 0)), 0o600)
	if err := errors.Join(emptied, read, filled); err != nil {
		n.t.Fatal(err)
	}
}

// RoundTrip sends a live sample before each request of the command.
func (n tightNode) RoundTrip(q *http.Request) (*http.Response, error) {
	if a := n.do("POST", "/api/v1/import/prometheus", "live 1\n"); a.code != 204 {
		n.t.Errorf("a live write gets %d: %s", a.code, a.body)
	}
	return http.DefaultTransport.RoundTrip(q)
}

func (n tightNode) planRename(metric string) (transfer.Correction, error) {
	rules, err := transfer.RenameRules{}.Set("env=prod")
	if err != nil {
		return nil, err
	}
	f := transfer.Filter{Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", metric)}}, End: time.Now()}
	return transfer.PlanRename(n.t.Context(), f, rules, &transfer.Target{URL: n.url(""), HTTP: &http.Client{Transport: n}}, transfer.Options{})
}

func (n tightNode) wantRenamed(metric, samples string) {
	c, err := n.planRename(metric)
	if err == nil {
		_, err = c.Apply(n.t.Context())
	}
	if err != nil {
		n.t.Fatal(err)
	}
	for _, selector := range []string{metric, metric + `{env="prod"}`} {
		n.query("sum(count_over_time("+selector+"[99d]))", time.Now()).want(n.t, selector, 200, `"`+samples+`"]`)
	}
}

func TestARenameBesideASnapshotFinishesOrRefusesInItsPlan(t *testing.T) {
	onSmallDisk(t, "40m", func(folder string) {
		n := openTightNode(t, folder, 8)
		defer n.stop()
		n.do("POST", "/api/v1/admin/tsdb/snapshot", "").want(t, "snapshot", 200, "")
		n.leave(900 << 10)
		if _, err := n.planRename("orders"); !errors.Is(err, transfer.ErrNoSpace) || !strings.Contains(err.Error(), "remove the snapshots") {
			t.Errorf("without space for all days: %v", err)
		}
		n.leave(3 << 20)
		n.wantRenamed("orders", "8")
	})
}

//test:unraced
func TestARenameOfALargeMetricCostsNoLiveWrite(t *testing.T) {
	onSmallDisk(t, "40m", func(folder string) {
		n := openTightNode(t, folder, 8)
		defer n.stop()
		n.leave(2 << 20)
		n.wantRenamed("noise", "160000")
	})
}

//test:unraced
func TestARenameOfArchivedDaysCostsNoLiveWrite(t *testing.T) {
	onSmallDisk(t, "100m", func(folder string) {
		const days = 32 // of 150 kB
		n := openTightNode(t, folder, days)
		n.do("POST", "/api/v1/import/prometheus", "live 1\n").want(t, "a current sample", 204, "")
		n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "a current day, by which retention believes the clock", 200, "")
		n.stop()
		bucket := s3test.Loopback(t)
		n = startTightNode(t, folder, func(c *config.Config) {
			c.Archive.To, c.Archive.After = "s3://"+s3test.Bucket+"/varve", 48*time.Hour
			c.Archive.S3 = config.S3{Endpoint: bucket.Endpoint(), Region: s3test.Region, Insecure: true, PathStyle: true}
		})
		defer n.stop()
		for age := days; age >= 6; age-- { // Each upload gets a wait of its own.
			end := time.Now().AddDate(0, 0, -age).Unix()
			n.shows(fmt.Sprint("/api/v1/admin/deletions/preview?match[]=orders&count=local&end=", end), `"series":0`)
		}
		n.leave(3 << 20)
		if _, err := n.planRename("noise"); !errors.Is(err, transfer.ErrNoSpace) {
			t.Errorf("without space for a rewrite: %v", err)
		}
		n.leave(40 << 20)
		n.wantRenamed("noise", fmt.Sprint(days*20_000))
		local := n.get("/api/v1/admin/deletions/preview?match[]=noise&count=local").body
		var preview struct{ Data struct{ Samples int } }
		if err := json.Unmarshal([]byte(local), &preview); err != nil || preview.Data.Samples >= days*20_000 {
			t.Errorf("the copies stay on the disk: %v, %s", err, local)
		}
	})
}
