package bench

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func labelValue(ls []Label, name string) string {
	if i := slices.IndexFunc(ls, func(l Label) bool { return l.Name == name }); i >= 0 {
		return ls[i].Value
	}
	return ""
}

func TestKubernetesNodesHaveRealLabels(t *testing.T) {
	byJob := map[string][][]Label{}
	byNode := map[string]int{}
	pods := map[string]bool{}
	for _, ls := range NewScraper(Fleet{Hosts: KubernetesNodes, Series: 10_000}).Series {
		job := strings.TrimRight(labelValue(ls, "job"), "-0123456789")
		byJob[job] = append(byJob[job], ls)
		byNode[labelValue(ls, "node")]++
		pods[labelValue(ls, "pod")] = true
		if id := labelValue(ls, "id"); job == "kubelet" && len(id) != 191 {
			t.Fatalf("the id %s has %d bytes", id, len(id))
		}
	}
	for node, series := range byNode {
		if series != 5000 || len(pods) != 80 {
			t.Errorf("%s has %d series, and two nodes have %d pods", node, series, len(pods))
		}
	}
	for job, want := range map[string]struct{ series, labelsMin, labelsMax, bytes int }{
		"kubelet":            {4000, 16, 16, 680},
		"kube-state-metrics": {2000, 15, 15, 420},
		"checkout-api":       {4000, 17, 20, 470},
	} {
		var counts []int
		bytes := 0
		for _, ls := range byJob[job] {
			counts = append(counts, len(ls))
			for _, l := range ls {
				bytes += len(l.Name) + len(l.Value)
			}
		}
		if len(counts) != want.series || slices.Min(counts) != want.labelsMin || slices.Max(counts) != want.labelsMax {
			t.Errorf("%s: %d series of %d to %d labels, want %+v", job, len(counts), slices.Min(counts), slices.Max(counts), want)
		}
		if mean := float64(bytes) / float64(len(counts)); math.Abs(mean/float64(want.bytes)-1) > 0.02 {
			t.Errorf("%s: %.0f bytes a series, want %d", job, mean, want.bytes)
		}
	}
}

func TestKubernetesPodsComeAndGo(t *testing.T) {
	o := testFleet(1000)
	o.Hosts = KubernetesNodes
	o.Connections = 1
	o.ChurnPerMinute = 4 * 125 // one pod in each pass
	seen := map[string]bool{}
	for pass, got := range passes(t, o, 4) {
		for _, s := range got {
			seen[s.series] = true
		}
		if len(got) != 1000 || len(seen) != 1000+125*pass {
			t.Errorf("pass %d has %d samples, with %d series so far", pass, len(got), len(seen))
		}
	}
}
