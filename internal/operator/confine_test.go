package operator

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Each row has an object that only confinement refuses, and a similar one that it accepts.
func TestGuardsRefuse(t *testing.T) {
	relabelings := func(rules string) string { return endpoint("relabelings: [" + rules + "]") }
	group := func(fields string) string { return "{groups: [{" + fields + "}]}" }
	record := func(name string) string { return group("name: a, rules: [{record: '" + name + "', expr: up}]") }
	const (
		doubles  = "{sourceLabels: [a], targetLabel: a, replacement: $1$1}"
		rule     = "{alert: A, expr: up}"
		term     = "{key: a, operator: Exists}"
		relabels = "spec.endpoints[0].relabelings"
	)
	for _, c := range []struct {
		kind             Kind
		field, bad, good string
	}{
		{ServiceMonitor, "spec.endpoints[0].bearerTokenFile", endpoint("bearerTokenFile: " + accountToken), endpoint("bearerTokenFile: ''")},
		{ServiceMonitor, "spec.endpoints[0].tlsConfig.caFile", endpoint("tlsConfig: {caFile: " + accountCA + "}"), endpoint("tlsConfig: {}")},
		{PodMonitor, "spec.namespaceSelector.any", "namespaceSelector: {any: true}", "namespaceSelector: {any: false}"},
		{PodMonitor, "spec.namespaceSelector.matchNames[1]",
			"namespaceSelector: {matchNames: [shop, bank]}", "namespaceSelector: {matchNames: [shop, shop]}"},
		{PodMonitor, "spec.namespaceSelector.matchNames[0]", "namespaceSelector: {matchNames: ['']}", "namespaceSelector: {matchNames: []}"},
		{ServiceMonitor, "spec.endpoints[0].interval", endpoint("interval: 4999ms"), endpoint("interval: 5s")},
		{ServiceMonitor, "spec.endpoints", "endpoints: [" + repeated(101, "{}") + "]", "endpoints: [" + repeated(100, "{}") + "]"},
		{PodMonitor, "spec.selector",
			"selector: {matchExpressions: [" + repeated(201, term) + "]}", "selector: {matchExpressions: [" + repeated(200, term) + "]}"},
		{PodMonitor, "spec", "jobLabel: " + strings.Repeat("a", 129<<10), "jobLabel: " + strings.Repeat("a", 127<<10)},
		{ServiceMonitor, "spec.targetLabels", "targetLabels: [" + repeated(201, "a") + "]", "targetLabels: [" + repeated(200, "a") + "]"},
		{PodMonitor, "spec.podTargetLabels", "podTargetLabels: [" + repeated(201, "a") + "]", "podTargetLabels: [" + repeated(200, "a") + "]"},
		{ServiceMonitor, relabels, relabelings(repeated(201, "{action: keep}")), relabelings(repeated(200, "{action: keep}"))},
		{ServiceMonitor, relabels, relabelings(repeated(7, "{action: labelmap}")), relabelings(repeated(6, "{action: labelmap}"))},
		{ServiceMonitor, relabels + "[0].regex", relabelings(`{action: keep, regex: '\pL{900}'}`), relabelings(`{action: keep, regex: '\d{900}'}`)},
		{ServiceMonitor, relabels + "[9]", relabelings(repeated(10, doubles)), relabelings(repeated(9, doubles))},
		{ServiceMonitor, "spec.endpoints[0].metricRelabelings[9]",
			endpoint("metricRelabelings: [" + repeated(10, "{sourceLabels: [a], targetLabel: a, regex: '((.*))', replacement: $1$2}") + "]"),
			endpoint("metricRelabelings: [" + repeated(99, "{sourceLabels: [a], targetLabel: a, regex: '(.*)/1/(.*)', replacement: $1/id/$2}") + "]")},

		{PrometheusRule, "spec.groups[0].name", group("name: 'builtin:TargetDown'"), group("name: builtin")},
		{PrometheusRule, "spec.groups[0].interval", group("name: a, interval: 1s"), group("name: a, interval: 5s")},
		{PrometheusRule, "spec.groups[0].rules[0].record", record("builtin:target_silent"), record("shop:builtin:up")},
		{PrometheusRule, "spec.groups[0].rules[0].record", record("ALERTS"), record("ALERTS:count")},
		{PrometheusRule, "spec.groups[0].rules[0].record", record("ALERTS_FOR_STATE"), record("alerts_for_state")},
		{PrometheusRule, "spec.groups", group("name: a, rules: [" + repeated(1001, rule) + "]"), group("name: a, rules: [" + repeated(1000, rule) + "]")},
	} {
		wantRefusal(t, c.kind, c.bad, confined, c.field)
		accept(t, c.kind, c.bad, trusted)
		accept(t, c.kind, c.good, confined)
	}
}

