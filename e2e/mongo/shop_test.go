//go:build e2e

package mongo

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestMongooseApplicationRunsUnchanged(t *testing.T) {
	installModules(t)
	t.Run("mongod", func(t *testing.T) {
		address := processtest.FreeAddress(t)
		p := startPeer(t, address+"/?directConnection=true", mongoTool(t, "mongod"), "--bind_ip=127.0.0.1", "--nounixsocket",
			"--port="+strings.TrimPrefix(address, "127.0.0.1:"), "--dbpath="+t.TempDir(), "--replSet=shop",
			"--setParameter=shutdownTimeoutMillisForSignaledShutdown=0")
		mustWork(t, p.Database("admin").RunCommand(t.Context(), bson.M{"replSetInitiate": bson.M{}}).Err())
		runShop(t, address, patience, func() {})
	})
	t.Run("one node", func(t *testing.T) { runShop(t, startNode(t), patience, func() {}) })
	t.Run("three nodes lose their leader", func(t *testing.T) {
		c := processtest.NewCluster(t, 3, "--self-scrape.interval=0s")
		doors := c.Listen("--mongo.listen")
		c.Start()
		leader := func() *processtest.Node { return c.Nodes[c.Leader("samples", "keyspaces")] }
		leader() // It waits until all three vote.
		// If the stream has used the dead node, the driver looks for that one so long before it resumes.
		runShop(t, strings.Join(doors, ","), 8*time.Second, func() { leader().Kill() })
	})
}

// runShop calls meanwhile while the application sells.
func runShop(t *testing.T, hosts string, selection time.Duration, meanwhile func()) {
	url := fmt.Sprintf("mongodb://%s/?serverSelectionTimeoutMS=%d", hosts, selection.Milliseconds())
	cmd := processtest.Command(t.Context(), "node", "programs/shop.mjs", url)
	input, err := cmd.StdinPipe()
	mustWork(t, err)
	shop := processtest.StartCommand(t, cmd)
	processtest.Await(t, "it sells", func() bool { return shop.Ended() || strings.Contains(shop.Output(), "selling\n") })
	meanwhile()
	input.Close()
	if processtest.Await(t, "it ends", shop.Ended); !strings.HasSuffix(shop.Output(), "passed\n") {
		t.Error("the application did not reach its end")
	}
}
