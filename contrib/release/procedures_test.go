//go:build linux

package main

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestChartShrinksOnlyAfterItsStatefulSet(t *testing.T) {
	o := render(t, "replicas: 5")
	for _, pods := range []int32{5, 4, 3, 0} {
		*o.statefulSet().Replicas = pods
		_, err := o.template(t, "replicas: 3")
		if (err != nil) != (pods > 3) || err != nil && !strings.Contains(err.Error(), "KUBERNETES.md#scale-down") {
			t.Errorf("from %d pods: %v", pods, err)
		}
	}
}

func TestChartAdvisesARestartOnlyOfASingleNode(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{"", "replicas: 3", true}, {"", withShards(2), true},
		{"", "", false}, {"replicas: 3", "replicas: 3", false}, {"replicas: 3", "replicas: 5", false},
	} {
		files, err := render(t, c.from).template(t, c.to)
		must(t, err)
		notes := files["varve/templates/NOTES.txt"]
		if strings.Contains(notes, "delete pod varve-0") != c.want || strings.Contains(notes, "lists 3 voters") != c.want {
			t.Errorf("from %q to %q: %s", c.from, c.to, notes)
		}
	}
}

func TestChartAdvisesALayoutBeforeTheFirstGrow(t *testing.T) {
	for values, want := range map[string]bool{"": false, "replicas: 3": true, withShards(2): false} {
		files, err := render(t, values).template(t, values)
		must(t, err)
		if notes := files["varve/templates/NOTES.txt"]; strings.Contains(notes, "--by=namespace,pod") != want {
			t.Errorf("%q: %s", values, notes)
		}
	}
}

func TestChartWarnsOfADiscoveryWithoutRights(t *testing.T) {
	const job = "config: {scrape_configs: [{job_name: a, kubernetes_sd_configs: [{role: pod}]}]}\n"
	for values, want := range map[string]bool{
		job:                                     true,
		job + "serviceAccount: {create: false}": true,
		"config: {alerting: {alertmanagers: [{kubernetes_sd_configs: [{role: pod}]}]}}": true,

		"":                                  false,
		job + "kubernetes: {enabled: true}": false,
		job + "rbac: {create: true}":        false,
		job + "serviceAccount: {create: false, name: mine}":                                               false,
		"config: {scrape_configs: [{kubernetes_sd_configs: [{role: pod, api_server: 'https://other'}]}]}": false,
	} {
		files, err := template(t, values)
		must(t, err)
		if notes := files["varve/templates/NOTES.txt"]; strings.Contains(notes, "rbac.create is false") != want {
			t.Errorf("%q: %s", values, notes)
		}
	}
}

func TestChartRollsAClusterNoFasterThanDNS(t *testing.T) {
	for values, want := range map[string]int32{
		"": 0, "replicas: 3": 30, "{replicas: 3, cluster: {dnsCacheSeconds: null}}": 30, "{replicas: 3, cluster: {dnsCacheSeconds: 0}}": 0,
	} {
		if got := render(t, values).statefulSet().Template.Spec.Containers[0].ReadinessProbe.InitialDelaySeconds; got != want {
			t.Errorf("%q: a pod may be ready after %d s, want %d", values, got, want)
		}
	}
}

func TestChartHasTheTestsThatItsCredentialsAllow(t *testing.T) {
	for values, want := range map[string]string{
		"":            "query ready",
		"replicas: 3": "nodes query ready",
		"{replicas: 3, web: {existingSecret: users}}":                          "ready",
		"{web: {existingSecret: users}, cluster: {hookArgs: [--auth.user=a]}}": "query ready",
	} {
		o := render(t, values).withUsersSecrets().upgrade(t, values)
		pods := ofType[core.Pod](o)
		if got := strings.ReplaceAll(strings.Join(slices.Sorted(maps.Keys(pods)), " "), "Pod/varve-test-", ""); got != want {
			t.Errorf("%q has the tests %s, want %s", values, got, want)
		}
		for _, pod := range pods {
			if pod.Annotations["helm.sh/hook"] != "test" || selects(o["Service/varve"].(*core.Service).Spec.Selector, pod.Labels) {
				t.Errorf("%s is no test, or the Service selects it", pod.Name)
			}
		}
	}
}

func TestChartTestsPassOnlyWhileTheServerRuns(t *testing.T) {
	t.Parallel()
	varve, o := artifact(t, hostName+"/varve"), render(t, "").upgrade(t, "")
	n := start(t, nil, append([]string{varve, "serve"}, o.mount(t)...)...)
	n.waitUntilReady()
	want := func(pass bool) {
		for name, pod := range ofType[core.Pod](o) {
			if out, err := exec.Command(varve, append(pod.Spec.Containers[0].Args, n.flag)...).CombinedOutput(); (err == nil) != pass {
				t.Errorf("%s: %v: %s", name, err, out)
			}
		}
	}
	want(true)
	n.stop()
	want(false)
}

func TestChartSetsUpTheArchive(t *testing.T) {
	const values = "archive: {to: s3://metrics/p, after: 40d, existingSecret: keys, s3: {endpoint: '127.0.0.1:1', insecure: true}}\n"
	o := render(t, values+"backup: {existingSecret: keys}")
	c := o.statefulSet().Template.Spec.Containers[0]
	for _, flag := range []string{"--archive.to=s3://metrics/p", "--archive.after=40d", "--archive.s3.insecure=true"} {
		if !slices.Contains(c.Args, flag) {
			t.Errorf("%s is not among %q", flag, c.Args)
		}
	}
	if len(c.EnvFrom) != 1 || c.EnvFrom[0].SecretRef.Name != "keys" {
		t.Errorf("the keys come from %v", c.EnvFrom)
	}
	check := exec.Command(artifact(t, hostName+"/varve"), append([]string{"check-config"}, o.mount(t)...)...)
	check.Env = []string{"AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test"}
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("the binary says %v: %s", err, out)
	}
	const mounted = "\nextraVolumes: [{name: old, nfs: {server: files, path: /}}]\nextraVolumeMounts: [{name: old, mountPath: /old}]"
	for flag, values := range map[string]string{
		"--archive.to=/old/a":     "archive: {to: /old/a}" + mounted,
		"--archive.after=never":   "archive: {after: never}\nextraArgs: [--archive.to=/old/a]" + mounted,
		"--archive.s3.sse=AES256": "archive: {to: s3://metrics/p, s3: {sse: AES256}}",
		"--archive.s3.region=eu":  "archive: {s3: {region: eu}}\nextraArgs: [--archive.to=s3://metrics/p]",
	} {
		if args := render(t, values).statefulSet().Template.Spec.Containers[0].Args; !slices.Contains(args, flag) {
			t.Errorf("%s is not among %q", flag, args)
		}
	}
	for _, wrong := range []string{values + "backup: {existingSecret: others}", "archive: {to: /old}", "archive: {s3: {regoin: a}}"} {
		if _, err := template(t, wrong); err == nil {
			t.Errorf("the chart accepts %q", wrong)
		}
	}
}
