package etcd

import (
	"context"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/varve-db/varve/e2e/processtest"
)

const patroniConfiguration = `
scope: shop
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
etcd3: {hosts: "%[3]s", username: operator, password: operator-secret-of-enough-length}
bootstrap:
  dcs: {ttl: 30, loop_wait: 2, retry_timeout: 10}
  initdb: [no-sync, {auth: trust}]
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  data_dir: %[5]s/data
  pgpass: %[5]s/pgpass
  bin_dir: %[6]s
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: copy}}
  parameters: {unix_socket_directories: %[5]s, shared_buffers: 16MB, fsync: "off"}
watchdog: {mode: "off"}
`

func startPatroni(t *testing.T, name string, varve *server) *server {
	binaries, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	if must(t, err); len(binaries) == 0 {
		t.Skip("PostgreSQL is not installed")
	}
	folder, address := t.TempDir(), processtest.FreeAddress(t)
	text := fmt.Sprintf(patroniConfiguration, name, address, varve.address, processtest.FreeAddress(t), folder, binaries[0])
	file := writeFile(t, folder, "patroni.yml", text)
	s := newServer(t, address, program(t, "patroni"), file)
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root
		postgres, err := user.Lookup("postgres")
		must(t, err)
		id, err := strconv.Atoi(postgres.Uid)
		must(t, err)
		s.user = &syscall.Credential{Uid: uint32(id), Gid: uint32(id)}
		must(t, os.Chmod(filepath.Dir(folder), 0o711))
		must(t, os.Chown(folder, id, id))
		must(t, os.Chown(file, id, id))
	}
	s.start()
	t.Cleanup(func() { s.stop(syscall.SIGTERM) }) // which stops PostgreSQL too
	return s
}

// TestPatroniFailsOver runs two PostgreSQL servers. It takes a while, and needs VARVE_PATRONI=1.
func TestPatroniFailsOver(t *testing.T) {
	if size("VARVE_PATRONI", 0) == 0 {
		t.Skip("VARVE_PATRONI is not set")
	}
	varve := startVarve(t, "--web.config.file", writeFile(t, t.TempDir(), "web.yml", users()))
	c := connectWith(t, clientv3.Config{Username: "operator", Password: "operator-secret-of-enough-length"}, varve)
	awaitKey := func(key string, parts ...string) {
		await(t, fmt.Sprint(key, " has ", parts), func(ctx context.Context) bool {
			got, err := c.Get(ctx, "/service/shop/"+key)
			ok := err == nil && len(got.Kvs) == 1
			for _, part := range parts {
				ok = ok && strings.Contains(string(got.Kvs[0].GetValue()), part)
			}
			return ok
		})
	}
	first := startPatroni(t, "first", varve)
	awaitKey("leader", "first")
	startPatroni(t, "second", varve)
	awaitKey("members/second", `"running"`, `"replica"`)
	varve.stop(syscall.SIGKILL)
	varve.start()
	awaitKey("leader", "first")
	first.stop(syscall.SIGTERM)
	awaitKey("leader", "second")
	awaitKey("members/second", `"timeline":2`)
}
