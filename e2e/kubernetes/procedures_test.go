//go:build e2e

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

const (
	chartGuide = "operating/KUBERNETES.md"
	upgrade    = "helm upgrade varve ./varve-VERSION.tgz -f values.yaml"
	adminAPI   = "extraArgs: [--web.enable-admin-api]\n"
	// samples is the number of series that writeSamples writes. They spread over all shards.
	samples = 100
)

func (n *namespace) writeSamples() {
	n.t.Helper()
	var text strings.Builder
	for i := range samples {
		fmt.Fprintf(&text, "answer{namespace=\"shop\", pod=\"web-%d\"} 42\n", i)
	}
	n.write("samples.txt", text.String())
	n.run("kubectl exec -i varve-0 -- /varve import text - <samples.txt")
}

func (n *namespace) awaitSamples() {
	n.t.Helper()
	n.awaitSeries("last_over_time(answer[2h]) == 42", samples)
}

// awaitVoters waits until shard 1 has that many healthy voters, and all its pods are ready and up to date.
func (n *namespace) awaitVoters(want int) {
	n.t.Helper()
	n.run("kubectl rollout status statefulset/varve --timeout=10m")
	n.awaitOutput("kubectl exec varve-0 -- /varve cluster status", fmt.Sprintf(`(?s)(varve-\d [^\n]*(voter|leader).*){%d}`, want))
}

// podIdentities changes when a pod of Varve is replaced, or its container restarts.
func (n *namespace) podIdentities() string {
	n.t.Helper()
	return n.run("kubectl get pods -l app.kubernetes.io/name=varve -o jsonpath='{..containerID}'")
}

func TestScaleUpAndDown(t *testing.T) {
	n := newNamespace(t, "scale", "restricted")
	n.write("values.yaml", smallPods+adminAPI)
	n.run("helm install varve ./varve-VERSION.tgz -f values.yaml --wait; helm test varve")
	n.writeSamples()

	n.run(upgrade + " --set replicas=5; kubectl delete pod varve-0")
	n.awaitVoters(5)
	n.awaitSamples()

	if out, err := n.try(upgrade + " --set replicas=3"); err == nil || !strings.Contains(out, "#shrink") {
		t.Fatalf("the chart shrinks without the procedure: %v\n%s", err, out)
	}
	steps := blocks(t, chartGuide, "Scale down")
	n.run(steps[0])
	n.awaitVoters(3)
	n.run("kubectl delete pvc data-varve-3 data-varve-4")
	n.write("values.yaml", smallPods+adminAPI+"replicas: 3\n")
	n.run(steps[1])
	n.awaitSamples()
}

func TestMaintainTheVolumeAndTheMemory(t *testing.T) {
	n := newNamespace(t, "volume", "restricted")
	n.write("values.yaml", smallPods)
	n.run("helm install varve ./varve-VERSION.tgz -f values.yaml --wait; kubectl exec varve-0 -- /varve status")
	n.writeSamples()

	before := n.podIdentities()
	steps := blocks(t, chartGuide, "Enlarge the volumes")
	if !strings.Contains(n.run(steps[0]), " true ") {
		t.Log("the storage class cannot enlarge volumes, so only the StatefulSet is replaced")
		steps[1], _, _ = strings.Cut(steps[1], "\n")
	}
	n.write("values.yaml", smallPods+"persistence: {size: 400Gi}\n")
	n.run(strings.Join(steps[1:], "\n"))
	n.awaitOutput("kubectl get statefulset varve", " 1/1 ")
	if n.podIdentities() != before {
		t.Error("the pod has restarted")
	}

	local := strings.NewReplacer("REGISTRY/varve:VERSION", n.image(), "--replicas=3", "--replicas=1")
	if out := n.run(local.Replace(blocks(t, chartGuide, "Run a command on a volume")[0])); !strings.Contains(out, " 0 findings") {
		t.Errorf("the result of the check is missing:\n%s", out)
	}
	n.awaitSamples()

	n.run(`kubectl patch pod varve-0 --subresource=resize -p '{"spec":{"containers":[{"name":"varve","resources":{"limits":{"memory":"256Mi"}}}]}}'`)
	n.awaitOutput("kubectl logs varve-0", `memory="256(\.0)? MiB"`)
}

