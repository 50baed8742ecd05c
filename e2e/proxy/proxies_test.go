//go:build e2e && linux

package proxy

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

const (
	prefix    = "/varve"
	nginxGzip = "gzip on; gzip_types *; gzip_proxied any; gzip_min_length 1;"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startNode(t *testing.T) *processtest.Node {
	t.Helper()
	n := processtest.NewNode(t, "--web.enable-admin-api", "--web.route-prefix="+prefix, "--self-scrape.interval=0")
	n.Start()
	n.AwaitReady()
	return n
}

// recipe returns the manual's block in a language, with the address of a node.
func recipe(t *testing.T, language string, n *processtest.Node) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/operating/PROXY.md")
	check(t, err)
	_, rest, _ := strings.Cut(string(page), "```"+language+"\n")
	block, _, _ := strings.Cut(rest, "```")
	return replace(t, block, "127.0.0.1:7480", n.HTTP)
}

func replace(t *testing.T, text, old, by string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("the recipe lacks %q:\n%s", old, text)
	}
	return strings.Replace(text, old, by, 1)
}

// plain is the least that nginx needs.
func plain(n *processtest.Node) string { return "location / { proxy_pass " + n.URL() + "; }" }

// nginx serves the content of a server block, and returns its URL. It is one process, so a kill leaves no worker.
func nginx(t *testing.T, server string) string {
	t.Helper()
	address := processtest.FreeAddress(t)
	config := fmt.Sprintf(`daemon off; master_process off; pid pid; error_log stderr; events {}
		http {
			access_log off;
			client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path other; uwsgi_temp_path other; scgi_temp_path other;
			server { listen %s; %s }
		}`, address, server)
	if os.Geteuid() == 0 {
		config = "user root; " + config // It would give its directories to nobody.
	}
	return serve(t, address, "nginx", "-e", "stderr", "-p", t.TempDir(), "-c", processtest.File(t, config))
}

// caddy serves a site over plain HTTP, and returns its URL.
func caddy(t *testing.T, site string) string {
	t.Helper()
	address := processtest.FreeAddress(t)
	config := "{\nadmin off\nauto_https off\n}\n" + replace(t, site, "varve.example.org {", "http://"+address+" {\nbind 127.0.0.1")
	return serve(t, address, "caddy", "run", "--adapter=caddyfile", "--config="+processtest.File(t, config))
}

func serve(t *testing.T, address, program string, arguments ...string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil { // Only root has that directory in its PATH.
		path, err = exec.LookPath("/usr/sbin/" + program)
	}
	if err != nil {
		t.Skipf("%s is not installed", program)
	}
	cmd, home := processtest.Command(context.Background(), path, arguments...), t.TempDir()
	cmd.Env = []string{"HOME=" + home}
	p := processtest.StartCommand(t, cmd)
	processtest.Await(t, program+" listens", func() bool {
		if p.Ended() {
			t.Fatalf("%s has ended: %v", program, p.Err)
		}
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return "http://" + address
}
