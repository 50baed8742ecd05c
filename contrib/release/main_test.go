//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"debug/elf"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

const (
	testVersion = "1.2.0-rc.1"
	hostName    = "varve_" + testVersion + "_linux_" + runtime.GOARCH
)

// dist holds one release for the host, which all tests share.
var dist string

var longForms = os.Getenv("VARVE_LONG") == "1"

func TestMain(m *testing.M) {
	err := os.Unsetenv("VARVE_LONG") // The binary refuses a variable that is no setting.
	if err != nil {
		log.Fatal(err)
	}
	if dist, err = os.MkdirTemp("", "varve-dist-"); err != nil {
		log.Fatal(err)
	}
	m.Run()
	if err := os.RemoveAll(dist); err != nil {
		log.Fatal(err)
	}
}

func releaseForHost(out string) error {
	return run(context.Background(), []string{
		"-version=v" + testVersion, "-date=2026-01-02T03:04:05Z", "-targets=linux/" + runtime.GOARCH,
		"-tags=" + os.Getenv("RELEASE_TAGS"), "-out=" + out,
	}, io.Discard)
}

var releaseOnce = sync.OnceValue(func() error {
	if err := releaseForHost(dist); err != nil {
		return err
	}
	_, err := output(context.Background(), nil, "tar", "-xzf", filepath.Join(dist, hostName+".tar.gz"), "-C", dist)
	return err
})

// artifact returns the path of a file of the shared release, whose archive is unpacked.
func artifact(t *testing.T, name string) string {
	t.Helper()
	must(t, releaseOnce())
	return filepath.Join(dist, name)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	must(t, err)
	return string(content)
}

func write(t *testing.T, path, content string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(content), 0o644))
}

// command runs a program that must succeed. The test is skipped if a tool of the system is missing.
func command(t *testing.T, program string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil && !filepath.IsAbs(program) {
		t.Skipf("%s is not installed", program)
	}
	out, err := output(t.Context(), []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin"}, program, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

func wantAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%.3000s", part, text)
		}
	}
}

// below moves the absolute paths of a command line below root.
func below(root string, args []string) []string {
	moved := slices.Clone(args)
	for i, arg := range moved {
		if moved[i] = strings.Replace(arg, "=/", "="+root+"/", 1); strings.HasPrefix(arg, "/") {
			moved[i] = root + arg
		}
	}
	return moved
}

var portsTried atomic.Int32

// freeAddress counts up below the ports that the system hands out, and below those of the product's
// tests. So nothing takes the port before its server listens.
func freeAddress(t *testing.T) string {
	t.Helper()
	for range 1000 {
		address := fmt.Sprint("127.0.0.1:", 8000+(os.Getpid()*100+int(portsTried.Add(1)))%1000)
		if l, err := net.Listen("tcp", address); err == nil && l.Close() == nil {
			return address
		}
	}
	t.Fatal("there is no free port")
	return ""
}

// node is a running server.
type node struct {
	t            *testing.T
	client, flag string // the binary for commands, and their --url
	pid          int
	ended        chan struct{}
	stop         func()
}

// start runs a command line of varve serve on a free port. A jail may be nil.
func start(t *testing.T, jail *syscall.SysProcAttr, line ...string) *node {
	t.Helper()
	return startWith(t, jail, []string{}, line)
}

// startWith is start with an environment.
func startWith(t *testing.T, jail *syscall.SysProcAttr, environment, line []string) *node {
	t.Helper()
	address := freeAddress(t)
	cmd := exec.Command(line[0], slices.Concat(line[1:], []string{"--http.listen=" + address, "--storage.disk-reserve=16MiB"})...)
	cmd.SysProcAttr, cmd.Env = jail, environment
	return launch(t, address, cmd)
}