func TestBackUpRestoreAndDrainTwoShards(t *testing.T) {
	n := newNamespace(t, "shards", "restricted")
	n.apply("backups.yaml")
	const values = smallPods + adminAPI + "replicas: 3\nbackup: {to: /backups, existingClaim: backups}\n"
	n.write("values.yaml", values)
	n.run("helm install varve ./varve-VERSION.tgz -f values.yaml --wait --timeout=8m")
	sharding := blocks(t, chartGuide, "Shards")
	n.run(sharding[0])
	n.write("values.yaml", values+"shards: 2\n")
	n.run(upgrade + " --wait --timeout=8m")
	n.writeSamples()
	n.awaitSamples()
	n.awaitOutput("kubectl exec varve-0 -- /varve backup", "copied")

	restore := blocks(t, chartGuide, "Restore a backup")
	install, showLog, _ := strings.Cut(strings.ReplaceAll(restore[0], "NAME", "latest --set shards=1"), "kubectl logs")
	n.run(install)
	n.awaitOutput("kubectl logs"+showLog, "lacks")
	n.run(restore[1])
	n.awaitOutput("kubectl exec varve-0 -- /varve cluster status || true", `(?s)awaits varve cluster restore`)
	n.awaitOutput("kubectl exec varve-0 -- /varve cluster restore --yes", "")
	n.awaitVoters(3)
	n.awaitSamples()

	if out, err := n.try(upgrade + " --set shards=1"); err == nil {
		t.Fatalf("the chart removes a shard that has samples:\n%s", out)
	}
	n.run(strings.NewReplacer("--shard=3", "--shard=2", "shards=2", "shards=1").Replace(sharding[1]))
	n.run("kubectl wait --for=delete pod -l varve-shard=2 --timeout=3m")
	n.awaitSamples()
}

func TestAcceptServiceAccounts(t *testing.T) {
	n := newNamespace(t, "accounts", "restricted")
	issuer := strings.TrimSpace(n.run(`kubectl get --raw /.well-known/openid-configuration | sed -E 's/.*"issuer":"([^"]+)".*/\1/'`))
	web := blocks(t, "operating/IDENTITY.md", "Accept Kubernetes service accounts")[0]
	n.write("web.yml", strings.Replace(web, "https://kubernetes.default.svc.cluster.local", issuer, 1))
	n.write("values.yaml", smallPods+"web: {existingSecret: web}\npersistence: {enabled: false}\n")
	n.run("kubectl create secret generic web --from-file=web.yml; helm install varve ./varve-VERSION.tgz -f values.yaml --wait")

	const as = "kubectl create token default --audience=%s | kubectl exec -i varve-0 -- /varve query 'vector(42)' --auth.token-file=/dev/stdin"
	n.awaitOutput(fmt.Sprintf(as, "varve"), "42")
	if out, err := n.try(fmt.Sprintf(as, "other")); err == nil {
		t.Errorf("a token for another audience is accepted: %s", out)
	}
}

func TestAWrongValueChangesNothing(t *testing.T) {
	n := newNamespace(t, "settings", "restricted")
	n.write("values.yaml", smallPods+"persistence: {enabled: false}\n")
	n.run("helm install varve ./varve-VERSION.tgz -f values.yaml --wait")
	state := func() string { return n.podIdentities() + n.run("kubectl get configmap varve -o jsonpath='{.data}'") }
	before := state()
	for values, message := range map[string]string{
		`config: {query: {timeout: "120"}}`:                                       "query.timeout",
		`config: {scrape_configs: [{job_name: a, static_config: []}]}`:            "static_config",
		`extraArgs: [--retention.tiem=1d]`:                                        "did you mean --retention.time",
		`rules: {a.yml: {groups: [{name: a, rules: [{alert: A, expr: up ==}]}]}}`: "rules-a.yml: error",
		`alertmanager: {config: {route: {receiver: nobody}}}`:                     "undefined receiver",
	} {
		n.write("wrong.yaml", values)
		if out, err := n.try(upgrade + " -f wrong.yaml"); err == nil || !strings.Contains(out, message) {
			t.Errorf("%s: got %v, want %s:\n%s", values, err, message, out)
		}
	}
	if state() != before {
		t.Error("a failed upgrade has changed the release")
	}

	// The hook mounts no claim, so it cannot see this file.
	n.write("unseen.yaml", `{config: {rule_files: [/claim/rules.yml]},
  extraVolumes: [{name: claim, persistentVolumeClaim: {claimName: later}}], extraVolumeMounts: [{name: claim, mountPath: /claim}]}`)
	n.run(upgrade + " -f unseen.yaml")
	n.run(upgrade + " --set checkSettings=false --set-string config.query.timeout=120")
	if left := n.run("kubectl get jobs,configmaps,secrets -o name"); strings.Contains(left, "check-config") {
		t.Errorf("the hook has left objects behind:\n%s", left)
	}
}
