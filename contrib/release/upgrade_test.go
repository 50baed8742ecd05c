//go:build linux

package main

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestChartRefusesToChangeAClaimTemplate(t *testing.T) {
	for _, c := range []struct{ installed, upgrade, want string }{
		{"size: 20Gi", "size: 40Gi", "back to 20Gi, or follow docs/operating/KUBERNETES.md#enlarge-the-volumes"},
		{"size: 20Gi", "size: 20G", "persistence.size"},
		{"size: 20Gi", "storageClass: fast", `persistence.storageClass cannot change in the StatefulSet varve, so nothing was applied`},
		{"storageClass: fast", "size: 20Gi", `back to "fast"`},
		{"enabled: true", "enabled: false", "back to true"},
		{"enabled: false", "enabled: true", "back to false"},
		{"enabled: false", "enabled: false, size: 1Ti, storageClass: fast", ""},
		{"size: 1.5Gi", "size: 1.5Gi", ""}, // Kubernetes stores these sizes in other units
		{"size: 1.1Gi", "size: 1.1Gi", ""},
		{"size: 2000G", "size: 2000G", ""},
		{"size: 1Ti, storageClass: fast", "size: 1024Gi, storageClass: fast", ""},
	} {
		_, err := render(t, "persistence: {"+c.installed+"}").template(t, "persistence: {"+c.upgrade+"}")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("from %s to %s: got %v, want %q", c.installed, c.upgrade, err, c.want)
		}
	}
}

func TestChartEnlargesVolumesOnceItsStatefulSetsAreGone(t *testing.T) {
	const larger = "{replicas: 3, shards: 2, persistence: {size: 40Gi}}"
	o := render(t, "{replicas: 3, shards: 2}")
	pod := o.statefulSet().Template
	delete(o, "StatefulSet/varve")
	if _, err := o.template(t, larger); err == nil || !strings.Contains(err.Error(), "varve-shard2") {
		t.Errorf("a shard is left, got %v", err)
	}
	delete(o, "StatefulSet/varve-shard2")
	set := o.upgrade(t, larger).statefulSet()
	wantAll(t, set.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage().String(), "40Gi")
	if !reflect.DeepEqual(set.Template, pod) {
		t.Error("the pods would restart")
	}
}

func TestChartRefusesAnUpgradeWithAMissingSecret(t *testing.T) {
	installed := render(t, "").withUsersSecrets()
	installed["Secret/empty"] = &core.Secret{}
	for values, want := range map[string]string{
		"web: {existingSecret: absent}":                                          "metrics has no Secret absent",
		"web: {existingSecret: empty}":                                           "empty has no key web.yml",
		"alertmanager: {existingSecret: absent}":                                 "no Secret absent",
		"{replicas: 3, cluster: {existingSecret: absent}}":                       "no Secret absent",
		"region: {name: eu, existingSecret: absent}":                             "no Secret absent",
		"backup: {to: 's3://b', existingSecret: absent}":                         "no Secret absent",
		"extraVolumes: [{name: a, secret: {secretName: absent}}]":                "no Secret absent",
		"extraEnv: [{name: A, valueFrom: {secretKeyRef: {name: keys, key: a}}}]": "keys has no key a",

		"{web: {existingSecret: users}, backup: {to: 's3://b', existingSecret: keys}}":             "",
		"{replicas: 3, alertmanager: {config: {route: {receiver: a}}}}":                            "", // The chart creates these two.
		"{web: {existingSecret: absent}, checkSettings: false}":                                    "",
		"extraVolumes: [{name: a, secret: {secretName: absent, optional: true}}]":                  "",
		"extraVolumes: [{name: web, secret: {secretName: empty}}]":                                 "",
		"extraEnv: [{name: A, valueFrom: {secretKeyRef: {name: absent, key: a, optional: true}}}]": "",
	} {
		_, err := installed.template(t, values)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", values, err, want)
		}
	}
	// No pod runs yet, and the Secret may be on its way.
	_, err := objects{"Service/other": &core.Service{}}.template(t, "web: {existingSecret: absent}")
	must(t, err)
}

