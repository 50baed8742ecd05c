//go:build linux

package main

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestChartOpensTheLinkOfARegion(t *testing.T) {
	o := render(t, exampleValues(t, "regions"))
	pod := o.statefulSet().Template
	wantServiceReaches(t, o["Service/varve-region"].(*core.Service), pod)
	wantAll(t, strings.Join(pod.Spec.Containers[0].Args, " "), "--region.name=eu", "--region.peers=us=varve.us.example")
	o["Secret/regions"] = &core.Secret{Data: map[string][]byte{"secret": []byte("known to the regions of this test")}}
	command(t, artifact(t, hostName+"/varve"), append([]string{"check-config"}, o.mount(t)...)...)
}

// TestComposeLinksTwoRegions runs the two services' environments.
func TestComposeLinksTwoRegions(t *testing.T) {
	t.Parallel()
	var file struct {
		Services map[string]struct {
			Hostname    string
			Environment map[string]string
		}
	}
	must(t, yaml.Unmarshal([]byte(read(t, repository+"/docker-compose.regions.yml")), &file))
	delete(file.Services, "secret")
	root := t.TempDir()
	write(t, root+"/secret/regions", "known to the regions of this test")
	ports := network{}
	var nodes []*node
	for _, service := range file.Services {
		var environment, peers []string
		for name, value := range service.Environment {
			environment = append(environment, name+"="+value)
		}
		for peer := range strings.SplitSeq(service.Environment["VARVE_REGION_PEERS"], ",") {
			name, host, _ := strings.Cut(peer, "=")
			peers = append(peers, name+"="+ports.resolve(t, host))
		}
		nodes = append(nodes, startWith(t, nil, below(root, environment), []string{
			artifact(t, hostName+"/varve"), "serve", "--storage.path=" + t.TempDir(),
			"--region.peers=" + strings.Join(peers, ","), "--region.listen=" + ports.resolve(t, service.Hostname),
		}))
	}
	for _, n := range nodes {
		n.waitUntilReady()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
			out, err := exec.Command(n.client, "region", "status", n.flag).CombinedOutput()
			if err == nil && strings.Contains(string(out), " up ") {
				break
			}
			if time.Now().After(deadline) {
				t.Fatalf("the peer is not up: %s", out)
			}
		}
	}
}
