//go:build e2e

package mongo

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	driver "go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/internal/sleep"
)

func TestWatchersReconnectAfterARestart(t *testing.T) {
	n := processtest.NewNode(t, "--self-scrape.interval=0s")
	address := n.Listen("--mongo.listen")
	n.Start()
	n.AwaitReady()
	w := startWatchers(t, "mongodb://"+address)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		stopNode(t, n, signal)
		n.Start()
		n.AwaitReady()
		w.expectAll("the node was " + signal.String())
	}
}

func TestWatchersFollowTheLeader(t *testing.T) {
	t.Run("replica set", func(t *testing.T) { loseLeaders(t, "rs") })
	if seeds.Long() {
		t.Run("routers", func(t *testing.T) { loseLeaders(t, "") })
	}
}

// loseLeaders keeps each former leader stopped until all clients work again.
func loseLeaders(t *testing.T, set string) {
	c := processtest.NewCluster(t, 3, "--self-scrape.interval=0s")
	hosts := strings.Join(c.Listen("--mongo.listen"), ",")
	url := "mongodb://" + hosts
	var flags []string
	if set != "" {
		flags = []string{"--mongo.replica-set=" + set, "--mongo.replica-set-hosts=" + hosts}
		url += "/?replicaSet=" + set
	}
	c.Start(flags...)
	c.Leader("samples", "keyspaces") // It waits until all three vote.
	w := startWatchers(t, url)
	lose := func(signal syscall.Signal) *processtest.Node {
		leader := c.Nodes[c.Leader("samples", "keyspaces")]
		stopNode(t, leader, signal)
		w.expectAll("the leader was " + signal.String())
		return leader
	}
	if seeds.Long() {
		lose(syscall.SIGTERM).Start(flags...)
		c.AwaitWrites()
	}
	lose(syscall.SIGKILL)
}

func stopNode(t *testing.T, n *processtest.Node, signal syscall.Signal) {
	if !n.Stop(signal, patience) {
		t.Fatalf("%s has not stopped", n.Name)
	}
}

// watchers are clients with a change stream on test.steps. Each one writes its last step to test.seen,
// and 0 when it starts. A driver retries only once, so after an error a watcher prints it and opens
// its stream again. It never replaces its client.
type watchers struct {
	t      *testing.T
	db     *driver.Database
	counts map[string]int // by driver
	step   int
}

func startWatchers(t *testing.T, url string) *watchers {
	few, many := seeds.Count(t, "VARVE_WATCHERS", 3, 20), seeds.Count(t, "VARVE_NODE_WATCHERS", 0, 500)
	w := &watchers{t: t, db: openDatabase(t, url), counts: map[string]int{"go": few, "python": few}}
	if many > 0 {
		installModules(t)
		w.counts["node"] = many
	}
	const perProcess = 100 // On a busy machine, one event loop with more clients misses their timeouts.
	for first := 0; first < many; first += perProcess {
		startProgram(t, "node", "programs/watchers.mjs", url, strconv.Itoa(first), strconv.Itoa(min(perProcess, many-first)))
	}
	startProgram(t, "/usr/bin/python3", "programs/watchers.py", url, strconv.Itoa(few))
	for client := range few {
		watcher := goWatcher{db: openDatabase(t, url), name: fmt.Sprint("go ", client)}
		var running sync.WaitGroup
		running.Go(func() { watcher.run(t) })
		t.Cleanup(running.Wait)
	}
	w.awaitStep("the clients have started", time.Now())
	return w
}

func startProgram(t *testing.T, path string, arguments ...string) {
	p := processtest.Start(t, path, arguments...)
	t.Cleanup(func() { t.Logf("%s saw %d errors", path, strings.Count("\n"+p.Output(), "\nclient ")) })
}

func openDatabase(t *testing.T, url string) *driver.Database {
	client, err := driver.Connect(options.Client().ApplyURI(url))
	mustWork(t, err)
	t.Cleanup(func() { _ = client.Disconnect(t.Context()) }) // The context has ended, so it waits for no stopped node.
	return client.Database("test")
}

// expectAll writes the next step, which every client has to confirm.
func (w *watchers) expectAll(event string) {
	began := time.Now()
	w.step++
	processtest.Await(w.t, "the step is written", func() bool {
		_, err := w.db.Collection("steps").InsertOne(w.t.Context(), bson.M{"_id": w.step})
		return err == nil || driver.IsDuplicateKeyError(err)
	})
	w.awaitStep(event, began)
}

func (w *watchers) awaitStep(event string, began time.Time) {
	for _, name := range []string{"go", "python", "node"} {
		var count int64
		var err error
		if !processtest.Eventually(func() bool {
			count, err = w.db.Collection("seen").CountDocuments(w.t.Context(), bson.M{"driver": name, "step": w.step})
			return err == nil && int(count) == w.counts[name]
		}) {
			w.t.Fatalf("%s: only %d of %d %s clients work (last error: %v)", event, count, w.counts[name], name, err)
		}
		w.t.Logf("%s: all %d %s clients work within %.1f s", event, count, name, time.Since(began).Seconds())
	}
}

type goWatcher struct {
	db    *driver.Database
	name  string
	token bson.Raw // of the last confirmed step
}

func (w *goWatcher) run(t *testing.T) {
	for ctx := t.Context(); ctx.Err() == nil; sleep.For(ctx, 100*time.Millisecond) {
		if err := w.watch(ctx); ctx.Err() == nil {
			t.Logf("%s: %v", w.name, err)
		}
	}
}

func (w *goWatcher) watch(ctx context.Context) error {
	from := options.ChangeStream()
	if w.token != nil {
		from.SetResumeAfter(w.token)
	}
	stream, err := w.db.Collection("steps").Watch(ctx, bson.A{}, from)
	if err != nil {
		return err
	}
	defer stream.Close(ctx)
	if w.token == nil {
		if err := w.confirm(ctx, 0, stream.ResumeToken()); err != nil {
			return err
		}
	}
	for stream.Next(ctx) {
		if err := w.confirm(ctx, stream.Current.Lookup("documentKey", "_id").AsInt64(), stream.ResumeToken()); err != nil {
			return err
		}
	}
	return stream.Err()
}

func (w *goWatcher) confirm(ctx context.Context, step int64, token bson.Raw) error {
	seen := bson.M{"driver": "go", "step": step}
	_, err := w.db.Collection("seen").ReplaceOne(ctx, bson.M{"_id": w.name}, seen, options.Replace().SetUpsert(true))
	if err == nil {
		w.token = token
	}
	return err
}
