//go:build e2e

package mongo

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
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
		var between, doors []string
		for range 3 {
			between = append(between, processtest.FreeAddress(t))
			doors = append(doors, processtest.FreeAddress(t))
		}
		nodes, secret := map[string]*processtest.Process{}, writeFile(t, strings.Repeat("secret", 8))
		var web, leader string
		for i := range between {
			name := fmt.Sprint("node", i)
			web = processtest.FreeAddress(t)
			nodes[name] = processtest.Start(t, processtest.Binary(t), "serve", "--storage.path="+t.TempDir(), "--http.listen="+web,
				"--mongo.listen="+doors[i], "--self-scrape.interval=0s", "--cluster.name="+name, "--cluster.listen="+between[i],
				"--cluster.join="+strings.Join(between, ","), "--cluster.secret-file="+secret)
		}
		formed := func() bool {
			leader = leaderOfThree(web)
			return leader != ""
		}
		awaitShop(t, "three nodes vote", formed)
		// If the stream has used the dead node, the driver looks for that one so long before it resumes.
		runShop(t, strings.Join(doors, ","), 8*time.Second, func() {
			awaitShop(t, "a node leads", formed)
			nodes[leader].Kill()
		})
	})
}

// runShop calls meanwhile while the application sells.
func runShop(t *testing.T, hosts string, selection time.Duration, meanwhile func()) {
	url := fmt.Sprintf("mongodb://%s/?serverSelectionTimeoutMS=%d", hosts, selection.Milliseconds())
	cmd := processtest.Command(t.Context(), "node", "programs/shop.mjs", url)
	input, err := cmd.StdinPipe()
	mustWork(t, err)
	shop := processtest.StartCommand(t, cmd)
	awaitShop(t, "it sells", func() bool { return shop.Ended() || strings.Contains(shop.Output(), "selling\n") })
	meanwhile()
	input.Close()
	if awaitShop(t, "it ends", shop.Ended); !strings.HasSuffix(shop.Output(), "passed\n") {
		t.Error("the application did not reach its end")
	}
}

func awaitShop(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("waited in vain until " + what)
		}
	}
}

// leaderOfThree returns the node that leads all logs once three nodes vote, and else "".
func leaderOfThree(address string) string {
	response, err := (&http.Client{Timeout: patience}).Get("http://" + address + "/api/v1/status/cluster")
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	type entry struct{ Leader, Role string }
	var status struct {
		Data struct{ Groups, Nodes []entry }
	}
	err = json.NewDecoder(response.Body).Decode(&status)
	leaders := slices.Compact(status.Data.Groups)
	if err != nil || len(leaders) != 1 || !slices.Equal(status.Data.Nodes, slices.Repeat([]entry{{Role: "voter"}}, 3)) {
		return ""
	}
	return leaders[0].Leader
}
