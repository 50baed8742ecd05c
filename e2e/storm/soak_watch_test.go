//go:build e2e

package storm

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// resource is something of which a node must not need more and more.
type resource struct {
	name   string
	metric string  // "": the files of its folder, without the tables of Pebble's first level
	unit   float64 // of the metric
	slack  float64 // a rise that means nothing
	// slow says that it follows the flushes and compactions, so only a run of two hours can judge it.
	slow bool
}

var resources = []resource{
	{name: "memory in MiB", metric: "varve_server_anonymous_memory_bytes", unit: 1 << 20, slack: 32, slow: true},
	{name: "goroutines", metric: "go_goroutines", unit: 1, slack: 50},
	{name: "files", slack: 20, slow: true},
	{name: "open files", metric: "process_open_fds", unit: 1, slack: 50},
}

// watch records the nodes' resources and the backups, and tells the pager of detours. Its fields are
// the test's once finish has returned.
type watch struct {
	k    *soak
	stop func()
	// veteran and largest have a row of values for each resource: of that node, and the highest of any node.
	veteran, largest [][]float64
	table            strings.Builder // all values, for the logs
	backups          map[string]bool
}

func (k *soak) beginWatch() *watch {
	w := &watch{k: k, veteran: make([][]float64, len(resources)), largest: make([][]float64, len(resources)), backups: map[string]bool{}}
	w.stop = k.runAll([]func(context.Context){w.followDetours, func(ctx context.Context) {
		for ; ctx.Err() == nil; sleep.For(ctx, 20*time.Second) {
			w.measure(ctx)
		}
	}})
	return w
}

func (w *watch) followDetours(ctx context.Context) {
	var end func()
	for ; ctx.Err() == nil; sleep.For(ctx, 10*time.Second) {
		switch all, err := w.k.survey(); {
		case err != nil, len(all.Shards) == 0: // A node that is not ready lists no shards.
		case all.hasDetour() && end == nil:
			w.k.notef("  a detour has begun")
			end = w.k.pager.excuse(0, "VarveShardOnDetour")
		case !all.hasDetour() && end != nil:
			w.k.notef("  the detour has ended")
			end()
			end = nil
		}
	}
}

// measure leaves out the nodes that are not ready.
func (w *watch) measure(ctx context.Context) {
	largest := make([]float64, len(resources))
	for _, n := range w.k.nodes {
		if !w.k.balancer.ready[n.index].Load() {
			continue
		}
		r, err := n.call(ctx, http.MethodGet, "/metrics", "")
		if err != nil {
			continue
		}
		fmt.Fprint(&w.table, clock(time.Now()), " ", n)
		for i, kind := range resources {
			value := kind.read(n, r.body)
			fmt.Fprintf(&w.table, " %.0f", value)
			largest[i] = max(largest[i], value)
			if n == w.k.veteran {
				w.veteran[i] = append(w.veteran[i], value)
			}
		}
		fmt.Fprintln(&w.table)
	}
	for i, value := range largest {
		w.largest[i] = append(w.largest[i], value)
	}
	listed, _ := w.k.nodes[0].listBackups(ctx) // The node may be down. A backup stays for minutes.
	for _, b := range listed {
		w.backups[b.Name] = true
	}
}

// read returns 0 for a metric that is missing.
func (r resource) read(n *node, metrics string) (value float64) {
	if r.metric != "" {
		return valueOf(r.metric, metrics) / r.unit
	}
	_ = filepath.WalkDir(n.Folder, func(_ string, entry fs.DirEntry, err error) error { // Files come and go meanwhile.
		if err == nil && !entry.IsDir() {
			value++
		}
		return nil
	})
	// Each move leaves about 100 tiny tables in that level. Pebble merges them only when it has 500.
	return value - valueOf("varve_kv_l0_files", metrics)
}

func valueOf(metric, metrics string) (value float64) {
	if found := regexp.MustCompile(`(?m)^` + metric + ` (\S+)$`).FindStringSubmatch(metrics); found != nil {
		value, _ = strconv.ParseFloat(found[1], 64) // The caller fails on a 0.
	}
	return value
}

// finish compares the medians of the thirds of the run. The last may exceed the one before by a quarter.
func (w *watch) finish() {
	w.stop()
	w.k.save("resources", w.table.String())
	for i, kind := range resources {
		for whose, values := range map[string][]float64{"the node that was never killed": w.veteran[i], "the largest node": w.largest[i]} {
			third := len(values) / 3
			start, middle, end := median(values[:third]), median(values[third:2*third]), median(values[2*third:])
			w.k.t.Logf("%s of %s: %.0f at the start, %.0f in the middle, %.0f at the end", kind.name, whose, start, middle, end)
			judged := !kind.slow || w.k.length >= partitionWidth
			if end == 0 || judged && end > 1.25*middle+kind.slack {
				w.k.failf("%s of %s: no level is reached", kind.name, whose)
			}
		}
	}
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
