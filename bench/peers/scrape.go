package main

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/expfmt"

	"github.com/varve-db/varve/bench"
)

const (
	// Prometheus finds its targets within scrapeStart. The warm-up and the measurement count in intervals.
	scrapeStart              = 10 * time.Second
	scrapeWarmup, scrapeSpan = 3, 12
	scrapePages              = 64
)

// measureScrape measures those loads of scrapepages.go whose names -match selects.
func measureScrape(ctx context.Context, o options, servers []*running) (setReport, error) {
	loads, err := scrapeLoads()
	if err != nil {
		return setReport{}, err
	}
	match := regexp.MustCompile(o.queries.match) // measureQueries has checked it
	for _, l := range loads {
		if !match.MatchString(l.name) {
			continue
		}
		l.targets = o.queries.scaled(l.targets)
		if err := l.measure(ctx, servers); err != nil {
			return setReport{}, fmt.Errorf("%s: %w", l.name, err)
		}
	}
	return setReport{}, nil
}

// measure has all servers scrape the same targets at the same time.
func (l scrapeLoad) measure(ctx context.Context, servers []*running) error {
	if l.format == expfmt.TypeProtoDelim { // VictoriaMetrics reads no protobuf.
		servers = slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return s.name == "victoria-metrics" })
	}
	served := make([]atomic.Int64, len(servers)+1) // The last one is the floor's.
	addresses := make([]string, l.targets)
	for i, pages := range l.newTargets() {
		target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if n, err := strconv.Atoi(r.URL.Path[1:]); err == nil && n >= 0 && n < len(served) {
				served[n].Add(1)
			}
			pages.ServeHTTP(w, r)
		}))
		defer target.Close()
		addresses[i] = target.Listener.Addr().String()
	}
	defer discard(servers) // before the targets, which wait for their requests to end
	var pids []int
	for i, s := range servers {
		if err := s.openScraping(ctx, i, addresses, l); err != nil {
			return err
		}
		pids = append(pids, s.process.pid())
	}
	if l.service != nil && len(servers) > 0 {
		pid, stop, err := l.startFloor(ctx, filepath.Dir(servers[0].dir), len(servers), addresses)
		if err != nil {
			return err
		}
		defer stop()
		pids = append(pids, pid)
	}
	cpu, scrapes := make([]time.Duration, len(pids)), make([]int64, len(pids))
	for phase, wait := range []time.Duration{scrapeStart + scrapeWarmup*l.every, scrapeSpan * l.every} {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
		for i, pid := range pids {
			used, err := bench.CPUTime(pid)
			if err == nil && phase == 0 {
				err = bench.ForgetPeakMemory(pid)
			}
			if err != nil {
				return err
			}
			cpu[i] = used - cpu[i]
			scrapes[i] = served[i].Load() - scrapes[i]
		}
	}
	fmt.Printf("scrape %s: %d targets of %d samples, gzip, every %v for %v\n\n", l.name, l.targets, l.samples, l.every, scrapeSpan*l.every)
	micros := make([]float64, len(pids))
	for i := range pids {
		micros[i] = float64(cpu[i].Microseconds()) / float64(scrapes[i]*int64(l.samples))
	}
	return printScraping(ctx, servers, micros, l)
}

// printScraping prints each server's row. It fails if Varve lacks any of the wanted series, or a peer over 2 %.
func printScraping(ctx context.Context, servers []*running, micros []float64, l scrapeLoad) error {
	wanted := l.targets * l.samples
	// A failed scrape ends all of its series, which spoils the figures.
	failures := fmt.Sprintf("sum(1 - min_over_time(up[%.0fs]))", (scrapeSpan * l.every).Seconds())
	peer := math.NaN()
	for i, s := range servers {
		if !s.isVarve() && (math.IsNaN(peer) || micros[i] < peer) {
			peer = micros[i]
		}
	}
	fmt.Println("| server | CPU time per sample, us | to the faster peer | peak resident MiB | mapped files, MiB | series found | targets that failed |")
	fmt.Println("|---|---:|---:|---:|---:|---:|---:|")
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
		slack := 0
		if !s.isVarve() { // A peer may show the newest pods of a changing page late.
			slack = wanted / 50
		}
		if found < wanted-slack || found > wanted+slack && !l.lingers {
			missing = fmt.Errorf("%s has %d of %d series: %w", s.name, found, wanted, errAnswers)
		}
		failed, err := askNumber(ctx, s.server, s.process.base, url.Values{"query": {failures}})
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %.2f | %.2f | %d | %d | %d | %d |\n", s.name, micros[i], micros[i]/peer, resident>>20, mapped>>20, found, failed)
	}
	for _, floor := range micros[len(servers):] {
		fmt.Printf("| only fetching and unpacking | %.2f | %.2f | | | | |\n", floor, floor/peer)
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
func (s *running) openScraping(ctx context.Context, number int, addresses []string, l scrapeLoad) error {
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	file := filepath.Join(filepath.Dir(s.dir), s.name+".yml")
	text := fmt.Sprintf("scrape_configs:\n- {job_name: node, scrape_interval: %v, metrics_path: /%d, static_configs: [{targets: ['%s']}]}\n",
		l.every, number, strings.Join(addresses, "', '"))
	if l.format == expfmt.TypeProtoDelim {
		text += fmt.Sprintf("global: {scrape_native_histograms: true, always_scrape_classic_histograms: %t}\n", l.keepClassic)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return err
	}
	if s.name == "victoria-metrics" {
		return s.open(ctx, "-promscrape.config="+file)
	}
	args := s.args
	defer func() { s.args = args }()
	s.args = func(dir, address string) []string {
		return slices.DeleteFunc(args(dir, address), func(arg string) bool { return strings.HasPrefix(arg, "--config.file=") })
	}
	if s.name == "prometheus" && l.format != expfmt.TypeTextPlain { // Varve stores exemplars by default.
		return s.open(ctx, "--config.file="+file, "--enable-feature=exemplar-storage")
	}
	return s.open(ctx, "--config.file="+file)
}

// exporterPages returns pages with successive values of a node exporter's capture, and
// how many samples each has. The capture has no comments, so they are made from the names.
func exporterPages() (pages []string, samples int, err error) {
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
		page, family := new(strings.Builder), ""
		for _, c := range capture {
			name, _, _ := strings.Cut(c.Name, "{")
			if name != family {
				kind := map[bool]string{true: "counter", false: "gauge"}[strings.HasSuffix(name, "_total")]
				fmt.Fprintf(page, "# HELP %s The kernel's statistic %s.\n# TYPE %[1]s %[3]s\n", name, strings.ReplaceAll(name, "_", " "), kind)
				family = name
			}
			fmt.Fprintf(page, "%s %g\n", strings.TrimSuffix(strings.Replace(c.Name, host, "", 1), "{}"), c.Values[n])
		}
		pages = append(pages, page.String())
	}
	return pages, len(capture), nil
}
