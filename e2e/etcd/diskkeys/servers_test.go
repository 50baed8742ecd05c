//go:build e2e && linux

package diskkeys

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/varve-db/varve/e2e/processtest"
)

// patience bounds a request, and the compactions after a row.
const patience = 20 * time.Minute

// server is a process that syncs each write before it responds.
type server struct {
	pid       int
	directory string
	connect   func() client
	// flush returns once the server has done what it would put off until further writes.
	flush func()
	// blocksLoaded counts the misses of the block cache. It is nil if the server does not count them.
	blocksLoaded func() float64
}

func startVarve(b *testing.B) *server {
	node := processtest.NewNode(b, strings.Fields(*varveFlags)...)
	node.Start("--storage.memory=256MiB", "--storage.sync=fsync")
	node.AwaitReady()
	fmt.Println("Varve listens at", node.URL())
	metric := func(name string) float64 {
		_, text := node.Do(http.MethodGet, "/metrics", "")
		return field(b, text, name+" ")
	}
	return &server{
		pid:          node.Pid(),
		directory:    node.Folder,
		connect:      func() client { return &varveClient{wire: dial(b, node.HTTP)} },
		blocksLoaded: func() float64 { return metric("varve_kv_cache_misses_total") },
		// No request flushes the memtable, but a quiet store does so by itself.
		flush: func() {
			processtest.Await(b, "Varve has flushed its memtable", func() bool {
				time.Sleep(5 * time.Second) // Each look costs the server CPU time.
				return metric("varve_kv_log_bytes") < 1<<20
			})
		},
	}
}

// startBare starts the lower bound of Varve's CPU time. It need not flush its last memtable.
func startBare(b *testing.B) *server {
	binary := filepath.Join(b.TempDir(), "barekeys")
	if output, err := processtest.Build("../../..", binary, "./server/barekeys").CombinedOutput(); err != nil {
		b.Fatalf("build barekeys: %v\n%s", err, output)
	}
	address, directory := processtest.FreeAddress(b), b.TempDir()
	process := processtest.Start(b, binary, address, directory)
	awaitPort(b, process, address)
	return &server{
		pid:       process.Pid(),
		directory: directory,
		connect:   func() client { return &varveClient{wire: dial(b, address)} },
		flush:     func() {},
	}
}

func startKvrocks(b *testing.B) *server {
	address, directory := processtest.FreeAddress(b), b.TempDir()
	host, port, err := net.SplitHostPort(address)
	must(b, err)
	arguments := []string{
		"--bind", host, "--port", port, "--dir", directory, "--log-dir", "stdout",
		"--rocksdb.write_options.sync", "yes", "--rocksdb.block_cache_size", strconv.Itoa(*cacheMiB), "--rocksdb.compression", "snappy",
		// By default Kvrocks keeps hours of its log for replicas, which would count as its size.
		"--rocksdb.wal_ttl_seconds", "0", "--rocksdb.wal_size_limit_mb", "0",
	}
	process := processtest.Start(b, "kvrocks", append(arguments, strings.Fields(*kvrocksFlags)...)...)
	awaitPort(b, process, address)
	admin := kvrocksClient{dial(b, address)}
	command := func(line string) string {
		admin.request = append(admin.request[:0], line+"\r\n"...)
		reply, err := admin.exchange()
		must(b, err)
		return string(reply)
	}
	return &server{
		pid:          process.Pid(),
		directory:    directory,
		connect:      func() client { return kvrocksClient{dial(b, address)} },
		blocksLoaded: func() float64 { return field(b, command("INFO rocksdb"), "block_cache_miss:") },
		flush:        func() { command("FLUSHMEMTABLE") },
	}
}

func startEtcd(b *testing.B) *server {
	const requestBytesMax = 10 << 20
	address, peers, directory := processtest.FreeAddress(b), "http://"+processtest.FreeAddress(b), b.TempDir()
	process := processtest.Start(b, "etcd", "--data-dir", directory,
		"--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers,
		"--quota-backend-bytes", strconv.FormatInt(64<<30, 10), "--max-request-bytes", strconv.Itoa(requestBytesMax))
	awaitPort(b, process, address)
	// All workers share one connection, as etcd's applications do.
	shared, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Logger: zap.NewNop(), MaxCallSendMsgSize: requestBytesMax})
	must(b, err)
	b.Cleanup(func() { _ = shared.Close() })
	processtest.Await(b, "etcd has a leader", func() bool { return etcdClient{shared}.put("ready", nil) == nil })
	return &server{
		pid:       process.Pid(),
		directory: directory,
		connect:   func() client { return etcdClient{shared} },
		// etcd keeps every old value until a client compacts its history.
		flush: func() {
			ctx, cancel := context.WithTimeout(b.Context(), patience)
			defer cancel()
			latest, err := shared.Get(ctx, "ready")
			must(b, err)
			_, err = shared.Compact(ctx, latest.Header.Revision, clientv3.WithCompactPhysical())
			must(b, err)
		},
	}
}

func awaitPort(b *testing.B, process *processtest.Process, address string) {
	processtest.Await(b, process.Path+" listens", func() bool {
		if process.Ended() {
			b.Fatalf("%s has ended: %v", process.Path, process.Err)
		}
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
}