func TestChartTriesAnUpgradeOnACopy(t *testing.T) {
	installed := render(t, "")
	for _, o := range []objects{installed, installed.upgrade(t, "upgradeTrial: false")} {
		if o["StatefulSet/varve-trial"] != nil {
			t.Error("there is a copy")
		}
	}
	o := installed.upgrade(t, "{replicas: 3, shards: 2, service: {annotations: {a: b}}, resources: {requests: {memory: 9Gi}}}")
	set, pod := o["StatefulSet/varve-trial"].(*apps.StatefulSet), o.statefulSet().Template
	if set.Annotations["helm.sh/hook"] != "pre-upgrade" || set.Annotations["a"] != "b" || !reflect.DeepEqual(set.Spec.Template.Spec, pod.Spec) {
		t.Errorf("the copy is no hook, or differs: %v", set)
	}
	selector := set.Spec.Selector.MatchLabels
	if *set.Spec.Replicas != 0 || selects(selector, pod.Labels) || !selects(selector, set.Spec.Template.Labels) {
		t.Errorf("the copy has %d replicas, and selects %v", *set.Spec.Replicas, selector)
	}
}

func TestChartRefusesWhatKubernetesWould(t *testing.T) {
	for values, want := range map[string]string{
		"service: {type: Nodeport}":                          "type",
		"service: {port: 70000}":                             "1 to 65535",
		"{otlpGrpc: true, service: {port: 4317}}":            "http and otlp-grpc",
		"rules: {a.yml: " + strings.Repeat("x", 1<<20) + "}": "ruleConfigMaps",
		"image: {digest: abc}":                               "digest",
		"image: {repository: 'r/varve@sha256:ab'}":           "image.digest",
	} {
		if _, err := template(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: got %v, want %s", values, err, want)
		}
	}
}

func TestChartNamesAnImageByDigest(t *testing.T) {
	hash := strings.Repeat("ab", 32)
	for image, want := range map[string]string{
		"repository: 'r:5000/varve', digest: 'sha256:" + hash + "'": "r:5000/varve@sha256:" + hash,
		"tag: v1, digest: 'sha256:" + hash + "'":                    "varve:v1@sha256:" + hash,
		"repository: varve@sha256, tag: " + hash:                    "varve@sha256:" + hash,
	} {
		pod := render(t, "{backup: {to: 's3://b', restore: latest}, image: {"+image+"}}").statefulSet().Template.Spec
		if pod.Containers[0].Image != want || pod.InitContainers[0].Image != want {
			t.Errorf("%s: got %s and %s", image, pod.Containers[0].Image, pod.InitContainers[0].Image)
		}
	}
}

func TestComposeBuildsItsImageOnce(t *testing.T) {
	paths, err := filepath.Glob(repository + "/docker-compose*.yml")
	if err != nil || len(paths) == 0 {
		t.Fatal(paths, err)
	}
	for _, path := range paths {
		var file struct {
			Services map[string]struct {
				Image      string
				Build      *struct{ Args map[string]string }
				PullPolicy string `json:"pull_policy"`
			}
		}
		must(t, yaml.Unmarshal([]byte(read(t, path)), &file))
		builds := 0
		for name, service := range file.Services {
			if service.Build != nil {
				builds++
				if tags := service.Build.Args["TAGS"]; tags != "${BUILD_TAGS:-}" {
					t.Errorf("%s: TAGS is %q, but should be empty unless BUILD_TAGS is set", path, tags)
				}
			} else if service.Image == "varve" && service.PullPolicy != "never" {
				t.Errorf("%s: %s would pull the image before it is built", path, name)
			}
		}
		if builds != 1 {
			t.Errorf("%s: %d services build the image", path, builds)
		}
	}
}
