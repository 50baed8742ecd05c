//go:build linux

package main

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	rbac "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

// configuration returns the pods' file of settings, and its scrape jobs by name.
func (o objects) configuration(t *testing.T) (file map[string]any, jobs map[string]map[string]any) {
	must(t, yaml.Unmarshal([]byte(o["ConfigMap/varve"].(*core.ConfigMap).Data["varve.yml"]), &file))
	jobs = map[string]map[string]any{}
	list, _ := file["scrape_configs"].([]any) // It may be absent.
	for _, job := range list {
		jobs[job.(map[string]any)["job_name"].(string)] = job.(map[string]any)
	}
	return file, jobs
}

// An upgrade with --reuse-values has the old chart's defaults in place of values.yaml.
func TestChartNeedsNoDefaultsOfNewValues(t *testing.T) {
	for _, text := range []string{"", exampleValues(t, "kubernetes"), monitorsOn} {
		want, err := template(t, text)
		must(t, err)
		chart, err := loader.Load(artifact(t, "varve-"+testVersion+".tgz"))
		must(t, err)
		delete(chart.Values, "kubernetes")
		delete(chart.Values["web"].(map[string]any), "externalUrl")
		values, err := chartutil.ReadValues([]byte(text))
		must(t, err)
		values, err = chartutil.ToRenderValues(chart, values, chartutil.ReleaseOptions{Name: "varve", Namespace: "metrics"}, nil)
		must(t, err)
		got, err := engine.RenderWithClientProvider(chart, values, objects{})
		must(t, err)
		for name := range want {
			if got[name] != want[name] {
				t.Errorf("%q: %s differs:\n%s", text, name, got[name])
			}
		}
	}
}

func TestChartAddsItsJobsToTheUsersJobs(t *testing.T) {
	o := render(t, `
config: {scrape_configs: [{job_name: kubelet}], rules: {kubernetes-alerts: false}}
kubernetes:
  enabled: true
  kubeStateMetrics: {address: "state.kube-system.svc:8080"}
  jobs: {apiserver: false, kubelet: {tls_config: {ca_file: /ca.crt}}}`)
	file, jobs := o.configuration(t)
	if len(jobs) != 5 || jobs["kubelet"] == nil || jobs["kubernetes/apiserver"] != nil {
		t.Errorf("the jobs are %v", jobs)
	}
	if got := jobs["kubernetes/kubelet"]["tls_config"]; !reflect.DeepEqual(got, map[string]any{"ca_file": "/ca.crt"}) {
		t.Errorf("the kubelets have the tls_config %v", got)
	}
	if file["rules.kubernetes-alerts"] != nil {
		t.Error("the chart overrules rules.kubernetes-alerts")
	}
	wantAll(t, o["ConfigMap/varve"].(*core.ConfigMap).Data["varve.yml"], "- state.kube-system.svc:8080")
	if len(ofType[apps.Deployment](o)) != 0 {
		t.Error("the chart starts a second kube-state-metrics")
	}
}

func TestChartKeepsItsExportersApartFromItsPods(t *testing.T) {
	o := render(t, exampleValues(t, "kubernetes"))
	if !reflect.DeepEqual(o.statefulSet(), render(t, "").statefulSet()) {
		t.Error("kubernetes.enabled changes the pods")
	}
	state := o["Deployment/varve-kube-state-metrics"].(*apps.Deployment).Spec.Template
	wantServiceReaches(t, o["Service/varve-kube-state-metrics"].(*core.Service), state)
	for _, pod := range []core.PodTemplateSpec{state, o["DaemonSet/varve-node-exporter"].(*apps.DaemonSet).Spec.Template} {
		if selects(o["Service/varve"].(*core.Service).Spec.Selector, pod.Labels) {
			t.Errorf("Varve's Service selects %v", pod.Labels)
		}
	}
}

func TestChartKeepsTheTimesOfCAdvisor(t *testing.T) {
	_, jobs := render(t, exampleValues(t, "kubernetes")).configuration(t)
	if job := jobs["kubernetes/cadvisor"]; job["honor_timestamps"] == false || job["track_timestamps_staleness"] != true {
		t.Errorf("the job is %v", job)
	}
}

