//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"
)

// GetClientFor lets the chart's lookup find the objects.
func (o objects) GetClientFor(_, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	return finder{objects: o, kind: kind}, false, nil
}

type finder struct {
	dynamic.NamespaceableResourceInterface
	objects objects
	kind    string
}

func (f finder) Get(_ context.Context, name string, _ meta.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	object, ok := f.objects[f.kind+"/"+name]
	if !ok {
		return nil, errors.NewNotFound(schema.GroupResource{Resource: f.kind}, name)
	}
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	return &unstructured.Unstructured{Object: fields}, err
}

// List also tells the chart whether it has a cluster. Without objects it has none, as under helm template.
func (f finder) List(ctx context.Context, _ meta.ListOptions) (*unstructured.UnstructuredList, error) {
	if len(f.objects) == 0 {
		return nil, errors.NewNotFound(schema.GroupResource{Resource: f.kind}, "")
	}
	list := &unstructured.UnstructuredList{}
	for key := range f.objects {
		if name, found := strings.CutPrefix(key, f.kind+"/"); found {
			item, err := f.Get(ctx, name, meta.GetOptions{})
			if err != nil {
				return nil, err
			}
			list.Items = append(list.Items, *item)
		}
	}
	return list, nil
}

// ofType returns the objects of one type by their keys, without the copy that Helm deletes before an upgrade.
func ofType[T any](o objects) map[string]*T {
	found := map[string]*T{}
	for key, object := range o {
		if typed, ok := object.(*T); ok && !strings.HasSuffix(key, "-trial") {
			found[key] = typed
		}
	}
	return found
}

func withShards(n int) string {
	return fmt.Sprintf("{replicas: 3, shards: %d, extraArgs: [--web.enable-admin-api]}", n)
}

func TestChartKeepsItsPodsWhenShardsChange(t *testing.T) {
	o := render(t, "replicas: 3")
	const nodes = ".varve-nodes.metrics.svc.cluster.local"
	want := []string{
		"serve", "--storage.path=/data", "--http.listen=:7480", "--config.file=/etc/varve/config/varve.yml", "--config.auto-reload",
		"--cluster.join=varve-0" + nodes + ",varve-1" + nodes + ",varve-2" + nodes, "--cluster.secret-file=/etc/varve/cluster/secret",
	}
	if got := o.statefulSet().Template.Spec.Containers[0].Args; !slices.Equal(got, want) {
		t.Errorf("one shard has the arguments %q, want %q", got, want)
	}
	if got := o.statefulSet().Selector.MatchLabels; len(got) != 2 {
		t.Errorf("Kubernetes refuses to change the selector of an installed set to %v", got)
	}
	o = render(t, withShards(1))
	for _, n := range []int{3, 2, 3, 11, 1} {
		next := o.upgrade(t, withShards(n))
		if got := len(ofType[apps.StatefulSet](next)); got != n {
			t.Errorf("%d shards have %d sets", n, got)
		}
		for key, object := range next {
			mayChange := key == "PodDisruptionBudget/varve" || strings.HasPrefix(key, "Job/")
			if old, ok := o[key]; ok && !mayChange && !reflect.DeepEqual(old, object) {
				t.Errorf("shards: %d changes %s", n, key)
			}
		}
		o = next
	}
}

