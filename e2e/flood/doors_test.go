//go:build e2e && linux

package flood

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/processtest"
)

// At most the culprit loses samples, whichever way its flood comes in.
func TestDoors(t *testing.T) {
	long(t)
	for _, door := range []struct {
		name string
		send func(n *node, series int) (acknowledged int)
	}{
		{"write", floodByWrite},
		{"otlp", floodByOTLP},
		{"lines", floodByLines},
	} {
		t.Run(door.name, func(t *testing.T) {
			series := floodSeries(t, 3_000_000)
			n := newNode(t)
			n.start()
			steady := n.sendSteady()
			acknowledged := door.send(n, series)
			if acknowledged < series && !processtest.Eventually(n.namesCulprit) {
				t.Errorf("%d series were refused, and health names no culprit", series-acknowledged)
			}
			n.seal()
			n.checkFlood(acknowledged, series)
			n.checkSteady(steady)
		})
	}
	t.Run("scrape", floodByScrape)
	t.Run("import", floodByImport)
}

// podTexts returns the labels of each flooding pod. The format takes a name and a value.
func podTexts(format string) (texts []string) {
	for _, pod := range bench.FloodPods() {
		var pairs []string
		for _, l := range pod {
			pairs = append(pairs, fmt.Sprintf(format, l.Name, l.Value))
		}
		texts = append(texts, strings.Join(pairs, ","))
	}
	return texts
}

// floodText returns some series of the flood. The line's format takes the pod's labels and the path.
func floodText(lineFormat, labelFormat string, from, to int) string {
	pods := podTexts(labelFormat)
	var text strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&text, lineFormat, pods[i%len(pods)], bench.FloodPath(0, i))
	}
	return text.String()
}

func floodByWrite(n *node, series int) int {
	return n.finish(n.sendFlood(bench.FloodOptions{Series: series}))
}

func floodByLines(n *node, series int) int {
	return n.postFlood(series, "/write", "text/plain", func(from, to int) string {
		line := fmt.Sprintf("%s,%%s,path=%%s total=1 %d\n", strings.TrimSuffix(bench.FloodMetric, "_total"), time.Now().UnixNano())
		return floodText(line, "%s=%s", from, to)
	})
}

// field encodes a field of protobuf that holds a text or a message.
func field(number byte, content string) string {
	return string(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(content)))) + content
}

func floodByOTLP(n *node, series int) int {
	const (
		timeTag           = "\x19"
		valueOne          = "\x31\x01\x00\x00\x00\x00\x00\x00\x00"
		cumulativeCounter = "\x10\x02\x18\x01"
	)
	attribute := func(name, value string) string { return field(7, field(1, name)+field(2, field(1, value))) }
	pods := make([]string, len(bench.FloodPods()))
	for i, pod := range bench.FloodPods() {
		for _, l := range pod {
			pods[i] += attribute(l.Name, l.Value)
		}
	}
	return n.postFlood(series, "/v1/metrics", "application/x-protobuf", func(from, to int) string {
		now := string(binary.LittleEndian.AppendUint64([]byte(timeTag), uint64(time.Now().UnixNano())))
		var points strings.Builder
		for i := from; i < to; i++ {
			points.WriteString(field(1, now+valueOne+pods[i%len(pods)]+attribute(bench.FloodLabel, bench.FloodPath(0, i))))
		}
		metric := field(1, bench.FloodMetric) + field(7, points.String()+cumulativeCounter)
		return field(1, field(2, field(2, metric))) // in a scope, in a resource
	})
}

// postFlood sends a flood in requests of 1,000 series, and retries as senders do.
func (n *node) postFlood(series int, path, contentType string, body func(from, to int) string) (acknowledged int) {
	n.enter("flood")
	for from := 0; from < series; from += 1000 {
		to := min(from+1000, series)
		text := body(from, to)
		var status int
		var reply string
		n.await(func() bool {
			status, reply = n.Do(http.MethodPost, path, text, "Content-Type", contentType)
			return status != 0 && status != http.StatusServiceUnavailable
		})
		refused := bench.RefusedSamples(reply)
		if (refused > 0 || status/100 != 2) && !strings.Contains(reply, "too_many_series_of_metric") {
			n.t.Fatalf("got %d %.600s", status, reply)
		}
		acknowledged += to - from - refused
	}
	return acknowledged
}

