//go:build e2e

package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunks"

	"github.com/varve-db/varve/e2e/processtest"
)

// pod is the container of Prometheus as the Prometheus Operator sets it up.
type pod struct {
	*node
	root string
}

func newPod(t *testing.T) pod {
	p := pod{nodeOf(t, processtest.NewNode(t)), t.TempDir()}
	p.Folder = filepath.Join(p.root, "prometheus")
	p.put("web-config.yaml", "")
	return p
}

func (p pod) put(name, text string) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.root, name), []byte(text), 0o644); err != nil {
		p.t.Fatal(err)
	}
}

// run starts a program with the operator's arguments. The temporary folder is unusable, as on a read-only root.
func (p pod) run(line ...string) {
	p.t.Helper()
	cmd := processtest.Command(p.t.Context(), line[0], append(line[1:],
		"--config.file="+filepath.Join(p.root, "prometheus.env.yaml"), "--web.enable-lifecycle", "--web.route-prefix=/",
		"--web.external-url=http://prometheus-k8s.monitoring:9090", "--storage.tsdb.path="+p.Folder, "--storage.tsdb.wal-compression",
		"--web.config.file="+filepath.Join(p.root, "web-config.yaml"), "--web.listen-address="+p.HTTP)...)
	cmd.Env = append(cmd.Env, "TMPDIR="+filepath.Join(p.root, "missing"), "VARVE_STORAGE_MEMORY=512MiB")
	p.Process = processtest.StartCommand(p.t, cmd)
	p.AwaitReady()
}

func (p pod) shows(path, text string) bool { return strings.Contains(string(p.get(path).body), text) }

func (p pod) wantShown(path, text string) {
	p.t.Helper()
	if !p.shows(path, text) {
		p.t.Errorf("%s lacks %s: %.500s", path, text, p.get(path).body)
	}
}

// scrapingItself is a file of the operator, but for the discovery.
func (p pod) scrapingItself(replica string) string {
	return fmt.Sprintf(`global:
  scrape_interval: 200ms
  evaluation_interval: 200ms
  external_labels: {prometheus: monitoring/k8s, prometheus_replica: %s}
rule_files: [%s/*.rules]
scrape_configs:
- {job_name: serviceMonitor/monitoring/prometheus-k8s/0, static_configs: [{targets: ["%s"]}]}
`, replica, p.root, p.HTTP)
}

func TestOperatorRunsVarve(t *testing.T) {
	t.Parallel()
	retention := func(keep string) string { return "storage:\n  tsdb:\n    retention:\n      time: " + keep + "\n" }
	for _, c := range []struct {
		version, flag, file, reloaded, keeps string
		write                                int
	}{
		{"3.10", "--storage.tsdb.retention.time=10d", "", "", "10d", 404},
		{"3.16", "--web.enable-remote-write-receiver", retention("10d"), retention("2d"), "2d", 204},
	} {
		t.Run(c.version, func(t *testing.T) {
			p := newPod(t)
			p.put("prometheus.env.yaml", p.scrapingItself("before")+c.file)
			p.run(processtest.Binary(t), "prometheus", c.flag)
			p.get("/-/healthy").want(t, "the liveness probe", 200)
			p.wantShown("/api/v1/status/runtimeinfo", `"storageRetention":"10d"`)
			p.wantShown("/api/v1/status/omitted", `"--storage.tsdb.wal-compression"`)
			p.wantShown("/api/v1/status/takeover", `"state":"none"`)

			p.put("prometheus.env.yaml", p.scrapingItself("after")+c.reloaded)
			p.put("k8s.rules", "groups: [{name: g, rules: [{record: job:up, expr: sum(up)}]}]\n")
			p.post("/-/reload", "", nil).want(t, "the reload", 200)
			wait(t, "the new rule has run", func() bool { return p.shows("/federate?match[]=job:up", `prometheus_replica="after"} 1`) })
			p.wantShown("/api/v1/status/runtimeinfo", `"storageRetention":"`+c.keeps+`"`)

			body, err := encodeWrite(nil)
			if err != nil {
				t.Fatal(err)
			}
			p.post("/api/v1/write", "application/x-protobuf", body, "Content-Encoding", "snappy").want(t, "remote write", c.write)
			for _, path := range []string{"/api/v1/otlp/v1/metrics", "/api/v1/import/prometheus", "/write", "/kv/v1/a/b", "/config/v1/rules/n"} {
				p.post(path, "text/plain", []byte("a 1\n")).want(t, path, 404)
			}
			p.stopGracefully()
		})
	}
}