func TestChartSelectsEachShardByItself(t *testing.T) {
	o := render(t, "{replicas: 5, shards: 3}")
	sets := ofType[apps.StatefulSet](o)
	matches := func(selector *meta.LabelSelector, pod labels.Set) bool {
		s, err := meta.LabelSelectorAsSelector(selector)
		must(t, err)
		return s.Matches(pod)
	}
	for _, set := range sets {
		pod := set.Spec.Template
		budget := o["PodDisruptionBudget/"+set.Name].(*policy.PodDisruptionBudget).Spec
		for what, selector := range map[string]*meta.LabelSelector{
			"budget":   budget.Selector,
			"spread":   pod.Spec.TopologySpreadConstraints[0].LabelSelector,
			"affinity": pod.Spec.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution[0].PodAffinityTerm.LabelSelector,
		} {
			for _, other := range sets {
				if got := matches(selector, other.Spec.Template.Labels); got != (other == set) {
					t.Errorf("the %s of %s selects %s: %t", what, set.Name, other.Name, got)
				}
			}
		}
		if !matches(set.Spec.Selector, pod.Labels) || set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
			t.Errorf("%s does not start all its pods", set.Name)
		}
		if first := set.Name == "varve"; first != (*set.Spec.Replicas == 5) || first != (budget.UnhealthyPodEvictionPolicy == nil) {
			t.Errorf("%s has %d pods, and the budget %v", set.Name, *set.Spec.Replicas, budget)
		}
		wantServiceReaches(t, o["Service/varve"].(*core.Service), pod)
		wantServiceReaches(t, o["Service/"+set.Spec.ServiceName].(*core.Service), pod)
	}
	if !matches(o["PodDisruptionBudget/varve"].(*policy.PodDisruptionBudget).Spec.Selector, o.statefulSet().Selector.MatchLabels) {
		t.Error("no budget covers the pods of an older chart")
	}
}

func TestChartGivesWayToOwnSettings(t *testing.T) {
	pod := render(t, `{replicas: 3, config: {cluster: {grow: manual, zone: a, replace-after: 1h}}, topologySpreadConstraints: [
		{maxSkew: 1, topologyKey: rack, whenUnsatisfiable: DoNotSchedule},
		{maxSkew: 1, topologyKey: row, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {a: b}}}]}`).statefulSet().Template.Spec
	if variables := pod.Containers[0].Env; len(variables) != 1 {
		t.Errorf("%v override the file", variables)
	}
	spread := pod.TopologySpreadConstraints
	if len(spread) != 2 || spread[0].LabelSelector.MatchLabels["varve-shard"] != "1" || len(spread[1].LabelSelector.MatchLabels) != 1 {
		t.Errorf("got the constraints %v", spread)
	}
}

func TestChartHasAHookOnlyWhenItRemovesAShard(t *testing.T) {
	o := render(t, withShards(3))
	for n := 1; n <= 4; n++ {
		if got := o.upgrade(t, withShards(n))["Job/varve-check"] != nil; got != (n < 3) {
			t.Errorf("from 3 shards to %d there is a hook: %t", n, got)
		}
	}
	values := "{replicas: 3, shards: 2, web: {existingSecret: users, tls: true}, cluster: {hookArgs: [--auth.user=a]}}"
	job := o.withUsersSecrets().upgrade(t, values)["Job/varve-check"].(*batch.Job)
	pod := job.Spec.Template
	wantAll(t, strings.Join(pod.Spec.Containers[0].Args, " "), "cluster check --shards=2 --url=https://varve.metrics.svc:7480 --auth.user=a")
	if job.Annotations["helm.sh/hook"] != "pre-upgrade" || pod.Spec.Volumes[0].Secret.SecretName != "users" {
		t.Errorf("the job is no hook, or lacks the credentials: %v", job)
	}
	if selects(o["Service/varve"].(*core.Service).Spec.Selector, pod.Labels) {
		t.Error("the Service selects the hook")
	}
}

// skipUnlessLong guards the tests that grow a cluster. They need TMPDIR on a disk that is less than 80 % full.
func skipUnlessLong(t *testing.T) {
	if !longForms {
		t.Skip("set VARVE_LONG=1 to run shards as processes")
	}
}

// network has a port of this machine for each node's name.
type network map[string]string

// resolve replaces the hosts of a list by their ports.
func (n network) resolve(t *testing.T, hosts string) string {
	var addresses []string
	for host := range strings.SplitSeq(hosts, ",") {
		host = strings.TrimSuffix(strings.TrimSuffix(host, ":7481"), ".varve-nodes.metrics.svc.cluster.local")
		if n[host] == "" {
			n[host] = freeAddress(t)
		}
		addresses = append(addresses, n[host])
	}
	return strings.Join(addresses, ",")
}

// installation runs a release's pods as processes. Their volumes outlast them.
type installation struct {
	t       *testing.T
	volumes string
	network network
	objects objects
	pods    map[string]*node
}

