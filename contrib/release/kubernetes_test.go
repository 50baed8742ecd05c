//go:build linux

package main

import (
	"reflect"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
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
	for _, text := range []string{"", exampleValues(t, "kubernetes")} {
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
