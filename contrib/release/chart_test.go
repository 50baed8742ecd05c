//go:build linux

package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"helm.sh/helm/v3/pkg/lint"
	"helm.sh/helm/v3/pkg/lint/support"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/yaml"
)

// otherValues sets what the examples in the chart's folder ci leave alone.
const otherValues = `
replicas: 5
cluster: {existingSecret: mine}
web: {existingSecret: users, tls: true}
alertmanager: {existingSecret: routes}
redis: {enabled: true}
backup: {to: "s3://b/p", existingSecret: keys, s3: {region: r, path-style: true}}
persistence: {enabled: false}
serviceAccount: {create: false}
podDisruptionBudget: {enabled: false}
service: {annotations: {a: b}}
resources: null
rules: {text.yml: "  # indented\ngroups: []\n"}
affinity: {nodeAffinity: {}}
tolerations: [{operator: Exists}]
podLabels: {a: b}
podAnnotations: {a: b}
extraArgs: [--web.enable-admin-api]
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: more, emptyDir: {}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
`

func exampleValues(t *testing.T, name string) string {
	return read(t, chartFolder+"/ci/"+name+"-values.yaml")
}

// template does what helm template does, to the packaged chart.
func template(t *testing.T, text string) (map[string]string, error) {
	t.Helper()
	return objects{}.template(t, text)
}

// template renders the chart for a namespace that has these objects.
func (o objects) template(t *testing.T, text string) (map[string]string, error) {
	t.Helper()
	chart, err := loader.Load(artifact(t, "varve-"+testVersion+".tgz"))
	must(t, err)
	values, err := chartutil.ReadValues([]byte(text))
	must(t, err)
	cluster := chartutil.DefaultCapabilities.Copy()
	cluster.APIVersions = slices.Clone(cluster.APIVersions)
	for key := range o {
		if api, found := strings.CutPrefix(key, "API/"); found {
			cluster.APIVersions = append(cluster.APIVersions, api)
		}
	}
	release := chartutil.ReleaseOptions{Name: "varve", Namespace: "metrics", IsInstall: true}
	if values, err = chartutil.ToRenderValues(chart, values, release, cluster); err != nil {
		return nil, err
	}
	return engine.RenderWithClientProvider(chart, values, o)
}

// objects holds what a chart installs, by kind/name. The key API/NAME stands for an API that the cluster serves.
type objects map[string]any

// withUsersSecrets adds the Secrets that the tests' values name.
func (o objects) withUsersSecrets() objects {
	for _, name := range []string{"mine", "users", "routes", "keys", "regions"} {
		o["Secret/"+name] = &core.Secret{Data: map[string][]byte{"secret": {1}, "web.yml": {1}, "alertmanager.yml": {1}}}
	}
	return o
}

type serviceMonitor struct {
	meta.PartialObjectMetadata
	Spec struct {
		JobLabel  string
		Selector  meta.LabelSelector
		Endpoints []struct{ Port, Scheme, Interval string }
	}
}

// render decodes the chart's output into the types of Kubernetes. An unknown field fails the test.
func render(t *testing.T, values string) objects {
	t.Helper()
	return objects{}.upgrade(t, values)
}

// upgrade is render for a namespace that has these objects.
func (o objects) upgrade(t *testing.T, values string) objects {
	t.Helper()
	files, err := o.template(t, values)
	must(t, err)
	delete(files, "varve/templates/NOTES.txt")
	all := objects{}
	for _, text := range files {
		for document := range strings.SplitSeq(text, "\n---\n") {
			var head meta.PartialObjectMetadata
			if must(t, yaml.Unmarshal([]byte(document), &head)); head.Kind == "" {
				continue
			}
			var object any = new(serviceMonitor)
			if head.Kind == "PrometheusRule" {
				object = new(prometheusRule)
			} else if head.Kind != "ServiceMonitor" {
				object, err = scheme.Scheme.New(head.GroupVersionKind())
				must(t, err)
			}
			must(t, yaml.UnmarshalStrict([]byte(document), object))
			all[head.Kind+"/"+head.Name] = object
		}
	}
	return all
}