// target is an application whose page has new paths at each scrape, and then one steady series.
type target struct {
	address string
	series  atomic.Int64 // of the whole flood; 0 until it begins
	served  atomic.Int64
}

func newTarget(t *testing.T, seriesPerPage int) *target {
	var a target
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		count := max(0, min(int64(seriesPerPage), a.series.Load()-a.served.Load()))
		to := a.served.Add(count)
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprint(w, floodText(bench.FloodMetric+`{%s,path="%s"} 1`+"\n", "%s=%q", int(to-count), int(to)), "shop_open 1\n")
	}))
	t.Cleanup(server.Close)
	a.address = server.Listener.Addr().String()
	return &a
}

// job returns the target's entry in scrape_configs.
func (a *target) job() string {
	return fmt.Sprintf("{job_name: %s, scrape_interval: 5s, honor_labels: true, static_configs: [{targets: [%q]}]}", bench.FloodJob, a.address)
}

// startScraper starts a node that scrapes the target, and waits for the first scrape.
func startScraper(t *testing.T, a *target) *node {
	n := newNode(t, "--config.file="+processtest.File(t, "scrape_configs: ["+a.job()+"]"))
	n.start()
	n.await(func() bool { return n.number("shop_open") == 1 })
	return n
}

// checkScrapes demands that each scrape has succeeded, and has stored the target's steady series.
func (n *node) checkScrapes() {
	up := fmt.Sprintf("up{job=%q}[1d]", bench.FloodJob)
	if n.number("min_over_time("+up+") * (count_over_time("+up+") == bool count_over_time(shop_open[1d]))") != 1 {
		n.t.Errorf("a scrape has failed or has lost the steady series: %.4000s", n.mustPost(queryPath(up)))
	}
}

func floodByScrape(t *testing.T) {
	series := floodSeries(t, 3_000_000)
	a := newTarget(t, 25_000)
	n := startScraper(t, a)
	steady := n.sendSteady()
	n.enter("flood")
	a.series.Store(int64(series))
	n.await(func() bool { return int(a.served.Load()) >= series })
	later := fmt.Sprintf("timestamp(shop_open) > bool %d", time.Now().Unix()+1)
	n.await(func() bool { return n.number(later) == 1 })
	least := series
	if n.namesCulprit() { // A scrape acknowledges nothing, and the culprit may lose.
		least = 1
	}
	n.seal()
	n.checkScrapes()
	n.checkFlood(least, series)
	n.checkSteady(steady)
}

// floodByImport imports a flood while a client has stopped reading its export. All series must arrive.
func floodByImport(t *testing.T) {
	series := floodSeries(t, 10_000_000)
	n := startScraper(t, newTarget(t, 0))
	steady := n.sendSteady()
	// Uncompressed, the export is larger than the sockets' buffers.
	client := http.Client{Transport: &http.Transport{DisableCompression: true}}
	stalled, err := client.Get(n.URL() + steadyExport)
	if err != nil || stalled.StatusCode != http.StatusOK {
		t.Fatalf("export: %v, %v", stalled, err)
	}
	defer stalled.Body.Close()

	line := fmt.Sprintf(`{"metric":{"__name__":%q,%%s,"path":"%%s"},"values":[1],"timestamps":[%d]}`+"\n",
		bench.FloodMetric, time.Now().Add(-time.Hour).UnixMilli())
	input, feed := io.Pipe()
	defer input.Close()
	go func() {
		defer feed.Close()
		for from := 0; from < series; from += 1000 {
			if _, err := io.WriteString(feed, floodText(line, "%q:%q", from, min(from+1000, series))); err != nil {
				return
			}
		}
	}()
	n.run(input, n.Binary, "import", "jsonl", "-", "--url="+n.URL())
	n.seal()
	n.checkScrapes()
	n.checkFlood(series, series)
	n.checkSteady(steady)
}
