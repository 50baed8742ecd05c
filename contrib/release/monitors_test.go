//go:build linux

package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	rbac "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/labels"
)

const monitorsOn = "kubernetes: {enabled: true, monitors: {enabled: true}}\n"

// monitorFlags returns the pods' flags for monitors, without their common prefix.
func (o objects) monitorFlags() map[string]string {
	flags := map[string]string{}
	for _, arg := range o.statefulSet().Template.Spec.Containers[0].Args {
		if flag, found := strings.CutPrefix(arg, "--kubernetes.monitors."); found {
			name, value, _ := strings.Cut(flag, "=")
			flags[name] = value
		}
	}
	return flags
}

func (o objects) notes(t *testing.T, values string) string {
	t.Helper()
	files, err := o.template(t, values)
	must(t, err)
	return files["varve/templates/NOTES.txt"]
}

func TestChartTrustsItsOwnNamespace(t *testing.T) {
	for monitors, want := range map[string]string{
		"":                                     "",
		"enabled: true":                        "metrics,kube-system",
		"enabled: true, trustedNamespaces: []": "metrics",
		"enabled: true, trustedNamespaces: [metallb, metrics]": "metrics,metallb",
	} {
		flags := render(t, "kubernetes: {enabled: true, monitors: {"+monitors+"}}").monitorFlags()
		if _, enabled := flags["enabled"]; enabled != (want != "") || flags["trusted-namespaces"] != want {
			t.Errorf("%q: the flags are %v", monitors, flags)
		}
	}
}

func TestChartsFlagsForMonitorsPassCheckConfig(t *testing.T) {
	t.Parallel()
	out, err := runCheck(t, monitorsOn+"serviceMonitor: {enabled: true}")
	// A binary without the discovery knows the flags too, and names the tag that it lacks.
	hasDiscovery := regexp.MustCompile(`sd_(all|kubernetes)`).MatchString(os.Getenv("RELEASE_TAGS"))
	if (err == nil) != hasDiscovery || err != nil && !strings.Contains(out, "sd_kubernetes") {
		t.Errorf("got %v: %s", err, out)
	}
}

func TestChartsJobForAnnotatedPodsYieldsToMonitors(t *testing.T) {
	o := render(t, monitorsOn)
	_, jobs := o.configuration(t)
	if name := o.monitorFlags()["yielding-jobs"]; jobs[name] == nil || !strings.HasSuffix(name, "/pods") {
		t.Errorf("the job %q yields", name)
	}
}

func TestChartOnlyReadsMonitorsAndInstallsNoCRDs(t *testing.T) {
	// render fails for a CRD, whose type it does not know.
	for values, want := range map[string][]string{
		"kubernetes: {enabled: true}":             nil,
		monitorsOn:                                {"podmonitors", "prometheusrules", "servicemonitors"},
		"kubernetes: {monitors: {enabled: true}}": {"podmonitors", "prometheusrules", "servicemonitors"},
	} {
		var got []string
		for _, rule := range render(t, values)["ClusterRole/varve-metrics"].(*rbac.ClusterRole).Rules {
			writes := slices.ContainsFunc(rule.Verbs, func(verb string) bool { return verb != "get" && verb != "list" && verb != "watch" })
			if writes || regexp.MustCompile(`secrets|configmaps|\*`).MatchString(strings.Join(rule.Resources, " ")) {
				t.Errorf("%q allows %v", values, rule)
			}
			if slices.Contains(rule.APIGroups, "monitoring.coreos.com") && slices.Equal(rule.Verbs, []string{"list", "watch"}) {
				got = append(got, rule.Resources...)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q may watch %q, want %q", values, got, want)
		}
	}
}

func TestChartSelectsNeitherTheOldStackNorItsOwnMonitors(t *testing.T) {
	if flags := render(t, monitorsOn).monitorFlags(); flags["selector"] != "" {
		t.Errorf("by default the flags are %v", flags)
	}
	o := render(t, `
kubernetes: {monitors: {enabled: true, selector: "app.kubernetes.io/instance notin (old, older)"}}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}`)
	selector, err := labels.Parse(o.monitorFlags()["selector"])
	must(t, err)
	for name, c := range map[string]struct {
		labels labels.Set
		want   bool
	}{
		"its ServiceMonitor":    {o["ServiceMonitor/varve"].(*serviceMonitor).Labels, false},
		"its PrometheusRule":    {o["PrometheusRule/varve"].(*prometheusRule).Labels, false},
		"the old stack's":       {labels.Set{"app.kubernetes.io/instance": "old"}, false},
		"a team's":              {labels.Set{"release": "old"}, true},
		"another release's":     {labels.Set{"app.kubernetes.io/name": "varve", "varve-release": "other"}, true},
		"one of a parent chart": {labels.Set{"app.kubernetes.io/instance": "varve"}, true},
	} {
		if selector.Matches(c.labels) != c.want {
			t.Errorf("%s selects %s: %t", selector, name, !c.want)
		}
	}
}

func TestChartCountsTheMonitorsThatItIgnores(t *testing.T) {
	cluster := objects{
		"API/monitoring.coreos.com/v1/ServiceMonitor": nil,
		"API/monitoring.coreos.com/v1/PodMonitor":     nil,
		"API/monitoring.coreos.com/v1/PrometheusRule": nil,

		"ServiceMonitor/varve": render(t, "serviceMonitor: {enabled: true}")["ServiceMonitor/varve"],
		"ServiceMonitor/a":     &serviceMonitor{},
		"ServiceMonitor/b":     &serviceMonitor{},
		"PrometheusRule/a":     &prometheusRule{},
	}
	const off = "kubernetes: {enabled: true}"
	wantAll(t, cluster.notes(t, off), "ignores this cluster's 2 ServiceMonitors, 1 PrometheusRule.", "kubernetes.monitors.enabled")
	wantAll(t, objects{}.notes(t, monitorsOn), "no CRD for ServiceMonitor, PodMonitor, PrometheusRule", "prometheus-operator-crds")
	for _, notes := range []string{cluster.notes(t, monitorsOn), cluster.notes(t, ""), objects{}.notes(t, off)} {
		if strings.Contains(notes, "ignores") || strings.Contains(notes, "CRD") {
			t.Error(notes)
		}
	}
}
