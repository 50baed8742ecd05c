package server

import (
	"fmt"
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"
)

// SDKs send metrics of the Collector's names, and of earlier conventions, with other labels.
func TestDashboardsLeaveOutSeriesOfOtherForms(t *testing.T) {
	v := startWithViews(t, true)
	var lines strings.Builder
	for series, perSecond := range map[string]int{
		`system_cpu_load_average_1m{host_name="a"}`:                                                                0,
		`system_cpu_time_seconds_total{host_name="a",system_cpu_state="idle"}`:                                     1,
		`system_network_io_bytes_total{host_name="a",device="eth0",direction="receive"}`:                           1,
		`system_network_io_bytes_total{host_name="a",device="br0",direction="receive"}`:                            1,
		`system_network_io_bytes_total{host_name="a",job="sdk",direction="receive"}`:                               1000,
		`http_client_duration_milliseconds_count{job="a",net_peer_name="no-response",http_method="GET"}`:           1,
		`http_client_duration_milliseconds_count{job="a",net_peer_name="healthy",http_response_status_code="200"}`: 1,
	} {
		for second := 0; second <= 600; second += 60 {
			fmt.Fprintln(&lines, series, second*perSecond, noon.Add(time.Duration(second-600)*time.Second).UnixMilli())
		}
	}
	v.node.do("POST", "/api/v1/import/prometheus", lines.String()).want(t, "the import", 204, "")
	if got := v.column("hosts: Hosts at the end of the range, worst first: Received", "", "instance"); !maps.Equal(got, map[string]float64{"a": 1}) {
		t.Errorf("the host receives %v", got)
	}
	cpu := v.ask("query", "host: CPU, share of all cores: {{state}}", "a", url.Values{"time": beforeNoon(0)})
	if got := v.points("host_name", cpu); len(got) > 0 {
		t.Errorf("the idle host's CPU is busy: %v", got)
	}
	if got := v.column("application: Outgoing HTTP calls: Error rate", "a", "server"); !maps.Equal(got, map[string]float64{"no-response": 1, "healthy": 0}) {
		t.Errorf("the error rates are %v", got)
	}
}