// upgrade does what helm upgrade does. It returns the output of a hook that refuses.
func (in *installation) upgrade(shards int) (refusal string) {
	t := in.t
	next := in.objects.upgrade(t, withShards(shards))
	if job, ok := next["Job/varve-check"].(*batch.Job); ok {
		first := in.pods["varve-0"]
		if out, err := exec.Command(first.client, append(job.Spec.Template.Spec.Containers[0].Args, first.flag)...).CombinedOutput(); err != nil {
			return fmt.Sprintf("%v: %s", err, out)
		}
	}
	wanted := map[string]bool{}
	for key, set := range ofType[apps.StatefulSet](next) {
		if old, ok := in.objects[key]; ok && !reflect.DeepEqual(old, next[key]) {
			t.Errorf("shards: %d restarts the pods of %s", shards, key)
		}
		for i := range *set.Spec.Replicas {
			name := fmt.Sprintf("%s-%d", set.Name, i)
			wanted[name] = true
			if in.pods[name] == nil {
				in.pods[name] = in.startPod(next, set.Spec.Template.Spec, name, string('a'+i))
			}
		}
	}
	for name, pod := range in.pods {
		if !wanted[name] {
			pod.stop()
			delete(in.pods, name)
		}
	}
	in.objects = next
	return ""
}

func (in *installation) startPod(o objects, pod core.PodSpec, name, zone string) *node {
	t := in.t
	fields := map[string]string{"metadata.name": name, "metadata.labels['topology.kubernetes.io/zone']": zone}
	flags := o.mountBelow(t, filepath.Join(in.volumes, name), pod)
	var environment []string
	for _, v := range pod.Containers[0].Env {
		if v.ValueFrom != nil {
			v.Value = fields[v.ValueFrom.FieldRef.FieldPath]
		}
		environment = append(environment, v.Name+"="+v.Value)
		for i := range flags {
			flags[i] = strings.ReplaceAll(flags[i], "$("+v.Name+")", v.Value)
		}
	}
	for i := range flags {
		if flag, hosts, _ := strings.Cut(flags[i], "="); flag == "--cluster.join" || flag == "--cluster.address" {
			flags[i] = flag + "=" + in.network.resolve(t, hosts)
		}
	}
	local := []string{"--cluster.name=" + name, "--cluster.listen=" + in.network.resolve(t, name)}
	return startWith(t, nil, environment, slices.Concat([]string{artifact(t, hostName+"/varve"), "serve"}, flags, local))
}

