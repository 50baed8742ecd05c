//go:build e2e && linux

package flood

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const (
	scrapeInterval = 30 * time.Second
	scrapeTimeout  = 10 * time.Second
)

// scrapeFlag returns the flag for a configuration with these jobs and further lines.
func scrapeFlag(t *testing.T, more string, jobs ...string) string {
	const format = "global: {scrape_interval: %v, evaluation_interval: %[1]v, scrape_timeout: %v}\nscrape_configs: [%s]\n%s"
	return "--config.file=" + processtest.File(t, fmt.Sprintf(format, scrapeInterval, scrapeTimeout, strings.Join(jobs, ","), more))
}

func scrapeTrialLength(t *testing.T, seconds int) time.Duration {
	return time.Duration(processtest.Number(t, "VARVE_FLOOD_SECONDS", seconds)) * time.Second
}

func (n *node) scrapeUntil(end time.Time) {
	n.enter("scrapes")
	n.await(func() bool { return time.Now().After(end) })
}

// logScrapeMemory logs what holds the memory, and returns what the series hold.
func (n *node) logScrapeMemory() int64 {
	var status struct {
		Data struct {
			Node struct {
				SeriesBytes int64
				Series      []struct {
					Name  string
					Bytes int64
				}
			}
		}
	}
	_, reply := n.Do(http.MethodGet, "/api/v1/status/memory", "")
	if err := json.Unmarshal([]byte(reply), &status); err != nil {
		n.t.Fatalf("%v: %.600s", err, reply)
	}
	n.t.Logf("%s has flushed %d times, has swept for memory %d times, and holds %v",
		n.Name, strings.Count(n.Output(), "epoch flushed"), strings.Count(n.Output(), "memory freed"), status.Data.Node.Series)
	return status.Data.Node.SeriesBytes
}

// startNodeExporters returns real exporters and their job.
func startNodeExporters(t *testing.T) (exporters []*processtest.Process, job string) {
	var addresses []string
	for range 3 {
		address := processtest.FreeAddress(t)
		flags := []string{"--web.listen-address=" + address, "--log.level=error", "--collector.disable-defaults"}
		for name := range strings.FieldsSeq("cpu diskstats filefd filesystem loadavg meminfo netclass netdev netstat stat timex vmstat") {
			flags = append(flags, "--collector."+name)
		}
		exporters = append(exporters, processtest.Start(t, program(t, "node_exporter", "prometheus-node-exporter"), flags...))
		processtest.Await(t, "the exporter listens", func() bool {
			status, _ := post(t.Context(), "http://"+address)
			return status != 0
		})
		addresses = append(addresses, address)
	}
	return exporters, fmt.Sprintf(`{job_name: node-exporter, static_configs: [{targets: ["%s"]}]}`, strings.Join(addresses, `","`))
}

// A node scrapes a Kubernetes cluster and evaluates its rules, through a kill and a seal. VARVE_FLOOD_RULES names a
// rule file with the groups of kube-prometheus.
func TestScrapedCluster(t *testing.T) {
	long(t)
	rules := os.Getenv("VARVE_FLOOD_RULES")
	if rules == "" {
		t.Skip("VARVE_FLOOD_RULES is not set")
	}
	count, length := floodSeries(t, 270_000)/kubeletSeries, scrapeTrialLength(t, 1200)
	kubelets := newKubelets(t, count)
	states := newFleet(t, "job_name: kube-state-metrics", 1, func(w io.Writer, _ int) { writePodStates(w, count) })
	exporters, exportersJob := startNodeExporters(t)
	flag := scrapeFlag(t, fmt.Sprintf("rule_files: [%q]", rules), kubelets.job, states.job, exportersJob)
	n := newNode(t, flag)
	n.start()
	began := time.Now()

	n.scrapeUntil(began.Add(length * 60 / 100))
	n.logScrapeMemory()
	n.checkClusterRules(count)
	killed := time.Now()
	n.crash()
	n.start()
	returned := time.Now()
	n.scrapeUntil(began.Add(length * 80 / 100))
	n.seal()
	n.scrapeUntil(began.Add(length))
	n.logScrapeMemory()
	n.checkClusterRules(count)
	n.checkEachInterval(began, killed, returned, count+1+len(exporters))

	kubelets.Close() // The counts below must not change between their two selectors.
	states.Close()
	for _, e := range exporters {
		e.Kill()
	}
	n.scrapeUntil(time.Now().Add(scrapeTimeout))
	n.checkEachScrapeHas("node_load1", len(exporters))
	n.checkEachScrapeHas("kube_pod_info", count*kubeletContainers/podContainers)
	for _, metric := range cadvisorMetrics {
		n.checkEachScrapeHas("container_"+metric, count*kubeletContainers)
	}
}

func (n *node) checkClusterRules(kubelets int) {
	if got := n.number("count(node_namespace_pod_container:container_memory_rss)"); got != kubelets*kubeletContainers {
		n.t.Errorf("a rule has recorded %d containers", got)
	}
	_, metrics := n.Do(http.MethodGet, "/metrics", "")
	groups := 0
	for line := range strings.Lines(metrics) {
		if strings.HasPrefix(line, "varve_rules_evaluation_failures_total") {
			if groups++; !strings.HasSuffix(line, " 0\n") {
				n.t.Error(line)
			}
		}
	}
	if groups == 0 {
		n.t.Error("no metric counts the failures of rules")
	}
}

