package config

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/varve-db/varve/ingest/scrape/discoveries"
)

// MonitorsFolder lies in the data directory, and has the last good version of each monitor and PrometheusRule.
const MonitorsFolder = "monitors"

// Monitors says which of the Prometheus Operator's objects the node reads.
type Monitors struct {
	Enabled    bool
	Selector   string
	Kubeconfig string

	trusted, yielding string // lists with commas
}

func (m *Monitors) settings() []Setting {
	return []Setting{
		{Name: "kubernetes.monitors.enabled", Default: "false", value: boolValue{&m.Enabled},
			Help: "Watch the cluster's ServiceMonitors, PodMonitors and PrometheusRules, scrape their targets and evaluate their rules. " +
				"It needs a build with the tag sd_kubernetes, such as the image."},
		{Name: "kubernetes.monitors.trusted-namespaces", Default: "kube-system", value: textValue{&m.trusted},
			Help: "Namespaces whose objects may scrape other namespaces and send the pod's token, separated by commas. All other objects are confined to their namespace."},
		{Name: "kubernetes.monitors.selector", value: textValue{&m.Selector},
			Help: "Read only the objects that match this label selector, such as app.kubernetes.io/instance!=old-stack. Empty reads all."},
		{Name: "kubernetes.monitors.yielding-jobs", value: textValue{&m.yielding},
			Help: "Scrape jobs that drop a target whose URL a monitor has, separated by commas. Name the job for annotated pods, so that no pod is scraped twice."},
		{Name: kubeconfigSetting, value: textValue{&m.Kubeconfig},
			Help: "The kubeconfig file with which the objects and their targets are found. Empty uses the pod's service account."},
	}
}

const kubeconfigSetting = "kubernetes.monitors.kubeconfig"

func (m *Monitors) validate(*Config) error {
	if !m.Enabled {
		return nil
	}
	if !discoveries.HasKubernetes {
		return errors.New("kubernetes.monitors.enabled needs Kubernetes's client, which this build lacks: use the image, or build with -tags sd_kubernetes")
	}
	if _, err := discoveries.ParseSelector(m.Selector); err != nil {
		return fmt.Errorf("kubernetes.monitors.selector is %q, which is no label selector such as app.kubernetes.io/instance!=old-stack: %w", m.Selector, err)
	}
	for _, name := range m.Trusted() {
		if strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
			return fmt.Errorf("kubernetes.monitors.trusted-namespaces has %q, which is no name of a namespace: list whole names, separated by commas", name)
		}
	}
	return nil
}

// Trusted returns the namespaces whose objects are not confined.
func (m Monitors) Trusted() []string {
	return strings.FieldsFunc(m.trusted, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// Yielding returns the jobs that leave targets to monitors.
func (m Monitors) Yielding() (jobs []string) {
	for job := range strings.SplitSeq(m.yielding, ",") {
		if name := strings.TrimSpace(job); name != "" && m.Enabled {
			jobs = append(jobs, name)
		}
	}
	return jobs
}
