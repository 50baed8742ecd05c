package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/ingest/scrape/discoveries"
)

func TestKubernetesMonitorsAreCheckedWithoutACluster(t *testing.T) {
	const prefix = "--kubernetes.monitors."
	for flag, want := range map[string]string{
		"selector=a!=b,c in (d)":     "",
		"selector=a b":               "no label selector",
		"trusted-namespaces=a, b-2":  "",
		"trusted-namespaces=a,team*": `"team*", which is no name`,
	} {
		if !discoveries.HasKubernetes {
			want = "-tags sd_kubernetes"
		}
		_, err := Load(Sources{Args: []string{prefix + "enabled", prefix + flag}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flag, err, want)
		}
	}
	m := Monitors{Enabled: true, trusted: "a, b,", yielding: "my job, kubernetes/pods,"}
	if !slices.Equal(m.Trusted(), []string{"a", "b"}) || !slices.Equal(m.Yielding(), []string{"my job", "kubernetes/pods"}) {
		t.Errorf("the lists are %q and %q", m.Trusted(), m.Yielding())
	}
}