// checkEachInterval demands a successful scrape of each target in each interval, but for the restart.
func (n *node) checkEachInterval(began, killed, returned time.Time, targets int) {
	end := time.Now()
	results := decodeResults(n.t, n.mustPost(queryPath(`up{job=~"kube.*|node-exporter"}[1d]`)))
	if len(results) != targets {
		n.t.Errorf("%d of %d targets were scraped", len(results), targets)
	}
	gaps := 0
	for _, r := range results {
		last := began
		for _, sample := range append(r.Values, [2]any{float64(end.Unix()), "1"}) {
			at := time.Unix(int64(sample[0].(float64)), 0)
			const apartMax = scrapeInterval * 3 / 2
			missed, restarted := at.Sub(last) > apartMax, killed.Sub(last) < apartMax && at.Sub(returned) < apartMax
			if sample[1] != "1" || missed && !restarted {
				n.t.Errorf("%v is %v at %v, %v after the scrape before", r.Metric, sample[1], at.Sub(began), at.Sub(last))
			} else if missed {
				gaps++
			}
			last = at
		}
	}
	n.t.Logf("%d targets have a gap at the restart, which took %.1f s", gaps, returned.Sub(killed).Seconds())
}

// checkEachScrapeHas demands that so many series of a metric have a sample for each successful scrape.
func (n *node) checkEachScrapeHas(metric string, series int) {
	if got := n.number("count(count_over_time(" + metric + "[1d]) == on (job, instance) group_left sum_over_time(up[1d]))"); got != series {
		n.t.Errorf("%d of %d series of %s have all samples", got, series, metric)
	}
}

// One node scrapes a fleet, and another gets the same series by remote write. Both must hold them without a sweep.
func TestScrapedAndWritten(t *testing.T) {
	long(t)
	scraped, written := newNode(t), newNode(t)
	count := floodSeries(t, 1000*scraped.limitMiB) / kubeletSeries
	job := newKubelets(t, count).job
	scraped.Name, written.Name = "the scraper", "the receiver"
	scraped.Flags = append(scraped.Flags, scrapeFlag(t, "", job))
	scraped.start()
	written.start()
	processtest.NewNode(t, scrapeFlag(t, fmt.Sprintf(`remote_write: [{url: "%s/api/v1/write"}]`, written.URL()), job)).Start()
	scraped.scrapeUntil(time.Now().Add(scrapeTrialLength(t, 300)))
	for _, n := range []*node{scraped, written} {
		t.Logf("%s holds %d bytes a series", n.Name, n.logScrapeMemory()/int64(count*kubeletSeries))
		if up := n.number(`sum(min_over_time(up{job="kubelet"}[1d]))`); up != count || strings.Contains(n.Output(), "memory freed") {
			t.Errorf("%s has swept, or has lost targets: %d of %d were always up", n.Name, up, count)
		}
	}
}

// Pages that together exceed the memory stop neither the node, nor its queries, nor its other targets.
func TestScrapesInFlight(t *testing.T) {
	long(t)
	var large bytes.Buffer
	for kubelet := range 3 {
		writeCadvisor(&large, kubelet)
	}
	for name, c := range map[string]struct {
		targets int
		page    func(w io.Writer, target int)
	}{
		"slow": {100, func(w io.Writer, _ int) {
			began := time.Now()
			_, _ = w.Write(large.Bytes()) // The scraper reports a page that is cut.
			time.Sleep(15*time.Second - time.Since(began))
		}},
		"help": {150, func(w io.Writer, target int) {
			for i := range 1000 {
				fmt.Fprintf(w, "# HELP m%d %s\nm%[1]d 1\n", i, strings.Repeat(digest("help", target*1000+i), 61))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			const healthy = 5
			crowd := newFleet(t, "job_name: crowd, scrape_interval: 20s, scrape_timeout: 20s, enable_compression: false, "+
				"metric_relabel_configs: [{source_labels: [__name__], regex: container_threads|m.*, action: keep}]", c.targets, c.page)
			n := newNode(t, scrapeFlag(t, "", crowd.job, newKubelets(t, healthy).job))
			n.start()
			for end := time.Now().Add(scrapeTrialLength(t, 180)); time.Now().Before(end); {
				n.scrapeUntil(time.Now().Add(20 * time.Second))
				status, reply := n.post(queryPath("sum(up)"))
				if t.Log(reply); status != http.StatusOK {
					t.Errorf("the query got the status %d", status)
				}
				if _, targets := n.Do(http.MethodGet, "/api/v1/targets?scrapePool=kubelet", ""); strings.Contains(targets, `"down"`) {
					t.Errorf("a healthy target is down: %s", targets)
				}
			}
			n.logScrapeMemory()
			if up := n.number(`sum(min_over_time(up{job="kubelet"}[1d]))`); up != healthy {
				t.Errorf("%d of %d healthy targets were always up", up, healthy)
			}
			_, health := n.Do(http.MethodGet, "/api/v1/status/health", "")
			if n.number("count(up == 0)") > c.targets/10 && !strings.Contains(health, "down for lack of memory") {
				t.Errorf("the status does not blame the memory: %.2000s", health)
			}
		})
	}
}
