//go:build linux

package main

import (
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"
	"sigs.k8s.io/yaml"
)

// unpackImage verifies all digests of the image and extracts its layers.
func unpackImage(t *testing.T, name string) (root string, config v1.Config) {
	folder, root := t.TempDir(), t.TempDir()
	command(t, "tar", "-xf", artifact(t, name), "-C", folder)
	index, err := layout.ImageIndexFromPath(folder)
	must(t, err)
	must(t, validate.Index(index))
	listed, err := index.IndexManifest()
	must(t, err)
	image, err := index.Image(listed.Manifests[0].Digest)
	must(t, err)
	manifest, err := image.Manifest()
	must(t, err)
	for _, layer := range manifest.Layers {
		command(t, "tar", "--numeric-owner", "-xzf", filepath.Join(folder, blobPath(layer)), "-C", root)
	}
	must(t, os.Chmod(root, 0o755))
	wantAll(t, read(t, root+"/"+noticesFile), "## preact", "Mozilla Public License, version 2.0")
	file, err := image.ConfigFile()
	must(t, err)
	if os.Geteuid() == 0 { // For other users, tar keeps neither owners nor modes.
		wantAll(t, command(t, "stat", "-c", "%a %u:%g", root+"/backups", root+"/tmp"), "750 "+file.Config.User, "1777 0:0")
	}
	return root, file.Config
}

func TestImageServesFromItsLayers(t *testing.T) {
	t.Parallel()
	root, config := unpackImage(t, hostName+".oci.tar")
	if !x509.NewCertPool().AppendCertsFromPEM([]byte(read(t, root+"/etc/ssl/certs/ca-certificates.crt"))) {
		t.Error("the image has no root certificates")
	}
	line := slices.Concat(config.Entrypoint, config.Cmd)
	jail := &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: imageUser, Gid: imageUser}}
	if os.Geteuid() != 0 {
		t.Log("only root can run the image in a chroot as its user")
		jail, line = nil, append(below(root, line), "--storage.path="+root+"/data")
	}
	n := startWith(t, jail, config.Env, line)
	n.writeSample()
	n.wantSample()
	health := append(below(root, config.Healthcheck.Test[1:]), n.flag)
	command(t, health[0], health[1:]...)
	n.stop()
	if exec.Command(health[0], health[1:]...).Run() == nil {
		t.Error("the health check passes without a server")
	}
}

func TestImageTakesFlagsAndExplainsAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can run the image in a chroot as its user")
	}
	t.Parallel()
	root, config := unpackImage(t, hostName+".oci.tar")
	jail := func(user uint32) *syscall.SysProcAttr {
		return &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: user, Gid: user}}
	}
	stranger := exec.CommandContext(t.Context(), config.Entrypoint[0], "--http.listen="+freeAddress(t))
	stranger.Dir = "/"
	stranger.Env = config.Env
	stranger.SysProcAttr = jail(1000)
	out, err := stranger.CombinedOutput()
	wantAll(t, fmt.Sprint(err, string(out)), "exit status 1",
		"/data belongs to user 65532, and Varve runs as user 1000", "chown -R 1000:1000 /data")

	environment := append(config.Env, "VARVE_BACKUP_TO=/backups", "VARVE_VERSION=1")
	n := startWith(t, jail(imageUser), environment, append(config.Entrypoint, "--retention.time=1y"))
	n.writeSample()
	command(t, n.client, "backup", n.flag)
	for _, folder := range []string{"/data", "/backups"} {
		if entries, err := os.ReadDir(root + folder); len(entries) == 0 {
			t.Errorf("%s is empty: %v", folder, err)
		}
	}
	n.stop()

	elsewhere := exec.CommandContext(t.Context(), config.Entrypoint[0], "--http.listen="+freeAddress(t))
	elsewhere.Dir = "/"
	elsewhere.Env = append(config.Env, "VARVE_STORAGE_PATH=/tmp/new")
	elsewhere.SysProcAttr = jail(imageUser)
	out, err = elsewhere.CombinedOutput()
	wantAll(t, fmt.Sprint(err, string(out)), "exit status 2", "/tmp/new, which has no data, but /data has")
}

// TestPrometheusImageTakesTheOperatorsArguments also loads the PrometheusRule, as the operator writes it into a file.
func TestPrometheusImageTakesTheOperatorsArguments(t *testing.T) {
	t.Parallel()
	root, config := unpackImage(t, hostName+"_prometheus.oci.tar")
	var object struct {
		Kind string
		Spec map[string]any
	}
	must(t, yaml.Unmarshal([]byte(read(t, artifact(t, "varve-"+testVersion+"-prometheusrule.yaml"))), &object))
	rules, err := yaml.Marshal(object.Spec)
	must(t, err)
	write(t, root+"/etc/prometheus/rules/varve.yaml", string(rules))
	write(t, root+"/etc/prometheus/prometheus.yml", "rule_files: [rules/*.yaml]\n")
	must(t, os.Chmod(root+"/tmp", 0o555)) // The operator mounts the root read-only.
	line := slices.Concat(config.Entrypoint, config.Cmd)
	jail := &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: prometheusUser, Gid: prometheusUser}}
	if os.Geteuid() != 0 {
		jail = nil
		line = below(root, line)
	}
	address := freeAddress(t)
	n := launch(t, address, &exec.Cmd{
		Path: line[0], Args: append(line, "--web.listen-address="+address), SysProcAttr: jail,
		Env: append(config.Env, "VARVE_STORAGE_DISK_RESERVE=16MiB"),
	})
	n.waitUntilReady()
	wantAll(t, object.Kind+n.get("/api/v1/rules"), "PrometheusRule", `"VarveDiskFull"`)
	// A command finds the server by the image's environment.
	moved := strings.ReplaceAll(strings.Join(config.Env, " "), "127.0.0.1:9090", address)
	if !strings.Contains(moved, address) {
		t.Fatalf("the environment does not name port 9090: %s", moved)
	}
	_, err = output(t.Context(), strings.Fields(moved), n.client, "health")
	must(t, err)
	// The operator's reloader finds the process by this name.
	if name := read(t, fmt.Sprintf("/proc/%d/comm", n.pid)); name != "prometheus\n" {
		t.Errorf("the process is named %q", name)
	}
}

func TestImagesInDockersFormatAgreeWithTheDockerfile(t *testing.T) {
	wantAsInDockerfile(t, hostName+".oci.tar")
	wantAsInDockerfile(t, hostName+"_prometheus.oci.tar")
}

func wantAsInDockerfile(t *testing.T, name string) {
	image, err := tarball.ImageFromPath(artifact(t, name), nil)
	must(t, err)
	file, err := image.ConfigFile()
	must(t, err)
	c := file.Config
	list := func(words []string) string { return `["` + strings.Join(words, `", "`) + `"]` }
	wantAll(t, read(t, repository+"/Dockerfile"),
		"/src/LICENSE /out/"+noticesFile+" /\nUSER "+c.User+"\n",
		"ENV "+strings.Join(c.Env, " ")+"\n", "chmod 1777 /out/root/tmp",
		"--chown="+c.User+" /out/data /backups\nCOPY --from=build /out/root/ /\n",
		"ENTRYPOINT "+list(c.Entrypoint), "CMD "+list(c.Cmd), "CMD "+list(c.Healthcheck.Test[1:]))
}