func (o objects) statefulSet() apps.StatefulSetSpec {
	return o["StatefulSet/varve"].(*apps.StatefulSet).Spec
}

// mount writes a pod's ConfigMap and Secrets below a new root, and returns its flags for that root.
func (o objects) mount(t *testing.T) []string {
	return o.mountBelow(t, t.TempDir(), o.statefulSet().Template.Spec)
}

func (o objects) mountBelow(t *testing.T, root string, pod core.PodSpec) []string {
	folders := map[string]string{}
	for _, m := range pod.Containers[0].VolumeMounts {
		folders[m.Name] = m.MountPath
	}
	for _, v := range pod.Volumes {
		switch {
		case v.ConfigMap != nil:
			for name, text := range o["ConfigMap/"+v.ConfigMap.Name].(*core.ConfigMap).Data {
				write(t, filepath.Join(root, folders[v.Name], name), text)
			}
		case v.Secret != nil:
			for name, text := range o["Secret/"+v.Secret.SecretName].(*core.Secret).Data {
				write(t, filepath.Join(root, folders[v.Name], name), string(text))
			}
		}
	}
	return below(root, pod.Containers[0].Args[1:])
}

func TestChartLintsAndRenders(t *testing.T) {
	const always = "ConfigMap/varve Service/varve Service/varve-nodes Service/varve-write StatefulSet/varve "
	const monitoring = `ServiceAccount/varve ClusterRole/varve-metrics ClusterRoleBinding/varve-metrics
		ServiceAccount/varve-kube-state-metrics Service/varve-kube-state-metrics Deployment/varve-kube-state-metrics
		ClusterRole/varve-metrics-kube-state-metrics ClusterRoleBinding/varve-metrics-kube-state-metrics `
	for name, c := range map[string]struct{ values, want string }{
		"default":    {"", "ServiceAccount/varve"},
		"cluster":    {exampleValues(t, "cluster"), "ServiceAccount/varve Secret/varve-cluster PodDisruptionBudget/varve ServiceMonitor/varve"},
		"monitoring": {exampleValues(t, "monitoring"), monitoring + "Secret/varve-alertmanager"},
		"kubernetes": {exampleValues(t, "kubernetes"), monitoring + "DaemonSet/varve-node-exporter"},
		"shards": {exampleValues(t, "shards"), `ServiceAccount/varve Secret/varve-cluster PodDisruptionBudget/varve
			StatefulSet/varve-shard2 StatefulSet/varve-shard3 PodDisruptionBudget/varve-shard2 PodDisruptionBudget/varve-shard3`},
		"regions": {exampleValues(t, "regions"), "ServiceAccount/varve Secret/varve-cluster PodDisruptionBudget/varve Service/varve-region"},
		"other":   {otherValues, ""},
	} {
		t.Run(name, func(t *testing.T) {
			values, err := chartutil.ReadValues([]byte(c.values))
			must(t, err)
			for _, message := range lint.All(chartFolder, values, "metrics", true).Messages {
				if message.Severity > support.InfoSev {
					t.Error(message)
				}
			}
			o := render(t, c.values)
			maps.DeleteFunc(o, func(key string, _ any) bool { return strings.Contains(key, checkName) })
			if got, want := slices.Sorted(maps.Keys(o)), slices.Sorted(strings.FieldsSeq(always+c.want)); !slices.Equal(got, want) {
				t.Fatalf("got %q, want %q", got, want)
			}
			pod := o.statefulSet().Template
			wantAll(t, pod.Spec.Containers[0].Image, "varve:"+testVersion)
			wantServiceReaches(t, o["Service/varve"].(*core.Service), pod)
			wantServiceReaches(t, o["Service/varve-nodes"].(*core.Service), pod)
			wantServiceReaches(t, o["Service/varve-write"].(*core.Service), pod)
		})
	}
}

