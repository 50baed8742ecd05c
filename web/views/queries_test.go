package views

import (
	"compress/gzip"
	"io"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

const servicesView = "../ui/src/overview/views/services.ts"

// queriesOf returns all that Queries tries if no query is valid.
func queriesOf(t *testing.T, s *Store, tenant series.TenantID) (all []string, err error) {
	t.Helper()
	err = s.Queries(t.Context(), tenant, func(query string) bool {
		all = append(all, query)
		return false
	})
	return all, err
}

// serviceMetrics returns the metrics of probes, units and exporters that a file names outside its comments.
func serviceMetrics(t *testing.T, path string) []string {
	t.Helper()
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	source = regexp.MustCompile(`(#|//) .*`).ReplaceAll(source, nil)
	all := regexp.MustCompile(`\b(probe_\w+|node_systemd_\w+|\w+_up)\b`).FindAllString(string(source), -1)
	slices.Sort(all)
	return slices.Compact(all)
}

func TestTheViewOfServicesReadsWhatTheirAlertsRead(t *testing.T) {
	shown := serviceMetrics(t, servicesView)
	for _, file := range []string{"services.yml", "targets.yml"} {
		for _, metric := range serviceMetrics(t, "../../rules/definition/"+file) {
			if !slices.Contains(shown, metric) {
				t.Errorf("the view lacks %s of %s", metric, file)
			}
		}
	}
}

func TestDeploymentsAreKeptAndCountAsReads(t *testing.T) {
	view, err := Parse([]byte(`{"deployments": "build_info", "panels": [{"queries": ["up"]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	s, _ := newStore(t)
	e := at("shop", 0)
	put(t, s, e, view, nil)
	if queries, err := queriesOf(t, s, e.Tenant); !slices.Contains(queries, "build_info") {
		t.Errorf("build_info is not among %q (%v)", queries, err)
	}
}

// namesIn returns the first group of each match in some files of the built-in views.
func namesIn(t *testing.T, pattern string, files ...string) (names []string) {
	t.Helper()
	for _, file := range files {
		source, err := os.ReadFile("../ui/src/overview/views/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(pattern).FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names
}

// metricsOfKubernetes returns the metrics in the queries of that dashboard.
func metricsOfKubernetes(t *testing.T) (names []string) {
	t.Helper()
	file, err := os.Open("../ui/test/kubernetes.json.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	queries, err := io.ReadAll(plain)
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`\b([a-z_]+)\{|\(init_\)\?(\w+)`).FindAllStringSubmatch(string(queries), -1) {
		if match[1] != "" {
			names = append(names, match[1])
		} else {
			names = append(names, "kube_pod_"+match[2], "kube_pod_init_"+match[2])
		}
	}
	return names
}

func TestTheBuiltInViewReadsItsMetrics(t *testing.T) {
	source, err := os.ReadFile("../ui/src/overview/views/node.ts")
	if err != nil {
		t.Fatal(err)
	}
	forms := map[string][2]string{
		"disk": {"disk_", "_total"}, "net": {"network_", "_total"}, "files": {"filesystem_", "_bytes"}, "memory": {"memory_", "_bytes"}, "load": {"load"},
	}
	want := append(serviceMetrics(t, servicesView), "node_cpu_seconds_total", "node_boot_time_seconds")
	for _, call := range regexp.MustCompile(`\b(disk|net|files|memory|load)\('?(\w+)'?\)`).FindAllStringSubmatch(string(source), -1) {
		want = append(want, "node_"+forms[call[1]][0]+call[2]+forms[call[1]][1])
	}
	want = append(want, namesIn(t, `\b(system_\w+)'`, "node.ts", "collector.ts")...)
	for _, histogram := range namesIn(t, `'(\w*duration)'`, "requests.ts") {
		for _, suffix := range []string{"", "_count", "_sum", "_bucket"} {
			want = append(want, histogram+"_seconds"+suffix, histogram+"_milliseconds"+suffix)
		}
	}
	want = append(want, metricsOfKubernetes(t)...)
	got, err := queriesOf(t, New(memkv.New(memkv.Options{}), nil), 0)
	slices.Sort(got)
	slices.Sort(want)
	if want = slices.Compact(want); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v (%v), want %v", got, err, want)
	}
}
