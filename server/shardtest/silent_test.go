package shardtest

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/internal/seeds"
)

// nodeJob scrapes the world as some hosts.
func nodeJob(hosts ...string) string {
	var targets string
	for _, host := range hosts {
		targets += fmt.Sprintf("{targets: ['%s'], labels: {instance: %s}}, ", worldAddress, host)
	}
	return fmt.Sprintf("- {job_name: node, static_configs: [%s]}\n", targets)
}

// The cluster scrapes and federates hosts under an allow-list. The single node is a branch office that forwards to it.
//
//test:unraced
func TestOnlyADeadBranchPagesAndIsRetired(t *testing.T) {
	const common = "rules: {host-alerts: true}\nscrape_configs:\n"
	centre := "global: {scrape_interval: 15s}\n" +
		"write_relabel_configs: [{action: keep, source_labels: [__name__], regex: 'up|node_.*|scrape_.*'}]\n" + common +
		"- {job_name: federate, honor_labels: true, metrics_path: /federate, static_configs: [{targets: ['" + worldAddress + "']}]}\n"
	branch := filepath.Join(t.TempDir(), "branch.yml")
	plan := layout{shards: []int{1, 1}, file: centre + nodeJob("kept", "removed")}
	plan.flagsOf = map[int][]string{reference: {"--config.file=" + branch}}
	all := []int{1, 2}
	if seeds.Long() {
		plan.shards = []int{3, 1}
		all = []int{1, 2, 3, 4}
	}
	withFleet(t, plan, func(f *fleet) {
		var scaledIn atomic.Bool
		source := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			fmt.Fprintln(w, "node_load1 1")
			if r.URL.Path == "/federate" && !scaledIn.Load() {
				fmt.Fprintln(w, `up{job="node",instance="federated",site="eu"} 1`, time.Now().UnixMilli())
			}
		})}
		listener, err := f.network.Host("world", "127.0.0.240").Listen(t.Context(), worldAddress)
		f.must(err)
		go func() { _ = source.Serve(listener) }() // It ends when it is closed.
		defer source.Close()
		f.share(false)
		f.must(os.WriteFile(branch, fmt.Appendf(nil, "global: {scrape_interval: 15s, external_labels: {agent: branch}}\n"+
			"remote_write: [{url: 'http://%s:7480/api/v1/write'}]\n%s", f.nodes[2].address, common+nodeJob("web1", "web2")), 0o600))
		f.start(reference)
		wantPaged := func(selector string, hosts int) {
			f.t.Helper()
			f.wantValue(1, `count(ALERTS{alertname="HostDown", alertstate="firing"`+selector+`}) or vector(0)`, hosts)
		}
		time.Sleep(2 * time.Minute)
		scaledIn.Store(true)
		f.layout.file = centre + nodeJob("kept")
		f.restart(all...)
		time.Sleep(time.Minute)

		f.kill(reference)
		time.Sleep(6 * time.Minute)
		f.wantValue(1, `count(ALERTS{alertname="HostDisappeared"}) or vector(0)`, 0)
		wantPaged(``, 2)
		wantPaged(`, agent="branch"`, 2)

		const retire = "/api/v1/hosts/retire?host="
		f.contains("another tenant", f.ask(2, http.MethodPost, retire+"web1", "", "X-Scope-OrgID", "b"), "404", "default tenant")
		f.contains("a scraped host", f.ask(2, http.MethodPost, retire+"kept", ""), "404", "remove it from its job")
		f.contains("no host", f.ask(2, http.MethodPost, retire, ""), "400")
		f.contains("the response", f.demand(2, http.MethodPost, retire+"web1", ""), `"instance":"web1","job":"node"},"silent":true}]`)
		f.restart(all...)
		time.Sleep(3 * time.Minute)
		wantPaged(``, 1)
		wantPaged(`, instance="web2"`, 1)

		released := url.QueryEscape(`{__name__=~"builtin:.*", agent="branch"}`)
		f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]="+released, "")
		time.Sleep(2 * time.Minute)
		wantPaged(``, 0)
	})
}

// The recorded Collectors send for five minutes, and then die.
//
//test:unraced
func TestTheHostAlertsReadTheRealCollector(t *testing.T) {
	withFleet(t, layout{flags: []string{"--rules.host-alerts", "--otlp.separate-resources"}}, func(f *fleet) {
		for _, r := range recorded.Load(f.t, time.Now().Add(6*time.Minute), recorded.Hosts) {
			time.Sleep(time.Until(r.At))
			f.demand(1, http.MethodPost, recorded.Path, string(r.Body), "Content-Type", "application/x-protobuf")
		}
		for _, name := range strings.Fields(`restarts_in_hour cpu_busy_ratio memory_available_ratio filesystem_avail_ratio inodes_free_ratio
			filesystem_readonly network_errors_per_second network_packets_per_second`) {
			f.wantValue(1, `count(count by (instance) (builtin:collector_`+name+`{instance=~"web-.|db-1"} >= 0))`, 3)
		}
		f.wantValue(1, `count(ALERTS{alertstate="firing"}) or vector(0)`, 0)
		time.Sleep(6 * time.Minute)
		f.wantValue(1, `count(ALERTS{alertname="HostDown", alertstate="firing", instance=~"web-.|db-1"})`, 3)
	})
}

// A branch office forwards the hosts of senders that share a name. Both servers judge their silence on their own.
//
//test:unraced
func TestADisappearedHostWarnsAtBothEndsOfForwarding(t *testing.T) {
	const alerts = "rules: {host-alerts: true}\n"
	branch := filepath.Join(t.TempDir(), "branch.yml")
	plan := layout{shards: []int{1}, file: alerts, flagsOf: map[int][]string{reference: {"--config.file=" + branch}}}
	withFleet(t, plan, func(f *fleet) {
		f.must(os.WriteFile(branch, fmt.Appendf(nil, "remote_write: [{url: 'http://%s:7480/api/v1/write'}]\n%s", f.nodes[1].address, alerts), 0o600))
		f.start(reference)
		time.Sleep(5 * time.Second) // It opens its store.
		send := func(minutes int, hosts ...string) {
			for range 4 * minutes {
				var lines string
				for _, host := range hosts {
					lines += fmt.Sprintf("up{job=\"node\",instance=\"%s:9100\",agent=\"alloy\"} 1\n", host)
				}
				f.demand(reference, http.MethodPost, "/api/v1/import/prometheus", lines)
				time.Sleep(15 * time.Second)
			}
		}
		const health = "/api/v1/status/health"
		send(3, "a1", "a2")
		send(9, "a2")
		for _, node := range []int{reference, 1} {
			f.contains("the status", f.demand(node, http.MethodGet, health, ""), "hosts-disappeared", "a1:9100 of the agent alloy")
		}
		f.demand(reference, http.MethodPost, "/api/v1/hosts/retire?host=a1", "")
		send(2, "a2")
		for _, node := range []int{reference, 1} {
			if status := f.demand(node, http.MethodGet, health, ""); strings.Contains(status.body, "a1:9100") {
				f.t.Errorf("node %d still names the retired host: %s", node, status.body)
			}
		}
	})
}