func TestChartThinsTheBucketsOfTheAPIServer(t *testing.T) {
	_, jobs := render(t, exampleValues(t, "kubernetes")).configuration(t)
	rule := jobs["kubernetes/apiserver"]["metric_relabel_configs"].([]any)[0].(map[string]any)
	drops := regexp.MustCompile(fmt.Sprintf("^(?:%s)$", rule["regex"])).MatchString
	// A scrape writes whole bounds with ".0". kube-prometheus's objectives read the bounds 1, 5 and 30.
	bounds := strings.Fields("0.005 0.025 0.05 0.1 0.2 0.4 0.6 0.8 1.0 1.25 1.5 2.0 3.0 4.0 5.0 6.0 8.0 10.0 15.0 20.0 30.0 45.0 60.0 +Inf")
	for metric, want := range map[string]string{
		"apiserver_request_sli_duration_seconds_bucket": "0.005 0.025 0.05 0.1 1.0 5.0 10.0 30.0 60.0 +Inf",
		"etcd_request_duration_seconds_bucket":          "0.005 0.025 0.05 0.1 1.0 5.0 10.0 30.0 60.0 +Inf",
		"workqueue_work_duration_seconds_bucket":        strings.Join(bounds, " "),
	} {
		kept := slices.DeleteFunc(slices.Clone(bounds), func(le string) bool { return drops(metric + ";" + le) })
		if got := strings.Join(kept, " "); got != want {
			t.Errorf("%s keeps %s", metric, got)
		}
	}
}

func TestChartsKubeStateMetricsSeesEndpointsAndNeedsTheAPIServer(t *testing.T) {
	o := render(t, exampleValues(t, "kubernetes"))
	c := o["Deployment/varve-kube-state-metrics"].(*apps.Deployment).Spec.Template.Spec.Containers[0]
	wantAll(t, c.Args[0], "endpointslices", "ingresses")
	wantAll(t, fmt.Sprint(o["ClusterRole/varve-metrics-kube-state-metrics"].(*rbac.ClusterRole).Rules),
		"[discovery.k8s.io] [endpointslices]", "[networking.k8s.io] [ingresses]")
	wantAll(t, c.LivenessProbe.HTTPGet.Path, "/livez")
}

func TestChartRepeatsNoFlagOfTheNodeExporter(t *testing.T) {
	for extra, replaced := range map[string]string{
		"--collector.filesystem.mount-points-exclude=^/a": "mount-points-exclude=^/(dev",
		"--collector.netdev.device-include=eth0":          "device-exclude",
		"--path.rootfs, /other":                           "rootfs=/host",
	} {
		args := func(extra string) string {
			o := render(t, "kubernetes: {enabled: true, nodeExporter: {enabled: true, extraArgs: ["+extra+"]}}")
			return strings.Join(o["DaemonSet/varve-node-exporter"].(*apps.DaemonSet).Spec.Template.Spec.Containers[0].Args, ", ")
		}
		wantAll(t, args(""), replaced)
		got := args(extra)
		wantAll(t, got, extra, "--web.listen-address=[$(NODE_IP)]:9100", "--path.sysfs=/host/sys")
		if strings.Contains(got, replaced) {
			t.Errorf("%s: the flags are %s", extra, got)
		}
	}
}

func TestChartLinksToAnAddressThatABrowserOpens(t *testing.T) {
	for values, want := range map[string]any{
		"":                                       "http://localhost:7480",
		"web: {existingSecret: a, tls: true}":    "https://localhost:7480",
		"config: {web.external-url: 'http://a'}": "http://a",
		"config: {web: {external-url: 'http://a'}}": nil,
		"extraArgs: [--web.route-prefix=/a]":        nil,
	} {
		if file, _ := render(t, values).configuration(t); file["web.external-url"] != want {
			t.Errorf("%q: got %v, want %v", values, file["web.external-url"], want)
		}
	}
	args := render(t, "web: {externalUrl: 'https://a'}").statefulSet().Template.Spec.Containers[0].Args
	wantAll(t, strings.Join(args, " "), "--web.external-url=https://a")
}