func TestGrowthIsFollowedThroughOtherLabels(t *testing.T) {
	const grows = "{sourceLabels: [a, a, a, a, a, a, a, a, a, a], targetLabel: b},"
	for _, back := range []string{
		"{sourceLabels: [b], targetLabel: a},",
		"{sourceLabels: [b], targetLabel: a, action: lowercase},",
		"{sourceLabels: [b], targetLabel: $1, regex: '(a).*', replacement: $0},",
		"{action: labelmap, regex: b, replacement: a},",
	} {
		accept(t, ServiceMonitor, endpoint("relabelings: ["+strings.Repeat(grows+back, 2)+"]"), confined)
		wantRefusal(t, ServiceMonitor, endpoint("relabelings: ["+strings.Repeat(grows+back, 3)+"]"), confined, "spec.endpoints[0].relabelings[4]")
	}
	names := repeated(3, "{action: labelmap, replacement: "+strings.Repeat("$1", 11)+"}")
	wantRefusal(t, ServiceMonitor, endpoint("relabelings: ["+names+"]"), confined, "spec.endpoints[0].relabelings[2]")
}

func TestLimitsOfANamespace(t *testing.T) {
	jobs := "endpoints: [{}, {}]"
	rules := "groups: [{name: a, rules: [{alert: A, expr: up}, {record: b, expr: up}]}, {name: empty}]"
	for _, c := range []struct {
		result *Result
		others Usage
		want   string
	}{
		{accept(t, ServiceMonitor, jobs, confined), Usage{Jobs: 98, Rules: 5000}, "<nil>"},
		{accept(t, ServiceMonitor, jobs, confined), Usage{Jobs: 99}, "`spec.endpoints` would give the namespace `shop` 101 jobs, and the limit is 100"},
		{accept(t, ServiceMonitor, jobs, trusted), Usage{Jobs: 99}, "<nil>"},
		{accept(t, PrometheusRule, rules, confined), Usage{Jobs: 500, Rules: 997}, "<nil>"},
		{accept(t, PrometheusRule, rules, confined), Usage{Rules: 998}, "`spec.groups` would give the namespace `shop` 1001 rules, and the limit is 1000"},
	} {
		if got := fmt.Sprint(c.result.Fits(c.others)); got != c.want {
			t.Errorf("beside %+v: got %s, want %s", c.others, got, c.want)
		}
	}
}

