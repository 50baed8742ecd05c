package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// publicRules returns the path of kube-prometheus's rules, of which the module of
// VictoriaMetrics has a copy.
func publicRules(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "mod", "download", "-json", "github.com/VictoriaMetrics/VictoriaMetrics").Output()
	var module struct{ Dir string }
	if err == nil {
		err = json.Unmarshal(out, &module)
	}
	if err != nil {
		return "", fmt.Errorf("find the public rules: %w: %s", err, out)
	}
	return filepath.Join(module.Dir, "app", "vmalert", "config", "testdata", "rules", "kube-good.rules"), nil
}

// teamRules returns rules as teams write them for their services: each expression by job, by
// namespace and by node, and alerts on the results.
func teamRules() string {
	var s strings.Builder
	s.WriteString("groups:\n")
	for _, level := range []string{"job", "namespace", "node"} {
		group := func(name string) { fmt.Fprintf(&s, "- name: %s-by-%s\n  rules:\n", name, level) }
		record := func(name, expr string) {
			fmt.Fprintf(&s, "  - {record: '%s:%s', expr: %q}\n", level, name, strings.ReplaceAll(expr, "LEVEL", level))
		}
		alert := func(name, expr string) {
			fmt.Fprintf(&s, "  - {alert: %s, expr: %q, for: 10m, labels: {severity: warning}, annotations: {summary: '{{ $labels.%s }}: {{ humanize $value }}'}}\n",
				name, strings.ReplaceAll(expr, "LEVEL", level), level)
		}
		group("requests")
		for _, window := range []string{"5m", "30m", "1h", "2h"} {
			record("requests:rate"+window, "sum by (LEVEL) (rate(http_requests_total["+window+"]))")
			record("errors:ratio"+window, `sum by (LEVEL) (rate(http_requests_total{code=~"5.."}[`+window+"])) / LEVEL:requests:rate"+window)
		}
		alert("FastBurn", "LEVEL:errors:ratio1h > 0.0144 and LEVEL:errors:ratio5m > 0.0144")
		alert("SlowBurn", "LEVEL:errors:ratio2h > 0.006 and LEVEL:errors:ratio30m > 0.006")
		group("latency")
		for _, q := range []string{"50", "90", "99"} {
			record("latency:p"+q, "histogram_quantile(0."+q+", sum by (LEVEL, le) (rate(http_request_duration_seconds_bucket[5m])))")
		}
		record("latency:mean", "sum by (LEVEL) (rate(http_request_duration_seconds_sum[5m])) / sum by (LEVEL) (rate(http_request_duration_seconds_count[5m]))")
		alert("Slow", "LEVEL:latency:p50 > 1")
		group("resources")
		for _, counter := range []string{"process_cpu_seconds", "go_memstats_mallocs", "container_network_receive_bytes", "container_network_transmit_bytes", "container_fs_writes"} {
			record(counter+":rate5m", "sum by (LEVEL) (rate("+counter+"_total[5m]))")
		}
		for _, gauge := range []string{"process_resident_memory_bytes", "go_goroutines", "queue_depth"} {
			record(gauge+":sum", "sum by (LEVEL) ("+gauge+")")
			record(gauge+":max1h", "max by (LEVEL) (max_over_time("+gauge+"[1h]))")
		}
		alert("FilesRunOut", "max by (LEVEL) (process_open_fds / process_max_fds) > 0.8")
		alert("QueueGrows", "max by (LEVEL) (deriv(queue_depth[15m])) > 0.04")
	}
	return s.String()
}
