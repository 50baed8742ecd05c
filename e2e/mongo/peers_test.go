//go:build e2e

package mongo

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/varve-db/varve/e2e/processtest"
)

// peer is Varve or MongoDB, with default settings.
type peer struct {
	*processtest.Process
	*driver.Client
	url string
}

func mustWork(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// mongoTool returns a program that lies beside VARVE_MONGOD, or skips the test.
func mongoTool(t testing.TB, name string) string {
	mongod := os.Getenv("VARVE_MONGOD")
	if mongod == "" {
		t.Skip("set VARVE_MONGOD to MongoDB's server")
	}
	return filepath.Join(filepath.Dir(mongod), name)
}

func mongoPeer(t testing.TB, folder string) peer {
	address := processtest.FreeAddress(t)
	mustWork(t, os.MkdirAll(folder, 0o700))
	return startPeer(t, address, mongoTool(t, "mongod"), "--bind_ip=127.0.0.1", "--port="+strings.TrimPrefix(address, "127.0.0.1:"),
		"--nounixsocket", "--quiet", "--dbpath="+folder, "--setParameter=diagnosticDataCollectionEnabled=false")
}

func varvePeer(t testing.TB, folder string) peer {
	address := processtest.FreeAddress(t)
	return startPeer(t, address, processtest.Binary(t), "serve", "--storage.path="+folder, "--http.listen="+processtest.FreeAddress(t),
		"--mongo.listen="+address, "--self-scrape.interval=0s")
}

func startPeer(t testing.TB, address, binary string, flags ...string) peer {
	p := peer{Process: processtest.Start(t, binary, flags...), url: "mongodb://" + address}
	var err error
	p.Client, err = driver.Connect(options.Client().ApplyURI(p.url).SetServerSelectionTimeout(patience))
	mustWork(t, err)
	t.Cleanup(func() {
		mustWork(t, p.Disconnect(context.Background()))
		p.Stop(syscall.SIGTERM, patience)
	})
	mustWork(t, p.Ping(t.Context(), nil))
	return p
}