func wantServiceReaches(t *testing.T, service *core.Service, pod core.PodTemplateSpec) {
	if !selects(service.Spec.Selector, pod.Labels) {
		t.Errorf("%s does not select the pods", service.Name)
	}
	for _, port := range service.Spec.Ports {
		if !slices.ContainsFunc(pod.Spec.Containers[0].Ports, func(p core.ContainerPort) bool { return p.Name == port.TargetPort.StrVal }) {
			t.Errorf("the pods have no port %s", port.TargetPort.StrVal)
		}
	}
}

func selects(selector, set labels.Set) bool { return selector.AsSelector().Matches(set) }

func TestChartScrapesEachPodOnce(t *testing.T) {
	o := render(t, exampleValues(t, "cluster"))
	selector := o["ServiceMonitor/varve"].(*serviceMonitor).Spec.Selector.MatchLabels
	if selects(selector, o["Service/varve"].(*core.Service).Labels) || !selects(selector, o["Service/varve-nodes"].(*core.Service).Labels) {
		t.Errorf("%v must select the headless Service alone", selector)
	}
}

func TestChartOpensTheProtocolsThatAreEnabled(t *testing.T) {
	for values, want := range map[string]string{
		"":                          "http:7480",
		exampleValues(t, "cluster"): "http:7480 etcd:2379 mongo:27017 redis:6379",
		"mongo: {enabled: true, protectedMode: false, port: 1}":       "http:7480 mongo:1",
		"redis: {enabled: true, protectedMode: false, cluster: true}": "http:7480 redis:6379 redis-cluster:6380",
		"otlpGrpc: true": "http:7480 otlp-grpc:4317",
	} {
		o := render(t, values)
		var ports []string
		for _, port := range o["Service/varve"].(*core.Service).Spec.Ports {
			ports = append(ports, fmt.Sprintf("%s:%d", port.Name, port.Port))
		}
		if got := strings.Join(ports, " "); got != want {
			t.Errorf("the Service has %s, want %s", got, want)
		}
		container := o.statefulSet().Template.Spec.Containers[0]
		for _, port := range container.Ports {
			flag := strings.Replace(fmt.Sprintf("--%s.listen=:%d", port.Name, port.ContainerPort), "-cluster.", ".cluster-", 1)
			flag = strings.Replace(flag, "-grpc.", ".grpc-", 1)
			if !strings.HasPrefix(port.Name, "cluster") && !slices.Contains(container.Args, flag) {
				t.Errorf("%q lacks %s", container.Args, flag)
			}
		}
	}
}

func TestChartRefusesBadValues(t *testing.T) {
	for values, want := range map[string]string{
		"replicas: 2": "replicas",
		"shards: 0":   "shards",
		"shards: 2":   "replicas: 3 or 5",
		"{replicas: 3, shards: 2, fullnameOverride: " + strings.Repeat("v", 46) + "}": "52 characters",
		"persistence: {sise: 1Gi}":                                "sise",
		"redis: {enabled: true}":                                  "redis.protectedMode=false",
		"mongo: {enabled: true}":                                  "mongo.protectedMode=false",
		"etcd: {enabled: true}":                                   "etcd.protectedMode=false",
		"backup: {to: /backups}":                                  "backup.existingClaim",
		"{replicas: 3, backup: {to: 's3://b', restore: latest}}":  "replicas: 1",
		"region: {name: eu}":                                      "region.existingSecret",
		"kubernetes: {nodeExporter: {enabled: true}}":             "needs kubernetes.enabled",
		"kubernetes: {jobs: {kubelets: false}}":                   "kubelets",
		"kubernetes: {monitors: {trustedNamespaces: ['a,b']}}":    "trustedNamespaces",
		"web: {tls: true}":                                        "web.existingSecret",
		"{rbac: {create: true}, serviceAccount: {create: false}}": "serviceAccount.name",
	} {
		if _, err := template(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", values, err, want)
		}
	}
}

func TestChartConfigurationPassesCheckConfig(t *testing.T) {
	o := render(t, exampleValues(t, "monitoring"))
	wantAll(t, o["ConfigMap/varve"].(*core.ConfigMap).Data["rules-targets.yml"], "{{ $labels.instance }}")
	report := command(t, artifact(t, hostName+"/varve"), append([]string{"check-config"}, o.mount(t)...)...)
	wantAll(t, report, "scrape jobs: 6", "builtin:kubernetes-alerts: ok", "rules-targets.yml: ok (groups: 1, rules: 1)", "alertmanager.yml", "builtin:own-alerts: ok")
}

