package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/util/runtime"
)

func loadPrometheus(line, file string, env ...string) (Config, error) {
	p, err := ParsePrometheus(strings.Fields(line))
	if err != nil {
		return Config{}, err
	}
	return p.Load(Sources{Env: env, ReadFile: func(string) ([]byte, error) { return []byte(file), nil }})
}

func TestPrometheusFlagsAndFile(t *testing.T) {
	const tenDays = "--storage.tsdb.retention.time=10d "
	retention := func(fields string) string { return "storage:\n  tsdb:\n    retention: {" + fields + "}\n" }
	for _, c := range []struct{ line, file, env, want, omitted string }{
		{want: "retention.time=15d http.listen=:9090 web.cors-origin=.* rules.enable-api=false storage.path=" + filepath.Join("data", "varve")},
		{line: tenDays, want: "retention.time=10d retention.size=0"},
		{line: "--storage.tsdb.retention.size 5GB", want: "retention.time=0s retention.size=5GiB"},
		{file: retention("time: 2d"), want: "retention.time=2d"},
		{line: tenDays, file: retention("size: 1GB"), want: "retention.time=0s retention.size=1GiB"},
		{line: tenDays, file: retention(""), want: "retention.time=0s"},
		{line: tenDays, file: "storage: {tsdb: {retention: }}", want: "retention.time=10d"},
		{
			line: "--storage.tsdb.path=.", file: retention("size: 1GB, percentage: 50"),
			want: "retention.size=" + FormatSize(runtime.FsSize(".")/2),
		},
		{file: retention("time: 6h"), want: "retention.time=1d", omitted: "storage.tsdb.retention.time"},
		{file: retention("time: 6h"), env: "VARVE_STORAGE_PARTITION_WIDTH=2h", want: "retention.time=6h"},
		{line: tenDays, env: "VARVE_RETENTION_TIME=1y", want: "retention.time=1y", omitted: "--storage.tsdb.retention.time"},
		{file: "retention: {time: 1y}", want: "retention.time=1y"},
		{file: retention("time: 2d"), env: "VARVE_CONFIG_STRICT=true", want: "retention.time=2d"},
		{line: "--agent --storage.agent.path=a", want: "agent=true retention.time=2h storage.path=" + filepath.Join("a", "varve")},
		{line: "--web.external-url=https://example.org/p/", want: "web.route-prefix=/p"},
		{line: "--web.external-url=https://example.org/p --web.route-prefix=/", want: "web.route-prefix="},
		{line: "--web.enable-lifecycle --no-web.enable-admin-api --log.format=logfmt", want: "web.enable-lifecycle=true log.format=text"},
		{
			file: "otlp: {promote_resource_attributes: [a, b]}\nruntime: {log_level: warn, gogc: 75}",
			want: "otlp.promote-resource-attributes=a,b log.level=warn", omitted: "runtime",
		},
		{line: "--enable-feature=promql-duration-expr,promql-extended-range-selectors,promql-per-step-stats,promql-binop-fill-modifiers"},
		{
			line: "--no-storage.tsdb.wal-compression --enable-feature=exemplar-storage,old-ui,otlp-deltatocumulative",
			want: "otlp.convert-deltas=true", omitted: "--storage.tsdb.wal-compression --enable-feature=old-ui",
		},
	} {
		name := fmt.Sprintf("%s %q %s", c.line, c.file, c.env)
		got, err := loadPrometheus(c.line, c.file, strings.Fields(c.env)...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for _, pair := range strings.Fields(c.want) {
			if setting, want, _ := strings.Cut(pair, "="); got.Values()[setting] != want {
				t.Errorf("%s: %s is %q, want %q", name, setting, got.Values()[setting], want)
			}
		}
		var omitted []string
		for _, o := range got.Omitted() {
			omitted = append(omitted, o.Name)
		}
		if !slices.Equal(omitted, strings.Fields(c.omitted)) {
			t.Errorf("%s: left out %v", name, got.Omitted())
		}
	}
}

func TestPrometheusRefusals(t *testing.T) {
	for _, c := range []struct{ line, file, env, want string }{
		{line: "--storage.tsdb.min-block-duration=2h", want: "Thanos sidecar"},
		{line: "--storage.tsdb.delay-compact-file.path=/prometheus/thanos.shipper.json", want: "Thanos sidecar"},
		{line: "--storage.tsdb.retension.time=1y", want: "did you mean storage.tsdb.retention.time?"},
		{line: "--storage.memory=1GiB", want: "set the variable VARVE_STORAGE_MEMORY"},
		{line: "--web.listen-address=:1 --web.listen-address=:2", want: "given twice"},
		{line: "--enable-feature=otlp-native-delta-ingestion,otlp-deltatocumulative", want: "exclude each other"},
		{line: "--config.file --agent", want: "needs a value"},
		{line: "--web.enable-admin-api=false", want: "accepts no value"},
		{line: "--log.level=info --storage.tsdb.retention.time=long", want: `command line:2: --storage.tsdb.retention.time: "long" is not`},
		{file: "storage:\n  tsdb:\n    retention: {time: long}", want: `prometheus.yml:3: storage.tsdb.retention.time: "long" is not`},
		{file: "storage: {tsdb: {retention: {tme: 1y}}}", want: "retention.tme: unknown field"},
		{file: "storage: {tsdb: {retention: 1y}}", want: "write it as {time: 15d}"},
		{file: "storage: {tsdb: {retention: {percentage: 120}}}", want: "from 0 to 100"},
		{file: "storage: {tsdb: {retention: {time: 1d}}}\n\nscrape_configs: [{job: a}]", want: "prometheus.yml:3"},
		{line: "--web.page-title=a", env: "VARVE_CONFIG_STRICT=true", want: "config.strict forbids"},
	} {
		if _, err := loadPrometheus(c.line, c.file, strings.Fields(c.env)...); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %q: %v, want %q", c.line, c.file, err, c.want)
		}
	}
}