func (n *node) get(path string) string {
	n.t.Helper()
	response, err := http.Get("http://" + strings.TrimPrefix(n.flag, "--url=") + path)
	must(n.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(n.t, err)
	return string(body)
}

// waitForShards waits until a number of shards own slots and have nothing to do. It returns the status.
func (n *node) waitForShards(want int) string {
	n.t.Helper()
	n.waitUntilReady()
	for deadline := time.Now().Add(4 * time.Minute); ; time.Sleep(time.Second) {
		text := n.get("/api/v1/status/cluster")
		var status struct {
			Data struct {
				Sharding struct {
					Shards []struct {
						Summary string
						Slots   int
					}
				}
			}
		}
		must(n.t, json.Unmarshal([]byte(text), &status))
		got := 0
		for _, s := range status.Data.Sharding.Shards {
			if s.Slots > 0 && s.Summary == "ok" {
				got++
			}
		}
		if got == want {
			return text
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("%d shards are ok, want %d: %s", got, want, text)
		}
	}
}

// writeRound writes a sample of each of 300 series. Its value is 1 in the first round, and doubles.
func (n *node) writeRound(round int) {
	n.t.Helper()
	n.waitUntilReady()
	var text strings.Builder
	for i := range 300 {
		fmt.Fprintf(&text, "kept{i=\"%d\"} %d\n", i, 1<<round)
	}
	path := filepath.Join(n.t.TempDir(), "samples.txt")
	write(n.t, path, text.String())
	command(n.t, n.client, "import", "text", path, n.flag)
}

// wantRounds checks that each series has the sample of each round once.
func (n *node) wantRounds(rounds int) {
	n.t.Helper()
	n.waitUntilReady()
	query := fmt.Sprintf("count(sum_over_time(kept[1h]) == %d)", 1<<rounds-1)
	wantAll(n.t, command(n.t, n.client, "query", query, "--format=json", n.flag), `"300"`)
}

// wantNoAlert evaluates the shipped alerts on three hours of the node's present metrics.
func (n *node) wantNoAlert() {
	n.t.Helper()
	var series []map[string]string
	for line := range strings.Lines(n.get("/metrics")) {
		if at := strings.LastIndexByte(line, ' '); strings.HasPrefix(line, "varve_") {
			series = append(series, map[string]string{"series": line[:at], "values": strings.TrimSpace(line[at:]) + "x180"})
		}
	}
	alerts, err := filepath.Abs(repository + "/docs/alerts.yml")
	must(n.t, err)
	text, err := yaml.Marshal(map[string]any{"rule_files": []string{alerts}, "tests": []any{map[string]any{
		"interval": "1m", "input_series": series, "promql_expr_test": []any{map[string]any{"expr": "ALERTS", "eval_time": "3h"}},
	}}})
	must(n.t, err)
	path := filepath.Join(n.t.TempDir(), "test.yml")
	write(n.t, path, string(text))
	command(n.t, n.client, "rules", "test", path)
}

// TestChartGrowsAndShrinks runs the command lines of 1, 3, 2 and 3 shards on the same volumes.
func TestChartGrowsAndShrinks(t *testing.T) {
	skipUnlessLong(t)
	in := &installation{t: t, volumes: t.TempDir(), network: network{}, pods: map[string]*node{}}
	rounds := 0
	step := func(shards int) {
		t.Helper()
		if refusal := in.upgrade(shards); refusal != "" {
			t.Fatalf("shards: %d is refused: %s", shards, refusal)
		}
		names := slices.Sorted(maps.Keys(in.pods))
		if shards > 1 {
			wantAll(t, in.pods["varve-0"].waitForShards(shards), `"zone":"c"`)
		}
		in.pods[names[len(names)-1]].writeRound(rounds)
		rounds++
		for _, pod := range in.pods {
			pod.wantRounds(rounds)
		}
	}
	step(1)
	step(3)
	wantAll(t, in.upgrade(2), "shard 3 is active")
	first := in.pods["varve-0"]
	command(t, first.client, "cluster", "drain", "--shard=3", "--wait", first.flag)
	spare := in.pods["varve-shard3-0"]
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		out, _ := exec.Command(spare.client, "cluster", "status", "--json", spare.flag).Output() // A spare's status has the exit code 4.
		if strings.Contains(string(out), `"spare":true`) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("a node of the drained shard is no spare: %s", out)
		}
	}
	spare.wantNoAlert()
	step(2)
	time.Sleep(70 * time.Second) // The cluster forms a drained shard again only if its nodes were away for a minute.
	step(3)
}

// TestComposeFormsTwoShards runs the six services' environments.
func TestComposeFormsTwoShards(t *testing.T) {
	skipUnlessLong(t)
	var file struct {
		Services map[string]struct {
			Hostname    string
			Environment map[string]string
		}
	}
	must(t, yaml.Unmarshal([]byte(read(t, repository+"/docker-compose.shards.yml")), &file))
	delete(file.Services, "secret")
	root := t.TempDir()
	write(t, root+"/secret/cluster", "known to the nodes of this test")
	ports := network{}
	var nodes []*node
	for _, service := range file.Services {
		var environment []string
		for name, value := range service.Environment {
			if name == "VARVE_CLUSTER_JOIN" || name == "VARVE_CLUSTER_ADDRESS" {
				value = ports.resolve(t, value)
			}
			environment = append(environment, name+"="+value)
		}
		nodes = append(nodes, startWith(t, nil, below(root, environment), []string{
			artifact(t, hostName+"/varve"), "serve", "--storage.path=" + t.TempDir(),
			"--cluster.name=" + service.Hostname, "--cluster.listen=" + ports.resolve(t, service.Hostname),
		}))
	}
	nodes[0].waitForShards(2)
	nodes[0].writeRound(0)
	for _, n := range nodes {
		n.wantRounds(1)
	}
}
