package etcd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

// TestKubernetesAPIServer keeps the objects of kube-apiserver on three nodes, whose leader is
// killed. It takes a while, and needs VARVE_KUBERNETES=1.
func TestKubernetesAPIServer(t *testing.T) {
	if size("VARVE_KUBERNETES", 0) == 0 {
		t.Skip("VARVE_KUBERNETES is not set")
	}
	binary, nodes := program(t, "kube-apiserver"), startCluster(t, "--etcd.progress-interval=5s")
	web, trust := webConfiguration(t)
	folder, address := filepath.Dir(web), processtest.FreeAddress(t)
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	newServer(t, address, binary, "--bind-address", host, "--secure-port", port, "--advertise-address", host, "--endpoint-reconciler-type=none",
		fmt.Sprintf("--etcd-servers=http://%s,http://%s,http://%s", nodes[0].address, nodes[1].address, nodes[2].address),
		"--tls-cert-file", folder+"/cert", "--tls-private-key-file", folder+"/key", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer=test", "--service-account-key-file", folder+"/cert", "--service-account-signing-key-file", folder+"/key",
		"--token-auth-file", writeFile(t, folder, "tokens", "secret,admin,1,system:masters\n"), "--event-ttl=3s").start()
	transport := &http.Transport{TLSClientConfig: trust}
	defer transport.CloseIdleConnections()
	expect := func(method, path, body, want string) {
		await(t, fmt.Sprint(method, " ", path, " gives ", want), func(ctx context.Context) bool {
			r, err := http.NewRequestWithContext(ctx, method, "https://"+address+path, strings.NewReader(body))
			must(t, err)
			r.Header.Set("Authorization", "Bearer secret")
			response, err := transport.RoundTrip(r)
			if err != nil {
				return false
			}
			defer response.Body.Close()
			text, _ := io.ReadAll(response.Body) // a watch is cut off
			return strings.Contains(string(text), want)
		})
	}
	const shop = "/api/v1/namespaces/shop"
	expect("GET", "/readyz?verbose", "", "readyz check passed")
	expect("POST", "/api/v1/namespaces", `{"metadata":{"name":"shop"}}`, "Active")
	for i := range 20 {
		if i == 10 {
			leader(t, connect(t, nodes...), nodes).stop(syscall.SIGKILL)
		}
		expect("POST", shop+"/configmaps", fmt.Sprintf(`{"metadata":{"name":"c%d"}}`, i), "AlreadyExists")
	}
	expect("GET", shop+"/configmaps?limit=5", "", `"remainingItemCount":15`)
	expect("PUT", shop+"/configmaps/c1", `{"metadata":{"name":"c1","resourceVersion":"2"}}`, "Conflict")
	expect("DELETE", shop+"/configmaps/c19", "", "NotFound")
	expect("GET", shop+"/configmaps?watch=1&timeoutSeconds=1&resourceVersion=0", "", `"name":"c18"`)
	expect("POST", shop+"/events", `{"metadata":{"name":"e"},"involvedObject":{"namespace":"shop"}}`, "creationTimestamp")
	expect("GET", shop+"/events/e", "", "NotFound") // its lease has expired
}
