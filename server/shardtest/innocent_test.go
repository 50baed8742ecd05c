package shardtest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// This file sends innocent loads and a flood to a node with little memory and little space.
// VARVE_LONG multiplies loads, memory and space by fifteen, to 300,000 series.

// smallDisk gives each folder a disk of some size.
type smallDisk struct {
	vfs.FS
	bytes uint64
}

func (d smallDisk) GetDiskUsage(folder string) (vfs.DiskUsage, error) {
	var used uint64
	err := filepath.WalkDir(folder, func(path string, _ fs.DirEntry, _ error) error {
		if info, err := os.Lstat(path); err == nil { // Files go meanwhile.
			used = min(used+uint64(info.Size()), d.bytes)
		}
		return nil
	})
	return vfs.DiskUsage{TotalBytes: d.bytes, UsedBytes: used, AvailBytes: d.bytes - used}, err
}

// cramped is one node with twelve days of history, on a small disk or at its retention.size.
type cramped struct {
	*fleet
	scale  int
	series int // of an innocent load
	sent   int // samples of that load
}

// seriesShape makes the series of a load.
type seriesShape func(i int) labels.Labels

func withCrampedNodes(t *testing.T, test func(c *cramped)) {
	scale := 1
	if seeds.Long() {
		scale = 15
	}
	memory := fmt.Sprint(min(64*scale, 512), "MiB")
	run := func(t *testing.T, flag string) {
		l := layout{flags: []string{flag, "--storage.memory=" + memory, "--storage.memory-limit=" + memory, "--self-scrape.interval=1m"}}
		withFleet(t, l, func(f *fleet) {
			c := &cramped{fleet: f, scale: scale, series: 20_000 * scale}
			c.writeHistory()
			test(c)
		})
	}
	t.Run("small disk", func(t *testing.T) {
		defer func(usual vfs.FS) { vfs.Default = usual }(vfs.Default)
		vfs.Default = smallDisk{vfs.Default, uint64(80*scale) << 20}
		run(t, "--storage.disk-reserve=auto")
	})
	t.Run("retention.size", func(t *testing.T) { run(t, fmt.Sprintf("--retention.size=%dMiB", 12*scale)) })
}

// writeHistory seals about a megabyte a day, and starts a rule.
func (c *cramped) writeHistory() {
	random := rand.New(rand.NewPCG(1, 1))
	for day := 12; day > 0; day-- {
		start := time.Now().AddDate(0, 0, -day).UnixMilli()
		for part := range 5 * c.scale {
			var batch series.Batch
			batch.AddSeries(labels.FromStrings("__name__", "history", "part", strconv.Itoa(part)))
			for i := range int64(30_000) {
				batch.AddSample(start+i*1000, 0, random.Float64())
			}
			c.mustStore(&batch)
		}
	}
	c.demand(1, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
	c.demand(1, http.MethodPost, "/config/v1/rules/x", `{name: g, rules: [{record: "targets:up", expr: sum(up)}]}`)
	time.Sleep(6 * time.Minute)
}

// offer sends a batch by remote write, and retries a 503 as senders do.
func (c *cramped) offer(batch *series.Batch) (r response) {
	c.await("room for a write", func() bool {
		r = c.offerOnce(batch)
		return r.code != http.StatusServiceUnavailable
	})
	return r
}

func (c *cramped) offerOnce(batch *series.Batch) response {
	body := string(snappy.Encode(nil, remotewrite.AppendV1(nil, batch)))
	return c.ask(1, http.MethodPost, "/api/v1/write", body, "Content-Type", "application/x-protobuf")
}

func (c *cramped) mustStore(batch *series.Batch) {
	c.t.Helper()
	if r := c.offer(batch); r.code != http.StatusNoContent {
		c.t.Fatalf("after %d samples: %s", c.sent, r)
	}
}

func (shape seriesShape) batch(first, count int, at time.Time) *series.Batch {
	batch := new(series.Batch)
	for i := range count {
		batch.AddSeries(shape(first + i))
		batch.AddSample(at.UnixMilli(), 0, float64(i))
	}
	return batch
}

// round sends one sample of each series, evenly over some time. The samples are late by some time.
func (c *cramped) round(shape seriesShape, over, late time.Duration) {
	const perRequest = 250
	for first := 0; first < c.series; first += perRequest {
		c.mustStore(shape.batch(first, perRequest, time.Now().Add(-late)))
		c.sent += perRequest
		time.Sleep(over / time.Duration(c.series/perRequest))
	}
	if status := c.get(1, "/api/v1/status/health").body; strings.Contains(status, "action: drop") || strings.Contains(status, "explodes") {
		c.t.Fatalf("the status advises dropping the load: %s", status)
	}
}

func randomID(i int) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(strconv.Itoa(i)))) }

func meter(i int) labels.Labels {
	return labels.FromStrings("__name__", "load", "job", "meters", "instance", "gateway:9100", "device_id", randomID(i)[:32], "region", "r3")
}

func apiserverBucket(i int) labels.Labels {
	return labels.FromStrings("__name__", "load", "job", "apiserver", "instance", "10.0.0.1:6443",
		"le", strconv.Itoa(i%25), "verb", strconv.Itoa(i/25%8), "resource", fmt.Sprint("customresources-", i/200))
}