func TestConfinedJobHasLimitsAndFollowsNoRedirect(t *testing.T) {
	global := config.DefaultGlobalConfig
	global.BodySizeLimit = 2048
	for _, c := range []struct {
		fields  string
		trusted bool
		want    string
	}{
		{"", false, "1000000 2KiB false"},
		{"sampleLimit: 2000000, bodySizeLimit: 1GB", false, "1000000 2KiB false"},
		{"sampleLimit: 10, bodySizeLimit: 1KB", false, "10 1KiB false"},
		{"sampleLimit: 2000000, bodySizeLimit: 1GB", true, "2000000 1GiB true"},
	} {
		spec := "{endpoints: [{followRedirects: true}], " + c.fields + "}"
		job := accept(t, ServiceMonitor, spec, Policy{Trusted: c.trusted, Global: &global}).Jobs[0].Config
		if got := fmt.Sprint(job.SampleLimit, job.BodySizeLimit, job.HTTPClientConfig.FollowRedirects); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// podGroups has a pod in shop for each address, and one pod in bank.
func podGroups(addresses ...model.LabelValue) []*targetgroup.Group {
	groups := []*targetgroup.Group{{Labels: model.LabelSet{meta + "namespace": "bank", metaPodIP: "198.51.100.9"}}}
	for _, ip := range addresses {
		groups = append(groups, &targetgroup.Group{
			Labels:  model.LabelSet{meta + "namespace": "shop", metaPodIP: ip, metaPod: "web"},
			Targets: []model.LabelSet{{model.AddressLabel: model.LabelValue(net.JoinHostPort(string(ip), "80"))}},
		})
	}
	return groups
}

func scraped(t *testing.T, relabelings string, policy Policy) []string {
	job := accept(t, PodMonitor, "podMetricsEndpoints: [{relabelings: ["+relabelings+"]}]", policy).Jobs[0]
	groups := podGroups("198.51.100.1", "2001:db8::1")
	return describeTargets(job.Config, groups, job.Guard(groups))
}

func TestConfinedTargetKeepsTheAddressOfAPod(t *testing.T) {
	for address, allowed := range map[string]bool{
		"198.51.100.1": true, "198.51.100.1:15020": true, "[2001:db8::1]:80": true, "[2001:db8:0::1]:80": true,
		"127.0.0.1:7480": false, "localhost:7480": false, "[::1]:7480": false, ":7480": false, "198.51.100.9:80": false,
		"198.51.100.1:80@127.0.0.1": false, "127.0.0.1@198.51.100.1": false, "198.51.100.1.example.org:80": false, "198.51.100.1#": false,
	} {
		// The rules also forge the label that tells a pod's address.
		rules := fmt.Sprintf("{targetLabel: __address__, replacement: %q}, {targetLabel: %s, replacement: 127.0.0.1}", address, metaPodIP)
		if got := scraped(t, rules, confined); (len(got) > 0) != allowed {
			t.Errorf("%s gives the targets %q", address, got)
		}
		if len(scraped(t, rules, trusted)) == 0 {
			t.Errorf("a trusted monitor does not scrape %s", address)
		}
	}
}

func TestTheAddressOfAFinishedPodIsNotScraped(t *testing.T) {
	groups := podGroups("198.51.100.1", "198.51.100.2")
	groups[1].Labels[meta+"pod_phase"] = "Succeeded"
	for endpoint, want := range map[string]int{
		"{filterRunning: false}": 1,
		"{relabelings: [{targetLabel: __address__, replacement: '198.51.100.1:80'}]}": 0,
	} {
		job := accept(t, PodMonitor, "podMetricsEndpoints: ["+endpoint+"]", confined).Jobs[0]
		if got := describeTargets(job.Config, groups, job.Guard(groups)); len(got) != want {
			t.Errorf("%s has the targets %q", endpoint, got)
		}
	}
}

func TestRelabelingCannotEscape(t *testing.T) {
	interval := func(text string) string {
		return "{targetLabel: __scrape_interval__, replacement: " + text + "}, {targetLabel: __scrape_timeout__, replacement: 1s}"
	}
	const socket = "{targetLabel: __unix_socket__, replacement: /run/a.sock}"
	got := []int{
		len(scraped(t, interval("4s"), confined)), len(scraped(t, interval("5s"), confined)), len(scraped(t, interval("4s"), trusted)),
		len(scraped(t, socket, confined)), len(scraped(t, socket, trusted)),
	}
	if want := []int{0, 2, 2, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v targets, want %v", got, want)
	}
	// The series up has the target's labels, and passes no metricRelabelings.
	const foreign = "{targetLabel: namespace, replacement: bank}"
	for namespace, policy := range map[string]Policy{"shop": confined, "bank": trusted} {
		target, _, _ := strings.Cut(scraped(t, foreign, policy)[0], "\n")
		if !strings.Contains(target, `namespace="`+namespace+`"`) {
			t.Errorf("%s is not in %s", target, namespace)
		}
	}
}

func TestConfinedSeriesStayInTheirNamespace(t *testing.T) {
	const back = "metricRelabelings: [{sourceLabels: [exported_namespace], targetLabel: namespace}]"
	for _, c := range []struct{ fields, series, want string }{
		{"honorLabels: true", `a{namespace="shop"}`, `a{namespace="shop"}`},
		{"honorLabels: true", `a{namespace="bank"}`, `a{namespace="shop", exported_namespace="bank"}`},
		{"honorLabels: true", `a{namespace="shop2"}`, `a{namespace="shop", exported_namespace="shop2"}`},
		{"honorLabels: true", `a{namespace="shop", __tmp_foreign_namespace="x"}`, `a{namespace="shop"}`},
		{"honorLabels: true", `a{namespace="shop", exported_namespace="x"}`, `a{namespace="shop", exported_namespace="x"}`},
		{"honorLabels: true", `a{namespace="bank", exported_namespace="x"}`,
			`a{namespace="shop", exported_namespace="bank", exported_exported_namespace="x"}`},
		{back, `a{namespace="shop", exported_namespace="bank"}`, `a{namespace="shop", exported_namespace="bank"}`},
		{"metricRelabelings: [{action: labeldrop, regex: namespace}]", `a{namespace="shop"}`, `a{namespace="shop"}`},
		{"", `builtin:target_silent`, ""},
		{"", `ALERTS`, ""},
		{"", `ALERTS_FOR_STATE`, ""},
		{"", `varve_scraped_target`, ""},
		{"", `ALERTS_total`, `ALERTS_total{namespace="shop"}`},
		{"metricRelabelings: [{targetLabel: __name__, replacement: ALERTS}]", `a`, ""},
	} {
		want := "dropped"
		if c.want != "" {
			want = parseSeries(t, c.want).String()
		}
		job := accept(t, ServiceMonitor, endpoint(c.fields), confined).Jobs[0]
		if got := relabelSeries(job.Config, parseSeries(t, c.series)); got != want {
			t.Errorf("%s with %q: got %s, want %s", c.series, c.fields, got, want)
		}
	}
	series := parseSeries(t, `ALERTS{namespace="bank"}`)
	if got := relabelSeries(accept(t, ServiceMonitor, endpoint(""), trusted).Jobs[0].Config, series); got != series.String() {
		t.Errorf("a trusted job makes %s of %s", got, series)
	}
}

func parseSeries(t *testing.T, text string) labels.Labels {
	set, err := parser.NewParser(parser.Options{}).ParseMetric(text)
	if err != nil {
		t.Fatal(err)
	}
	return set
}
