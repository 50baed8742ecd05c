//go:build e2e

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

// definition is a CRD without a schema. It takes the kind, and its plural in lower case.
const definition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]s}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

// defineMonitors gives the cluster the Operator's three kinds until the test ends, unless it has them.
func (n *namespace) defineMonitors() {
	n.t.Helper()
	for _, kind := range []string{"ServiceMonitor", "PodMonitor", "PrometheusRule"} {
		plural := strings.ToLower(kind) + "s"
		if n.run("kubectl get crd --ignore-not-found "+plural+".monitoring.coreos.com") != "" {
			continue
		}
		n.write(plural+".yaml", fmt.Sprintf(definition, kind, plural))
		n.run(fmt.Sprintf("kubectl create -f %s.yaml; kubectl wait --for=condition=Established -f %[1]s.yaml", plural))
		n.t.Cleanup(func() { n.run("kubectl delete -f " + plural + ".yaml") })
	}
}

// No object here is invalid, because the servers of all other tests would page for it.
func TestMonitorsAreScrapedOnceAndExplained(t *testing.T) {
	n := newNamespace(t, "monitors", "baseline")
	n.write("beside.yaml", blocks(t, "metrics/KUBERNETES-MONITORING.md", "Replace kube-prometheus-stack")[0])
	n.monitor("-f beside.yaml")
	n.defineMonitors()
	n.apply("monitors.yaml")

	own := fmt.Sprintf("namespace=%q", n.name)
	n.awaitSeries(`orders{job="web", service="web", endpoint="http", pod="web", container="main", `+own+`}`, 1)
	n.awaitSeries(`up{pod="web", `+own+`}`, 1)
	n.awaitSeries(`service:orders:sum{service="web", `+own+`} == 42`, 1)

	// The job for annotated pods takes the pod back when its monitor loses it.
	n.run(`kubectl patch servicemonitor web --type=merge -p '{"spec": {"endpoints": [{"port": "metrics"}]}}'`)
	n.awaitOutput("kubectl exec varve-0 -- /varve status || true", "Service .?web.? has no port .?metrics")
	n.awaitSeries(`orders{job="web", `+own+`}`, 0)
	n.awaitSeries(`orders{job="kubernetes-pods", `+own+`}`, 1)

	notes := n.run("helm upgrade varve varve-VERSION.tgz --reuse-values --set kubernetes.monitors.enabled=false")
	if !strings.Contains(notes, "Varve ignores this cluster's") {
		t.Errorf("the notes count no monitors:\n%s", notes)
	}
}