func podsOf(version int) seriesShape {
	return func(i int) labels.Labels {
		id := randomID(version<<30 + i/100)
		return labels.FromStrings("__name__", "load", "job", "kubelet", "instance", fmt.Sprint("node-", i/2000),
			"pod", "shop-"+id[:15], "id", "/kubepods/burstable/"+id, "name", id, "kind", strconv.Itoa(i%100))
	}
}

func metersEvery(interval time.Duration) func(*cramped) {
	return func(c *cramped) {
		for range 3 {
			c.round(meter, interval, 0)
		}
	}
}

func TestInnocentLoadsAreStoredWhole(t *testing.T) {
	for name, send := range map[string]func(c *cramped){
		"meters every 15 minutes": metersEvery(15 * time.Minute),
		"meters every hour":       metersEvery(time.Hour),
		"meters every day": func(c *cramped) {
			for day := range 3 {
				if day > 0 { // The node forgets which series it has seen.
					c.stop(1)
					time.Sleep(24*time.Hour - 10*time.Minute)
					c.restart(1)
				}
				c.round(meter, 10*time.Minute, 0)
			}
		},
		"a first load of one metric": func(c *cramped) {
			c.series = c.series * 5 / 2
			c.round(apiserverBucket, 10*time.Second, 0)
			c.round(apiserverBucket, time.Minute, 0)
		},
		"a rollout of all pods": func(c *cramped) {
			for scrape := range 4 {
				c.round(podsOf(scrape/2), time.Minute, 0)
			}
		},
		"an import that goes live": func(c *cramped) {
			for ; c.sent < c.series; c.sent += 1000 {
				var lines strings.Builder
				for i := range 1000 {
					ls := labels.NewBuilder(meter(c.sent + i)).Del("__name__").Labels()
					fmt.Fprintf(&lines, "load%s 1 %d\n", ls, time.Now().Add(-time.Hour).UnixMilli())
				}
				c.write(1, lines.String())
			}
			time.Sleep(30 * time.Minute)
			c.round(meter, 10*time.Minute, 0)
		},
		"a sender that catches up": func(c *cramped) {
			c.round(meter, time.Minute, 0)
			time.Sleep(time.Hour)
			for late := 45 * time.Minute; late >= 0; late -= 15 * time.Minute {
				c.round(meter, 5*time.Second, late)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCrampedNodes(t, func(c *cramped) {
				send(c)
				c.demand(1, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
				c.contains("the samples", c.get(1, instant("sum(count_over_time(load[3d]))", time.Now())), fmt.Sprintf(`,"%d"]`, c.sent))
			})
		})
	}
}

func TestAFloodIsStoppedBeforeItCostsOthersAWrite(t *testing.T) {
	flood := seriesShape(func(i int) labels.Labels {
		return labels.FromStrings("__name__", "requests_total", "job", "api", "instance", "api-1", "path", "/users/"+randomID(i))
	})
	withCrampedNodes(t, func(c *cramped) {
		if _, small := vfs.Default.(smallDisk); !small {
			c.floodAtSize(flood)
			return
		}
		var last response
		lapsed := 0
		for second := range 420 {
			// After two minutes a trickle has to keep the refusal in force.
			// The harm may have been measured before a flush had freed its log. Then the refusal lapses, and has to return soon.
			if second < 120 || second%10 == 0 || last.code != http.StatusBadRequest {
				for part := range c.scale {
					last = c.offer(flood.batch((second*c.scale+part)*2000, 2000, time.Now()))
				}
			}
			if r := c.offerOnce(podsOf(second/60).batch(0, 100, time.Now())); r.code != http.StatusNoContent {
				c.t.Fatalf("after %d s another sender gets %s", second, r)
			}
			if second == 59 {
				c.contains("the status", c.findings(1), `label "path" of metric "requests_total"`)
				if disk := c.get(1, "/api/v1/status/overview?only=disk").body; !strings.Contains(disk, "less than 2 hours") {
					c.t.Errorf("the outlook misses the flood: %s", disk)
				}
			}
			if second >= 120 && last.code != http.StatusBadRequest {
				lapsed++
			}
			if lapsed > 40 {
				c.t.Fatalf("after %d s the flood gets %s", second, last)
			}
			time.Sleep(time.Second)
		}
		c.contains("the refusal", last, "they have taken", "action: drop")
		c.demand(1, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
		time.Sleep(12 * time.Minute)
		c.lacksFindings(1, "series-explode")
	})
}

// floodAtSize shows that a flood pages before it costs history, and that its deletion ends the wait.
func (c *cramped) floodAtSize(flood seriesShape) {
	history := func() string {
		return c.get(1, instant("sum(count_over_time(history[20d]))", time.Now().Truncate(24*time.Hour))).body
	}
	before := history()
	for part := range 75 * c.scale {
		c.mustStore(flood.batch(part*2000, 2000, time.Now()))
		time.Sleep(time.Second)
	}
	time.Sleep(15 * time.Minute)
	c.stop(1)
	c.restart(1)
	c.contains("the status", c.findings(1), "retention-will-drop")
	c.contains("the retention", c.get(1, "/api/v1/status/retention"), `"eviction":true`, "delete the series that have grown")
	c.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]=requests_total", "")
	time.Sleep(12 * time.Minute)
	c.lacksFindings(1, "retention-will-drop")
	if after := history(); after != before {
		c.t.Errorf("the history was %s, and is %s", before, after)
	}
}