// TestPrometheusTakesTheFileOfKubePrometheus only parses: it starts no discovery.
func TestPrometheusTakesTheFileOfKubePrometheus(t *testing.T) {
	text, err := os.ReadFile("testdata/operator.yml")
	if err != nil {
		t.Fatal(err)
	}
	c, err := loadPrometheus("--web.route-prefix=/", string(text))
	if err != nil || len(c.Scrape.Jobs.JobNames()) != 14 || c.OTLP.Promote == "" {
		t.Errorf("jobs %q, promoted %q: %v", c.Scrape.Jobs.JobNames(), c.OTLP.Promote, err)
	}
}

func FuzzPrometheus(f *testing.F) {
	f.Add("--storage.tsdb.retention.size 5GB --no-agent --enable-feature=a,b", "storage: {tsdb: {retention: {time: 2d, percentage: 1}}}")
	f.Fuzz(func(t *testing.T, line, file string) {
		p, err := ParsePrometheus(strings.Fields(line))
		if err != nil {
			return
		}
		read, err := readPrometheusFile("f", func(string) ([]byte, error) { return []byte(file), nil })
		if err != nil {
			return
		}
		if wanted, err := p.wanted(read); err == nil && !p.Agent && wanted[retentionSetting].text == "" {
			t.Error("there is no retention")
		}
	})
}

func TestTheLogOfAnAgentIsListedAsLeftOut(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll(filepath.Join("old", "wal", "checkpoint.1"), 0o700); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]int{"--agent --storage.agent.path=old": 1, "--agent": 0, "--storage.tsdb.path=old": 0} {
		if c, err := loadPrometheus(line, "", "VARVE_CONFIG_STRICT=true"); err != nil || len(c.Omitted()) != want {
			t.Errorf("%s: %v, %v", line, c.Omitted(), err)
		}
	}
}