// launch starts a server that listens on an address.
func launch(t *testing.T, address string, cmd *exec.Cmd) *node {
	t.Helper()
	n := &node{t: t, client: artifact(t, hostName+"/varve"), flag: "--url=" + address, ended: make(chan struct{})}
	var logged bytes.Buffer
	cmd.Dir, cmd.Stderr = "/", &logged
	must(t, cmd.Start())
	n.pid = cmd.Process.Pid
	var exit error
	go func() {
		exit = cmd.Wait()
		close(n.ended)
	}()
	n.stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // It may have ended.
		if <-n.ended; exit != nil || t.Failed() {
			t.Errorf("%s: %v\n%s", cmd, exit, &logged)
		}
	})
	t.Cleanup(n.stop)
	return n
}

func (n *node) waitUntilReady() {
	n.t.Helper()
	deadline := time.After(2 * time.Minute)
	for exec.Command(n.client, "health", n.flag).Run() != nil {
		select {
		case <-n.ended:
			n.t.Fatal("the server has ended")
		case <-deadline:
			n.t.Fatal("the server is not ready")
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (n *node) writeSample() {
	n.t.Helper()
	n.waitUntilReady()
	path := filepath.Join(n.t.TempDir(), "sample.txt")
	write(n.t, path, "answer 42.25\n")
	command(n.t, n.client, "import", "text", path, n.flag)
}

func (n *node) wantSample() {
	n.t.Helper()
	n.waitUntilReady()
	wantAll(n.t, command(n.t, n.client, "query", "2 * last_over_time(answer[1h])", "--format=json", n.flag), `"84.5"`)
}

func TestArchiveHasAStaticBinary(t *testing.T) {
	folder := artifact(t, hostName)
	wantAll(t, command(t, folder+"/varve", "version"), "varve v"+testVersion)
	wantAll(t, read(t, folder+"/man/varve-serve.1"), "Jan 2026", "--storage.path")
	wantAll(t, read(t, folder+"/"+noticesFile), "github.com/cockroachdb/pebble", "Redistribution and use", "## preact", "Jason Miller")
	wantAll(t, read(t, folder+"/"+dashboards+"/varve.json"), "panels")
	binary, err := elf.NewFile(strings.NewReader(read(t, folder+"/varve")))
	must(t, err)
	if binary.Section(".interp") != nil {
		t.Error("the binary is linked dynamically")
	}
}

func TestChecksumsCoverAllFiles(t *testing.T) {
	sums := read(t, artifact(t, "SHA256SUMS"))
	for _, name := range []string{
		hostName + ".tar.gz", hostName + ".deb", hostName + ".rpm", hostName + ".oci.tar", hostName + ".cdx.json", "varve-" + testVersion + ".tgz",
		hostName + "_prometheus.oci.tar", "varve-" + testVersion + "-prometheusrule.yaml",
	} {
		wantAll(t, sums, fmt.Sprintf("%x  %s\n", sha256.Sum256([]byte(read(t, artifact(t, name)))), name))
	}
}

func TestTwoRunsGiveTheSameBytes(t *testing.T) {
	if testing.Short() {
		t.Skip("a second release takes half a minute")
	}
	t.Parallel()
	first, again := read(t, artifact(t, "SHA256SUMS")), t.TempDir()
	must(t, releaseForHost(again))
	if second := read(t, again+"/SHA256SUMS"); first != second {
		t.Errorf("first run:\n%s\nsecond run:\n%s", first, second)
	}
}

func TestComponentsAreThoseThatShip(t *testing.T) {
	var bom cdx.BOM
	must(t, cdx.NewBOMDecoder(strings.NewReader(read(t, artifact(t, hostName+".cdx.json"))), cdx.BOMFileFormatJSON).Decode(&bom))
	for purl, want := range map[string]bool{
		"pkg:golang/stdlib@1.":                            true,
		"pkg:golang/github.com/cockroachdb/pebble/v2@v2.": true,
		"pkg:npm/%40codemirror/view@":                     true,
		"pkg:golang/github.com/anishathalye/porcupine@":   false,
		"pkg:npm/vite@":                                   false,
	} {
		if got := slices.ContainsFunc(*bom.Components, func(c cdx.Component) bool { return strings.HasPrefix(c.PackageURL, purl) }); got != want {
			t.Errorf("%s listed: %t, want %t", purl, got, want)
		}
	}
}
