//go:build e2e

package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

var (
	kubeContext = flag.String("context", "", "the context of a test cluster in your kubeconfig; make soak-kubernetes sets it")
	chart       = flag.String("chart", "", "the packaged chart, whose image the cluster has")
)

// smallPods lets the pods of all tests fit on one node with two cores.
const smallPods = "resources: {requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 512Mi}}\n"

// namespace is a new namespace with a shell. There kubectl and helm know no other cluster and no other namespace.
type namespace struct {
	t            *testing.T
	name, folder string
}

// newNamespace creates a namespace that enforces a Pod Security level. The test then runs beside the others.
func newNamespace(t *testing.T, name, level string) *namespace {
	if *kubeContext == "" {
		t.Skip("make soak-kubernetes CONTEXT=NAME runs this test")
	}
	t.Parallel()
	n := &namespace{t: t, name: "varve-soak-" + name, folder: t.TempDir()}
	config, err := exec.Command("kubectl", "config", "view", "--minify", "--flatten", "--context="+*kubeContext).Output()
	if err != nil {
		t.Fatalf("read the context %s: %v", *kubeContext, err)
	}
	n.write("kubeconfig", string(config))
	packaged := read(t, *chart)
	n.write("varve-VERSION.tgz", packaged) // The manual has both names.
	n.write("dist/varve-VERSION.tgz", packaged)
	n.run("kubectl config set-context --current --namespace=" + n.name + "; kubectl create namespace " + n.name)
	t.Cleanup(n.remove)
	n.run("kubectl label namespace " + n.name + " pod-security.kubernetes.io/enforce=" + level)
	return n
}

func (n *namespace) remove() {
	if n.t.Failed() {
		state, _ := n.try("kubectl get pods,pvc; kubectl exec varve-0 -- /varve status; kubectl logs varve-0 --tail=30") // Any may fail.
		n.t.Log(state)
	}
	// Only Helm removes the ClusterRoles.
	if out, err := n.try("for r in $(helm list -q); do helm uninstall $r; done; kubectl delete namespace " + n.name); err != nil {
		n.t.Errorf("remove %s: %v\n%s", n.name, err, out)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func (n *namespace) write(name, content string) {
	n.t.Helper()
	path := filepath.Join(n.folder, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		n.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// try runs a script. It returns the standard output, and after a failure also the standard error.
func (n *namespace) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 12*time.Minute) // The context of the test ends before its cleanup.
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	var out, messages bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = n.folder, &out, &messages, time.Second
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(n.folder, "kubeconfig"), "HELM_KUBECONTEXT=", "HELM_NAMESPACE="+n.name)
	if err := cmd.Run(); err != nil {
		return out.String() + messages.String(), err
	}
	return out.String(), nil
}

// run runs a script that must succeed.
func (n *namespace) run(script string) string {
	n.t.Helper()
	out, err := n.try(script)
	if err != nil {
		n.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// await repeats a check until it returns no error.
func (n *namespace) await(limit time.Duration, check func() error) {
	n.t.Helper()
	deadline := time.Now().Add(limit)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			n.t.Fatalf("after %s: %v", limit, err)
		}
		time.Sleep(10 * time.Second) // Each kubectl costs CPU time, which the pods need.
	}
}

// awaitOutput repeats a script until it succeeds, and what it prints matches a pattern.
func (n *namespace) awaitOutput(script, pattern string) {
	n.t.Helper()
	n.await(6*time.Minute, func() error {
		if out, err := n.try(script); err != nil || !regexp.MustCompile(pattern).MatchString(out) {
			return fmt.Errorf("%s printed this in place of %q (%v):\n%s", script, pattern, err, out)
		}
		return nil
	})
}

// awaitSeries waits until a query of varve-0 returns that many series.
func (n *namespace) awaitSeries(expression string, want int) {
	n.t.Helper()
	count := fmt.Sprintf("count(%s) or vector(0)", expression)
	n.awaitOutput("kubectl exec varve-0 -- /varve query --format=json '"+count+"'", fmt.Sprintf(`"%d"\s*\]`, want))
}

// apply creates the objects of a file in testdata.
func (n *namespace) apply(name string) {
	n.t.Helper()
	n.write(name, read(n.t, "testdata/"+name))
	n.run("kubectl apply -f " + name)
}

// image returns the image that the chart names by default.
func (n *namespace) image() string {
	n.t.Helper()
	return "varve:" + strings.Trim(n.run("helm show chart varve-VERSION.tgz | sed -n 's/^appVersion: //p'"), "\"\n")
}

// blocks returns the blocks of code under a heading of the manual.
func blocks(t *testing.T, page, heading string) (found []string) {
	t.Helper()
	_, section, ok := strings.Cut(read(t, "../../docs/"+page), "# "+heading+"\n")
	if !ok {
		t.Fatalf("%s has no heading %q", page, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	for _, block := range regexp.MustCompile("(?s)( *)```\\w+\n(.*?) *```").FindAllStringSubmatch(section, -1) {
		found = append(found, regexp.MustCompile("(?m)^"+block[1]).ReplaceAllString(block[2], ""))
	}
	return found
}

// page is one alert in a notification that the webhook has received.
type page struct {
	Status              string
	Labels, Annotations map[string]string
}

// pages returns what the webhook of testdata/webhook.yaml has received.
func (n *namespace) pages() (all []page) {
	n.t.Helper()
	for bodies := json.NewDecoder(strings.NewReader(n.run("kubectl exec webhook -- busybox cat /received/bodies"))); bodies.More(); {
		var body struct{ Alerts []page }
		if err := bodies.Decode(&body); err != nil {
			n.t.Fatal(err)
		}
		all = append(all, body.Alerts...)
	}
	return all
}
