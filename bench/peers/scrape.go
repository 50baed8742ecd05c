package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/bench"
)

const (
	scrapeEvery  = 5 * time.Second
	scrapeWarmup = 5 * scrapeEvery // Prometheus finds its targets after two intervals
	scrapeSpan   = 12 * scrapeEvery
	scrapePages  = 64
)

// measureScrape has all servers scrape the same node exporters at the same time.
func measureScrape(ctx context.Context, o options, servers []*running) (setReport, error) {
	pages, samples, err := exporterPages()
	if err != nil {
		return setReport{}, err
	}
	served := make([]atomic.Int64, len(servers))
	addresses, began := make([]string, o.queries.scaled(200)), time.Now()
	for i := range addresses {
		target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if n, err := strconv.Atoi(r.URL.Path[1:]); err == nil && n >= 0 && n < len(served) {
				served[n].Add(1)
			}
			w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(pages[(i%(scrapePages/2)+int(time.Since(began)/scrapeEvery))%scrapePages]) // a loss shows in up
		}))
		defer target.Close()
		addresses[i] = target.Listener.Addr().String()
	}
	for i, s := range servers {
		if err := s.openScraping(ctx, i, addresses); err != nil {
			return setReport{}, err
		}
	}
	cpu, scrapes := make([]time.Duration, len(servers)), make([]int64, len(servers))
	for phase, wait := range []time.Duration{scrapeWarmup, scrapeSpan} {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return setReport{}, ctx.Err()
		}
		for i, s := range servers {
			used, err := bench.CPUTime(s.process.pid())
			if err == nil && phase == 0 {
				err = bench.ForgetPeakMemory(s.process.pid())
			}
			if err != nil {
				return setReport{}, err
			}
			cpu[i] = used - cpu[i]
			scrapes[i] = served[i].Load() - scrapes[i]
		}
	}
	fmt.Printf("scrape: %d targets of %d samples, gzip, every %v for %v\n\n", len(addresses), samples, scrapeEvery, scrapeSpan)
	micros := make([]float64, len(servers))
	for i := range servers {
		micros[i] = float64(cpu[i].Microseconds()) / float64(scrapes[i]*int64(samples))
	}
	return setReport{}, printScraping(ctx, servers, micros, len(addresses)*samples)
}

// printScraping prints each server's row. It fails if a server lacks any of the wanted series.
func printScraping(ctx context.Context, servers []*running, micros []float64, wanted int) error {
	peer := math.NaN()
	for i, s := range servers {
		if !s.isVarve() && (math.IsNaN(peer) || micros[i] < peer) {
			peer = micros[i]
		}
	}
	fmt.Println("| server | CPU time per sample, us | to the faster peer | peak resident MiB | mapped files, MiB | series found |")
	fmt.Println("|---|---:|---:|---:|---:|---:|")
	var missing error
	for i, s := range servers {
		resident, err := bench.PeakMemory(s.process.pid())
		if err != nil {
			return err
		}
		mapped, err := residentFiles(s.process.pid())
		if err != nil {
			return err
		}
		found, err := askNumber(ctx, s.server, s.process.base, url.Values{"query": {`count({job="node",__name__!~"up|scrape_.+"})`}})
		if err != nil {
			return err
		}
		if found != wanted {
			missing = fmt.Errorf("%s has %d of %d series: %w", s.name, found, wanted, errAnswers)
		}
		fmt.Printf("| %s | %.2f | %.2f | %d | %d | %d |\n", s.name, micros[i], micros[i]/peer, resident>>20, mapped>>20, found)
	}
	fmt.Println()
	return missing
}

// residentFiles returns how many resident bytes of a process are pages of files, mostly its binary.
func residentFiles(pid int) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "RssFile:")
	var kibibytes int64
	_, err = fmt.Sscan(rest, &kibibytes)
	return kibibytes << 10, err
}

// openScraping starts the server with one job. Its number is the path that it asks for.
func (s *running) openScraping(ctx context.Context, number int, addresses []string) error {
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	file := filepath.Join(filepath.Dir(s.dir), s.name+".yml")
	text := fmt.Sprintf("scrape_configs:\n- {job_name: node, scrape_interval: %v, metrics_path: /%d, static_configs: [{targets: ['%s']}]}\n",
		scrapeEvery, number, strings.Join(addresses, "', '"))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if s.name == "victoria-metrics" {
		return s.open(ctx, "-promscrape.config="+file)
	}
	args := s.args
	s.args = func(dir, address string) []string {
		return slices.DeleteFunc(args(dir, address), func(arg string) bool { return strings.HasPrefix(arg, "--config.file=") })
	}
	return s.open(ctx, "--config.file="+file)
}

// exporterPages returns gzipped pages with successive values of a node exporter's capture, and
// how many samples each has. The capture has no comments, so they are made from the names.
func exporterPages() (pages [][]byte, samples int, err error) {
	const path = "testdata/captures/node_15s.tsd.zst"
	f, err := os.Open(path)
	if err != nil {
		f, err = os.Open(filepath.Join("..", "..", path)) // from this module's folder
	}
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = f.Close() }() // it was only read
	capture, err := bench.ReadCapture(f)
	if err != nil {
		return nil, 0, err
	}
	const host = `instance="n00",` // the capture has several
	capture = slices.DeleteFunc(capture, func(c bench.Captured) bool { return len(c.Values) < scrapePages || !strings.Contains(c.Name, host) })
	for n := range scrapePages {
		var page bytes.Buffer
		z, family := gzip.NewWriter(&page), ""
		for _, c := range capture {
			name, _, _ := strings.Cut(c.Name, "{")
			if name != family {
				kind := map[bool]string{true: "counter", false: "gauge"}[strings.HasSuffix(name, "_total")]
				fmt.Fprintf(z, "# HELP %s The kernel's statistic %s.\n# TYPE %[1]s %[3]s\n", name, strings.ReplaceAll(name, "_", " "), kind)
				family = name
			}
			fmt.Fprintf(z, "%s %g\n", strings.TrimSuffix(strings.Replace(c.Name, host, "", 1), "{}"), c.Values[n])
		}
		if err := z.Close(); err != nil {
			return nil, 0, err
		}
		pages = append(pages, page.Bytes())
	}
	return pages, len(capture), nil
}
