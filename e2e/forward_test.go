//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"math"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/e2e/oldstore"
	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/forward/forwardtest"
	"github.com/varve-db/varve/internal/seeds"
)

var forwardProtocols = map[string]string{"1.0": "prometheus.WriteRequest", "2.0": "io.prometheus.write.v2.Request"}

// otherPrometheus returns the path of E2E_PROMETHEUS, or else of the installed one, and whether that is of version 3.
func otherPrometheus(t testing.TB) (path string, third bool) {
	if path = os.Getenv("E2E_PROMETHEUS"); path == "" {
		path = mustFind(t, "prometheus")
	}
	help, _ := processtest.Command(t.Context(), path, "--help").CombinedOutput()
	return path, bytes.Contains(help, []byte("accepted-protobuf-messages"))
}

func configFile(t testing.TB, format string, args ...any) string {
	path := filepath.Join(t.TempDir(), "config.yml")
	if err := os.WriteFile(path, fmt.Appendf(nil, format, args...), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// forwardState is a destination in /api/v1/status/forward.
type forwardState struct {
	QueuedBytes  int
	DelaySeconds float64
	Gaps         []any
}

func (n *node) forwardState() (s forwardState) {
	wait(n.t, "the destination has a status", func() bool {
		var status struct {
			Data struct{ Destinations []forwardState }
		}
		unmarshal(n.t, n.get("/api/v1/status/forward").body, &status)
		if len(status.Data.Destinations) > 0 {
			s = status.Data.Destinations[0]
		}
		return len(status.Data.Destinations) > 0
	})
	return s
}

// forwardedSeries is the size of a request, and forwardedGroups into how many reads the series are divided.
const forwardedSeries, forwardedGroups = 1000, 10

// forwardedStep returns one sample of each series: counters, noise, stale markers and histograms.
func forwardedStep(begin int64, step int) []prompb.TimeSeries {
	at := begin + 10*int64(step)
	all := make([]prompb.TimeSeries, forwardedSeries)
	for i := range all {
		all[i].Labels = labelsOf("forwarded", "group", fmt.Sprint(i%forwardedGroups), "i", fmt.Sprint(i))
		v := float64(step * i)
		switch {
		case i < 5:
			h := &histogram.Histogram{Count: uint64(step), ZeroCount: uint64(step), ZeroThreshold: 0.001, Sum: v}
			all[i].Histograms = []prompb.Histogram{prompb.FromIntHistogram(at, h)}
			continue
		case (i+step)%97 == 0:
			v = math.Float64frombits(value.StaleNaN)
		case i%4 == 0:
			v = math.Sin(v)
		}
		all[i].Samples = []prompb.Sample{{Timestamp: at, Value: v}}
	}
	return all
}

// TestForwardingThroughKills queues samples while the receiver is away, and kills the node while it queues and while
// it sends. The receiver is a Prometheus that takes no late samples. E2E_FORWARD_SAMPLES says how many queue.
func TestForwardingThroughKills(t *testing.T) {
	t.Parallel()
	for version, message := range forwardProtocols {
		t.Run(version, func(t *testing.T) {
			prometheus, third := otherPrometheus(t)
			if version == "2.0" && !third {
				t.Skip("E2E_PROMETHEUS names no Prometheus 3")
			}
			random := dice(t)
			address := processtest.FreeAddress(t)
			n := newNode(t, "--config.file="+configFile(t, "remote_write: [{url: 'http://%s/api/v1/write', protobuf_message: %s, "+
				"send_native_histograms: true, queue_config: {batch_send_deadline: 200ms, max_backoff: 200ms}}]", address, message))
			begin := time.Now().UnixMilli()
			steps, requests := 0, 0
			write := func(count int) {
				for range count {
					n.write(forwardedStep(begin, steps))
					steps++
					if requests++; random.IntN(10) == 0 {
						n.write(forwardedStep(begin, max(steps-1-random.IntN(3), 0)))
						requests++
					}
				}
			}
			const outageKills = 2
			for range outageKills {
				write(seeds.Count(t, "E2E_FORWARD_SAMPLES", 100_000, 1_000_000) / forwardedSeries / outageKills)
				n.flush()
				n.Kill()
				n.restart()
			}
			perSample := float64(n.forwardState().QueuedBytes) / float64(requests*forwardedSeries)
			if t.Logf("the queue takes %.2f bytes a sample", perSample); perSample > 7 || perSample < 1 {
				t.Error("that is not between 1 and 7")
			}

			arguments := []string{"--config.file=" + configFile(t, "{}"), "--storage.tsdb.path=" + t.TempDir(), "--web.listen-address=" + address,
				"--web.enable-remote-write-receiver", "--enable-feature=native-histograms", "--log.level=error"}
			processtest.Start(t, prometheus, arguments...)
			receiver := endpoint{t, "http://" + address}
			wait(t, "Prometheus is ready", func() bool { return answers(receiver.url + "/-/ready") })
			for round := range killRounds(t) {
				if round%2 == 1 { // Each kill leaves an epoch, and a node with too many refuses writes until its first flush.
					n.flush()
				}
				write(20)
				time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
				n.Kill()
				n.restart()
			}
			n.write([]prompb.TimeSeries{{Labels: labelsOf("last"), Samples: []prompb.Sample{{Timestamp: time.Now().UnixMilli()}}}})
			if !eventually(patience+time.Duration(steps)*20*time.Millisecond, func() bool { return n.forwardState().QueuedBytes == 0 }) {
				t.Fatalf("the queue stays: %s", n.get("/api/v1/status/forward").body)
			}
			all := span{begin, begin + 10*int64(steps)}
			for group := range forwardedGroups {
				ours := n.read(all, equals("group", fmt.Sprint(group)))
				if want := steps * forwardedSeries / forwardedGroups; ours.samples() != want {
					t.Errorf("the node has %d samples of group %d, want %d", ours.samples(), group, want)
				}
				compared := equals("group", fmt.Sprint(group))
				if !third { // Its remote read returns no histograms.
					compared = append(compared, &prompb.LabelMatcher{Type: prompb.LabelMatcher_NRE, Name: "i", Value: "[0-4]"})
				}
				wantSame(t, "the receiver's samples", n.read(all, compared), receiver.read(all, compared))
			}
			count := url.QueryEscape(`sum(count_over_time(forwarded{i=~"[0-4]"}[1h]))`)
			histograms := fmt.Sprintf("/api/v1/query?query=%s&time=%d", count, begin/1000+int64(steps)/100+2)
			if got := receiver.get(histograms).body; !bytes.Contains(got, fmt.Appendf(nil, `"%d"]`, 5*steps)) {
				t.Errorf("the receiver has not %d histograms: %s", 5*steps, got)
			}
			if gaps := n.forwardState().Gaps; len(gaps) > 0 {
				t.Errorf("gaps: %v", gaps)
			}
		})
	}
}

// TestAnUpgradeStartsNoSending opens a folder of the last release that left remote_write out.
func TestAnUpgradeStartsNoSending(t *testing.T) {
	t.Parallel()
	var receiver forwardtest.Receiver
	server := httptest.NewServer(&receiver)
	defer server.Close()
	section := fmt.Sprintf("remote_write: [{url: '%s', queue_config: {batch_send_deadline: 10ms}}]\n", server.URL)
	file := configFile(t, "%s", section)
	n := nodeOf(t, processtest.NewNode(t))
	n.Folder = oldstore.Unpack(t, "testdata/release-6c0f1dd.tar.zst")

	n.Flags = []string{"--config.file=" + file, "--agent"}
	n.start()
	wait(t, "the agent ends", n.Ended)
	if !strings.Contains(n.Output(), "was not begun with --agent") {
		t.Errorf("an agent on this folder said:\n%s", n.Output())
	}

	n.Flags = []string{"--config.file=" + file, "--retention.time=0", "--web.enable-lifecycle"}
	n.restart()
	write := func(metric string) {
		n.write([]prompb.TimeSeries{{Labels: labelsOf(metric), Samples: []prompb.Sample{{Timestamp: time.Now().UnixMilli()}}}})
	}
	write("before")
	for path, want := range map[string]string{"omitted": "add the section forward", "forward": `"destinations":[]`} {
		if got := n.get("/api/v1/status/" + path).body; !bytes.Contains(got, []byte(want)) {
			t.Errorf("%s lacks %s", got, want)
		}
	}
	time.Sleep(2 * time.Millisecond) // The destination begins at a later time than that sample's.
	if err := os.WriteFile(file, []byte(section+"forward: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.post("/-/reload", "", nil).want(t, "reload", 200)
	write("after")
	wait(t, "a sample arrives", func() bool { return len(receiver.Samples()) > 0 })
	if got := receiver.Samples(); len(got) != 1 || got[`{__name__="after"}`] == nil {
		t.Errorf("the receiver got %v", got)
	}
	if got := n.get("/api/v1/status/omitted").body; bytes.Contains(got, []byte("remote_write")) {
		t.Errorf("%s", got)
	}
}
