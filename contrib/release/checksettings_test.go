//go:build linux

package main

import (
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// checkName is the name of the objects of the hook that checks the settings.
const checkName = "/varve-check-config"

// runCheck runs the hook of an upgrade with only the objects that the hook brings.
func runCheck(t *testing.T, values string) (string, error) {
	o := render(t, values).withUsersSecrets().upgrade(t, values)
	pod := o["Job"+checkName].(*batch.Job).Spec.Template.Spec
	pod.Volumes = slices.DeleteFunc(pod.Volumes, func(v core.Volume) bool {
		return v.Secret != nil && v.Secret.Optional != nil || v.ConfigMap != nil && v.ConfigMap.Optional != nil
	})
	copies := objects{"ConfigMap" + checkName: o["ConfigMap"+checkName], "Secret" + checkName: o["Secret"+checkName]}
	c := pod.Containers[0]
	check := exec.Command(artifact(t, hostName+"/varve"), append(c.Args[:1:1], copies.mountBelow(t, t.TempDir(), pod)...)...)
	for _, v := range c.Env {
		check.Env = append(check.Env, v.Name+"="+v.Value)
	}
	out, err := check.CombinedOutput()
	return string(out), err
}

func TestChartChecksTheNewValuesWithTheBinary(t *testing.T) {
	t.Parallel()
	for values, mistake := range map[string]string{
		"config: {retention: {tiem: 180d}}":                                 "retention.tiem",
		"config: {query: {timeout: '120'}}":                                 "query.timeout",
		"config: {scrape_configs: [{job_name: a, static_config: []}]}":      "static_config",
		"extraArgs: [--retention.tiem=180d]":                                "--retention.tiem",
		"extraEnv: [{name: VARVE_RETENTION, value: 1d}]":                    "VARVE_RETENTION",
		"rules: {a.yml: {groups: [{name: a, rules: [{alert: A}]}]}}":        "rules-a.yml",
		"alertmanager: {config: {route: {receiver: nobody}}}":               "nobody",
		"web: {externalUrl: varve.example}":                                 "web.external-url",
		"kubernetes: {enabled: true, jobs: {pods: {scrape_intervall: 1m}}}": "scrape_intervall",

		exampleValues(t, "monitoring"): "",
		exampleValues(t, "regions"):    "",
		"rules: {a.yml: {apiVersion: monitoring.coreos.com/v1, kind: PrometheusRule, spec: {groups: [{name: a, rules: []}]}}}": "",
		otherValues: "",
		"{config: {config: {strict: true}, rule_files: [/claim/a.yml]}, ruleConfigMaps: [later]}": "",
	} {
		if out, err := runCheck(t, values); (err == nil) != (mistake == "") || !strings.Contains(out, mistake) {
			t.Errorf("%s: got %v, want %q: %s", values, err, mistake, out)
		}
	}
}

func TestChartChecksWithoutClaimsAndWithoutTheAccount(t *testing.T) {
	const values = `{backup: {to: /backups, existingClaim: mine}, extraEnv: [{name: A, valueFrom: {secretKeyRef: {name: a, key: a}}}],
extraVolumes: [{name: files, persistentVolumeClaim: {claimName: files}}], extraVolumeMounts: [{name: files, mountPath: /files}]}`
	pod := objects{"Service/other": &core.Service{}}.upgrade(t, values)["Job"+checkName].(*batch.Job).Spec.Template.Spec
	if len(pod.Volumes) != 1 || len(pod.Containers[0].VolumeMounts) != 1 || "/"+pod.Volumes[0].ConfigMap.Name != checkName {
		t.Errorf("the hook has the volumes %v", pod.Volumes)
	}
	if pod.ServiceAccountName != "" || !*pod.Containers[0].Env[0].ValueFrom.SecretKeyRef.Optional {
		t.Errorf("at an install the hook waits for an account or a Secret: %v", pod)
	}
	if jobs := ofType[batch.Job](render(t, "checkSettings: false")); len(jobs) != 0 {
		t.Errorf("checkSettings: false leaves %v", jobs)
	}
}

func TestChartRenamesTheCheckForKubectlApply(t *testing.T) {
	for key := range ofType[batch.Job](render(t, "")) {
		if render(t, "image: {tag: next}")[key] != nil {
			t.Errorf("another image changes %s, which kubectl apply cannot do", key)
		}
	}
}

// onlyCheck returns the Job that checks the settings, whatever its name.
func (o objects) onlyCheck(t *testing.T) *batch.Job {
	t.Helper()
	jobs := slices.Collect(maps.Values(ofType[batch.Job](o)))
	if len(jobs) != 1 {
		t.Fatalf("the jobs are %v", jobs)
	}
	return jobs[0]
}

func TestChartKeepsAFailedCheckWhereNobodySeesItsLog(t *testing.T) {
	for tool, c := range map[string]struct {
		cluster          objects
		asksLog, expires bool
	}{
		"Helm":    {objects{"Service/other": &core.Service{}}, true, true},
		"Flux":    {objects{"API/helm.toolkit.fluxcd.io/v2": nil}, false, false},
		"Argo CD": {objects{}, true, false},
	} {
		job := c.cluster.upgrade(t, "").onlyCheck(t)
		_, asksLog := job.Annotations["helm.sh/hook-output-log-policy"]
		if asksLog != c.asksLog || (job.Spec.TTLSecondsAfterFinished != nil) != c.expires || job.Annotations["helm.sh/hook-weight"] != "2" {
			t.Errorf("%s: the annotations are %v, and the time to live is %v", tool, job.Annotations, job.Spec.TTLSecondsAfterFinished)
		}
	}
}

func TestChartChecksWithTheUsersAccountUnderArgoCD(t *testing.T) {
	const own = "serviceAccount: {create: false, name: puller}"
	for _, c := range []struct {
		cluster      objects
		values, want string
	}{
		{objects{}, own, "puller"},
		{objects{}, "", ""},
		{objects{"ServiceAccount/puller": &core.ServiceAccount{}}, own, "puller"},
		{objects{"Service/other": &core.Service{}}, own, ""}, // A parent chart may create the account after the hook.
	} {
		if got := c.cluster.upgrade(t, c.values).onlyCheck(t).Spec.Template.Spec.ServiceAccountName; got != c.want {
			t.Errorf("%q with %v: the account is %q, want %q", c.values, c.cluster, got, c.want)
		}
	}
}

func TestChartLetsNoRuleConfigMapBlockAnUpgradeOrAStart(t *testing.T) {
	const values = "ruleConfigMaps: [team, absent]"
	o := render(t, values)
	if volumes := o.onlyCheck(t).Spec.Template.Spec.Volumes; len(volumes) != 1 {
		t.Errorf("the check has the volumes %v", volumes)
	}
	var optional []string
	for _, v := range o.statefulSet().Template.Spec.Volumes {
		if v.ConfigMap != nil && v.ConfigMap.Optional != nil && *v.ConfigMap.Optional {
			optional = append(optional, v.ConfigMap.Name)
		}
	}
	if !slices.Equal(optional, []string{"team", "absent"}) {
		t.Errorf("the pods start without %q", optional)
	}
	o["ConfigMap/team"] = &core.ConfigMap{}
	if notes := o.notes(t, values); !strings.Contains(notes, "no ConfigMap absent") || strings.Contains(notes, "ConfigMap team") {
		t.Error(notes)
	}
}
