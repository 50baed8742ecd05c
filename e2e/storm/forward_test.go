//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/forward/forwardtest"
)

// destination gets what the cluster forwards. Each write has a series of its own, as writes at different
// nodes have no order. It also adds to some series of its node, whose samples the receiver takes only in order.
type destination struct {
	s        *storm
	receiver forwardtest.Receiver
	away     atomic.Bool
	missed   atomic.Int64 // requests that came meanwhile

	mu     sync.Mutex
	writes []forwarded
}

// forwarded is a write. Its times are milliseconds.
type forwarded struct {
	node                *node
	began, acknowledged int64 // 0: it was not
}

// forwardedLanes is how many series each node's writes share. Some of them change their shard.
const forwardedLanes = 4

// forwardDoor adds remote_write to the file of alertsDoor.
func forwardDoor(s *storm) *door {
	d := &destination{s: s}
	listener, err := net.Listen("tcp", s.host+":0")
	s.must(err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: d}}
	server.Start()
	s.t.Cleanup(server.Close)
	file, err := os.ReadFile(filepath.Join(s.folder, "prometheus.yml"))
	s.must(err)
	s.save("prometheus.yml", fmt.Sprintf(`%sremote_write:
- url: %s
  remote_timeout: 3s
  queue_config: {batch_send_deadline: 500ms, max_backoff: 500ms}
  write_relabel_configs: [{source_labels: [__name__], regex: storm_forwarded, action: keep}]
`, file, server.URL))
	return &door{name: "forwarding", every: time.Second, write: d.write, judge: d.judge, leave: d.leave}
}

func (d *destination) leave(away bool) {
	if d.away.Swap(away) != away {
		d.s.notef("  the destination is away: %t", away)
	}
}

// ServeHTTP breaks each connection while the destination is away.
func (d *destination) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if d.away.Load() {
		d.missed.Add(1)
		panic(http.ErrAbortHandler)
	}
	d.receiver.ServeHTTP(w, r)
}

func (d *destination) write(ctx context.Context, n *node) error {
	began := time.Now().UnixMilli()
	d.mu.Lock()
	id := len(d.writes)
	d.writes = append(d.writes, forwarded{node: n, began: began})
	d.mu.Unlock()
	var series []prompb.TimeSeries
	for _, name := range seriesOf(id, n) {
		series = append(series, sample("storm_forwarded", "id", name, began, 1))
	}
	err := n.remoteWrite(ctx, series...)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.writes[id].acknowledged = time.Now().UnixMilli()
	}
	return err
}

// seriesOf returns the label of each series of a write. The first is its own.
func seriesOf(id int, n *node) []string {
	names := []string{strconv.Itoa(id)}
	for lane := range forwardedLanes {
		names = append(names, fmt.Sprint(n, "-", lane))
	}
	return names
}

// lacks returns a series of a write whose sample has not arrived, or "".
func (d *destination) lacks(got map[string][]forwardtest.Sample, id int) string {
	w := d.writes[id]
	names := seriesOf(id, w.node)
	if d.s.hasSuffered("shard 2 off", "majority") { // a detour does not wait for the earlier samples
		names = names[:1]
	}
	for _, name := range names {
		samples := got[fmt.Sprintf(`{__name__="storm_forwarded", id=%q}`, name)]
		if !slices.ContainsFunc(samples, func(s forwardtest.Sample) bool { return s.Time == w.began }) {
			return name
		}
	}
	return ""
}

// hasSuffered reports whether there was a fault with one of these parts in its name.
func (s *storm) hasSuffered(parts ...string) bool {
	for name := range s.suffered {
		if slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) }) {
			return true
		}
	}
	return false
}

// judge expects each acknowledged write at the destination, unless it lies in a gap that the cluster reports.
// A cluster that never was a single node has no reason for a gap but its disks.
func (d *destination) judge() (figures string) {
	d.s.expect("the destination has all samples", patience, func() error {
		var status struct {
			Data struct {
				Destinations []struct {
					Region string
					Gaps   []struct{ From, To int64 }
				}
			}
		}
		var omitted struct {
			Data struct{ Sections []struct{ Name string } }
		}
		err := attempt(func(ctx context.Context, n *node) error {
			return errors.Join(n.decode(ctx, http.MethodGet, "/api/v1/status/omitted", "", &omitted),
				n.decode(ctx, http.MethodGet, "/api/v1/status/forward", "", &status))
		}, d.s.serving()[0])
		if slices.Contains(omitted.Data.Sections, struct{ Name string }{"remote_write"}) {
			figures = "an earlier release began the cluster, which sends nothing"
			return nil
		}
		if err != nil {
			return err
		}
		got := d.receiver.Samples()
		inGaps := 0
		for id, w := range d.writes {
			lacking := d.lacks(got, id)
			if w.acknowledged == 0 || lacking == "" {
				continue
			}
			excused := false
			for _, shard := range status.Data.Destinations {
				excused = excused || shard.Region == "" && slices.ContainsFunc(shard.Gaps, func(g struct{ From, To int64 }) bool {
					return g.From <= w.acknowledged && w.began <= g.To
				})
			}
			if inGaps++; !excused || d.s.sharded && !d.s.hasSuffered("fill", "flip") {
				return fmt.Errorf("series %s of write %d of %s has not arrived; the gaps are %v",
					lacking, id, clock(time.UnixMilli(w.began)), status.Data.Destinations)
			}
		}
		if d.s.sharded && d.missed.Load() == 0 {
			return wrongf("no request has met the destination's absence")
		}
		figures = fmt.Sprintf("%d writes, of which %d lie in reported gaps; %d requests found nobody", len(d.writes), inGaps, d.missed.Load())
		return nil
	})
	return figures
}