func TestChartServesSendersEarlyAndDeclaresUDP(t *testing.T) {
	files, err := template(t, "")
	must(t, err)
	wantAll(t, files["varve/templates/NOTES.txt"], "http://varve-write.metrics.svc:7480/api/v1/write")
	o := render(t, exampleValues(t, "cluster"))
	if !o["Service/varve-write"].(*core.Service).Spec.PublishNotReadyAddresses {
		t.Error("senders wait for readiness")
	}
	ports := o.statefulSet().Template.Spec.Containers[0].Ports
	if !slices.ContainsFunc(ports, func(p core.ContainerPort) bool { return p.ContainerPort == 7481 && p.Protocol == core.ProtocolUDP }) {
		t.Errorf("no UDP in %v", ports)
	}
}

// TestChartBacksUpAndRestores runs the command lines of a pod, and of its successor on an empty volume.
func TestChartBacksUpAndRestores(t *testing.T) {
	t.Parallel()
	varve, repository := artifact(t, hostName+"/varve"), t.TempDir()
	o := render(t, "backup: {to: /backups, schedule: none, keep: 2, existingClaim: mine, existingSecret: keys, restore: latest}")
	pod := o.statefulSet().Template.Spec
	backups := func(m core.VolumeMount) bool { return m.Name == "backups" && m.MountPath == "/backups" && !m.ReadOnly }
	for _, c := range []core.Container{pod.InitContainers[0], pod.Containers[0]} {
		if c.EnvFrom[0].SecretRef.Name != "keys" || !slices.ContainsFunc(c.VolumeMounts, backups) {
			t.Errorf("%s lacks the keys or the volume", c.Name)
		}
	}
	serve := func(data string) *node {
		return start(t, nil, slices.Concat([]string{varve, "serve"}, o.mount(t), []string{"--backup.to=" + repository, "--storage.path=" + data})...)
	}
	n := serve(t.TempDir())
	n.writeSample()
	n.wantSample()
	wantAll(t, command(t, varve, "backup", n.flag), "copied")
	n.stop()
	data := t.TempDir()
	for range 2 { // the init container runs at each start of the pod
		command(t, varve, append(slices.Clone(pod.InitContainers[0].Args), "--from="+repository, "--storage.path="+data)...)
	}
	serve(data).wantSample()
}

// TestChartFormsACluster runs the three pods' command lines, with ports of this machine in
// place of their DNS names.
func TestChartFormsACluster(t *testing.T) {
	o := render(t, exampleValues(t, "cluster"))
	set := o.statefulSet()
	if set.PodManagementPolicy != apps.ParallelPodManagement || !o["Service/"+set.ServiceName].(*core.Service).Spec.PublishNotReadyAddresses {
		t.Error("the pods would wait for each other")
	}
	var names, addresses []string
	for i := range *set.Replicas {
		names = append(names, fmt.Sprintf("varve-%d.%s.metrics.svc.cluster.local", i, set.ServiceName))
		addresses = append(addresses, freeAddress(t))
	}
	var nodes []*node
	for i, address := range addresses {
		flags := o.mount(t)
		join := slices.Index(flags, "--cluster.join="+strings.Join(names, ","))
		if join < 0 {
			t.Fatalf("%q does not join %q", flags, names)
		}
		flags[join] = "--cluster.join=" + strings.Join(addresses, ",")
		local := []string{fmt.Sprintf("--cluster.name=varve-%d", i), "--cluster.listen=" + address}
		for _, protocol := range []string{"redis", "mongo", "etcd"} {
			local = append(local, "--"+protocol+".listen="+freeAddress(t))
		}
		nodes = append(nodes, start(t, nil, slices.Concat([]string{artifact(t, hostName+"/varve"), "serve"}, flags, local)...))
	}
	nodes[0].writeSample()
	for _, n := range nodes {
		n.wantSample()
	}
}