func TestOperatorRunsAnAgent(t *testing.T) {
	t.Parallel()
	store := newNode(t)
	p := newPod(t)
	file := strings.Replace(p.scrapingItself("0"), "rule_files", "# rule_files", 1)
	p.put("prometheus.env.yaml", file+"remote_write: [{url: "+store.url+"/api/v1/write, queue_config: {batch_send_deadline: 100ms}}]\n")
	p.run(processtest.Binary(t), "prometheus", "--agent", "--storage.agent.path="+p.Folder)
	wait(t, "the samples arrive", func() bool {
		return strings.Contains(string(store.get("/api/v1/query?query=up").body), `"prometheus":"monitoring/k8s"`)
	})
	p.stopGracefully()
}

// filesOfPrometheus returns the hashes and times of all files beside Varve's folder.
func (p pod) filesOfPrometheus() map[string]string {
	p.t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(p.Folder, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == p.Folder {
			return err
		}
		if path == filepath.Join(p.Folder, "varve") {
			return fs.SkipDir
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		var content []byte
		if !e.IsDir() {
			content, err = os.ReadFile(path)
		}
		all[path] = fmt.Sprintf("%x %s %s", sha256.Sum256(content), info.ModTime(), info.Mode())
		return err
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return all
}

// history returns all samples up to a time.
func (p pod) history(end time.Time) result {
	p.t.Helper()
	var data json.RawMessage
	p.data(&data, "/api/v1/query", "query", `{__name__!=""}[9d]`, "time", strconv.FormatInt(end.Unix()+1, 10))
	r, err := parseResult(data)
	if err != nil {
		p.t.Fatal(err)
	}
	return r.byLabels()
}

// TestVolumeGoesBackAndForth gives one volume to Prometheus and Varve in turns.
func TestVolumeGoesBackAndForth(t *testing.T) {
	if os.Getenv("E2E_WITHOUT_SENDERS") != "" {
		t.Skip("E2E_WITHOUT_SENDERS is set")
	}
	prometheus := mustFind(t, "prometheus")
	p := newPod(t)
	for day := range 3 {
		start := time.Now().AddDate(0, 0, -day-2).UnixMilli()
		old := storage.NewListSeries(labels.FromStrings("__name__", "old"), chunks.GenerateSamples(int(start), 500))
		if _, err := tsdb.CreateBlock([]storage.Series{old}, p.Folder, 0, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
	}
	for round, end := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		p.put("prometheus.env.yaml", strings.ReplaceAll(p.scrapingItself("0"), "k8s/0", "k8s/"+strconv.Itoa(round)))
		p.run(prometheus, "--scrape.discovery-reload-interval=100ms")
		scraped := fmt.Sprintf(`/api/v1/query?query=count_over_time(up{job=~".*/%d"}[1m])>3`, round)
		wait(t, "Prometheus has scraped", func() bool { return p.shows(strings.ReplaceAll(scraped, `"`, "%22"), `"value"`) })
		p.Stop(end, patience)
		ended := time.Now()
		before := p.filesOfPrometheus()

		p.put("prometheus.env.yaml", "{}")
		p.run(processtest.Binary(t), "prometheus")
		wait(t, "the takeover is done", func() bool { return p.shows("/api/v1/status/takeover", `"state":"done"`) })
		p.wantShown("/api/v1/status/takeover", `"lost":[]`)
		p.Kill() // What is done is on disk.
		p.run(processtest.Binary(t), "prometheus")
		p.wantShown("/api/v1/status/takeover", `"percent":100,"samples":0`)
		got := p.history(ended)
		p.stopGracefully()
		if after := p.filesOfPrometheus(); !maps.Equal(before, after) {
			t.Errorf("Prometheus's files were\n%v\nand are\n%v", before, after)
		}

		p.run(prometheus)
		want := p.history(ended)
		p.Stop(syscall.SIGTERM, patience)
		if difference := want.differs(got, 0); difference != "" || len(want.names()) < 100 {
			t.Fatalf("round %d, %d series: %s", round, len(want.names()), difference)
		}
	}
}
