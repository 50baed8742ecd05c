package shardtest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// setAside returns the folders of the stores that a node has set aside.
func (f *fleet) setAside(i int) []string {
	found, err := filepath.Glob(filepath.Join(f.nodes[i].folder, "aside-*"))
	f.must(err)
	return found
}

// digestOf covers the names and bytes of all files below a folder.
func (f *fleet) digestOf(folder string) string {
	sum := sha256.New()
	f.must(filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if fmt.Fprintln(sum, path); err != nil || entry.IsDir() || entry.Name() == "BALLAST" {
			return err
		}
		content, err := os.ReadFile(path)
		fmt.Fprintf(sum, "%s", content)
		return err
	}))
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// readOnly serves a folder as the reference during read, and expects the folder to stay as it is.
func (f *fleet) readOnly(folder string, read func(), flags ...string) {
	f.t.Helper()
	n := f.nodes[reference]
	before := f.digestOf(folder)
	n.folder, n.flags = folder, append(flags, "--read-only")
	f.start(reference)
	f.awaitReady(reference)
	if strings.Contains(f.log.String(), "reload failed") {
		f.t.Error("the start has waited for a reload")
	}
	mirror := f.server(reference).Config().Storage.Path
	read()
	f.stop(reference)
	if _, err := os.Stat(mirror); err == nil || f.digestOf(folder) != before {
		f.t.Errorf("%s has changed, or its mirror is left: %v", folder, err)
	}
}

func TestAShardThatWasGivenUpIsSetAsideAndRead(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	l.flags = append(l.flags, "--storage.partition-width=6h")
	withFleet(t, withRedisListeners(l, 2), func(f *fleet) {
		f.share(false)
		sample, at := f.seriesAt(2), time.Now()
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", sample)
		f.demand(2, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
		f.declareAt(1, "disk", `{"shard":2}`)
		f.declareAt(1, "copied", `{"shard":2,"copies":1}`)
		f.demand(1, http.MethodPut, "/kv/v1/disk/k", "early")
		f.await("a copy", func() bool { return f.ask(2, http.MethodPut, "/kv/v1/copied/k", "own").code/100 == 2 })
		f.demand(1, http.MethodPut, "/kv/docs/shop.c/1", `{"name":"Ann"}`)
		f.demand(1, http.MethodPost, commands+"place?database=shop&shard=2", "")
		redis, key := f.redisAt(2), 0
		f.await("a key of Redis Cluster", func() bool {
			key++
			return redis.here("SET", fmt.Sprint(key), "slotted") == "+OK"
		})
		redis.leave()
		f.backUp(1, place)
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", strings.Replace(sample, " 1\n", fmt.Sprint(" 77 ", at.UnixMilli()+1, "\n"), 1))
		f.demand(1, http.MethodPut, "/kv/v1/disk/k", "late")

		f.kill(2)
		f.await("the end of shard 2", func() bool {
			return f.ask(1, http.MethodPost, commands+"drain?shard=2&lose_data=true", "").code == http.StatusOK
		})
		f.start(2)
		f.awaitSpare(2)
		kept := f.setAside(2)
		if len(kept) != 1 {
			f.t.Fatalf("set aside: %v", kept)
		}
		f.awaitStatus(1, `"setAside":[{"node":"n2",`)
		f.contains("the log", f.log.String(), `msg="a store is set aside" node=n2`, "reason=given-up")

		samples := instant("m[1h]", at.Add(time.Minute))
		f.readOnly(kept[0], func() {
			f.contains("a query", f.get(reference, samples), `"1"]`, `"77"]`, "the store is of shard 2")
			export := f.get(reference, "/api/v1/export?match[]=m&start=0")
			f.contains("an export", export.body+export.header.Get("Varve-Warning"), "77", "of shard 2")
			listed := f.get(reference, "/kv/v1/disk?values=true")
			f.contains("the keys", listed.body+listed.header.Get("Varve-Warning"), "late", "of shard 2")
			f.contains("the copy", f.get(reference, "/kv/v1/copied/k"), "200 own")
			f.contains("the documents", f.get(reference, "/kv/docs/shop.c/_export"), "200 ", "Ann")
			redis := &redisClient{f: f, address: "127.0.0.200:6380"}
			defer redis.leave()
			f.contains("Redis", redis.here("GET", fmt.Sprint(key)), "slotted")
			f.contains("a write of Redis", redis.here("SET", fmt.Sprint(key), "v"), "READONLY")
		}, "--storage.partition-width=1d", "--redis.cluster-listen=127.0.0.200:6380")

		restore := offline.Restore{
			Repository: place, Console: offline.Console{Out: io.Discard, Progress: io.Discard}, Name: backup.Latest,
			Path: f.t.TempDir(), Random: rand.Uint64, Shard: 3,
		}
		f.contains("a shard that the backup lacks", restore.Run(f.t.Context()), "has no shard 3")
		restore.Shard = 2
		f.must(restore.Run(f.t.Context()))
		f.contains("serving it alone", f.serveAlone(restore.Path), "add --read-only")
		f.readOnly(restore.Path, func() {
			f.contains("the backup's samples", f.get(reference, samples), `"1"]]`)
			f.contains("the backup's key", f.get(reference, "/kv/v1/disk/k"), "200 early")
		})

		f.must(os.RemoveAll(kept[0]))
		f.await("a status without the store", func() bool { return len(f.member(1).Status().SetAside) == 0 })
	})
}

func TestOnlyAStoreWhoseDataHasMovedIsDeleted(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}, flags: []string{"--cluster.replace-after=10s"}}, func(f *fleet) {
		f.demand(1, http.MethodPost, commands+"drain?shard=2", "")
		f.awaitSpare(4)
		f.await("a spare", func() bool { return f.ask(1, http.MethodPost, commands+"drain?node=n3", "").code == http.StatusOK })
		f.awaitSpare(3)
		if kept := append(f.setAside(3), f.setAside(4)...); len(kept) > 0 {
			f.t.Errorf("ordinary drains have left %v", kept)
		}
		f.awaitReplaced(1, "N1 N2 N4")
		f.kill(2)
		f.awaitReplaced(1, "N1 N3 N4")
		f.start(2)
		f.awaitSpare(2)
		f.contains("the store of the replaced node", f.setAside(2), "-replaced]")

		// The harness reports a little less than 1 TiB as free.
		f.stop(3)
		f.must(os.Rename(f.setAside(2)[0], filepath.Join(f.nodes[3].folder, filepath.Base(f.setAside(2)[0]))))
		f.start(3)
		f.awaitReady(3)
		f.contains("the overview", f.get(3, "/api/v1/status/overview"), `"reason":"replaced"`)
		f.nodes[3].flags = []string{"--storage.disk-reserve=900GiB"}
		f.stop(3)
		f.start(3)
		f.await("the room", func() bool { return strings.Contains(f.log.String(), "is removed, as the disk needs the room") })
		if kept := f.setAside(3); len(kept) > 0 {
			f.t.Errorf("on a full disk %v is left", kept)
		}
	})
}

func TestAReadOnlyNodeChangesNothing(t *testing.T) {
	const file = "scrape_configs:\n- {job_name: j, scrape_interval: 1s, static_configs: [{targets: ['127.0.0.9:1']}]}\n"
	withFleet(t, layout{shards: []int{1}, flags: []string{"--etcd.listen=127.0.0.1:2379"}}, func(f *fleet) {
		old := time.Now().Add(-72 * time.Hour)
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", fmt.Sprint("m 5 ", old.UnixMilli(), "\n"))
		f.demand(1, http.MethodPut, "/kv/v1/default/k", "v")
		f.demand(1, http.MethodPut, "/kv/spaces/cache", `{"engine":"memory"}`)
		f.demand(1, http.MethodPut, "/kv/v1/cache/k", "held")
		f.demand(1, http.MethodPut, "/kv/docs/shop.c/1", `{"name":"Ann"}`)
		c, err := config.Load(config.Sources{Args: []string{"--read-only", "--storage.path=" + f.nodes[1].folder}})
		f.must(err)
		_, err = server.Open(context.Background(), c, server.Options{KeepMemoryLimit: true, Network: f.network.Host("other", "127.0.0.201")})
		f.contains("a folder in use", err, kv.ErrInUse.Error())

		f.kill(1)
		f.layout.file, f.layout.flags = file, nil
		backups := f.t.TempDir()
		f.readOnly(f.nodes[1].folder, func() {
			for _, write := range []string{
				"POST /api/v1/import/prometheus", "PUT /kv/v1/default/k", "DELETE /kv/spaces/cache", "POST /api/v1/admin/backup",
				"POST /api/v1/admin/tsdb/delete_series?match[]=m", "PUT /kv/docs/shop.c/2", "POST /config/v1/rules/a",
			} {
				method, path, _ := strings.Cut(write, " ")
				f.contains(write, f.ask(reference, method, path, ""), "403 ", "--read-only")
			}
			insert := f.mongoMessage(bson.E{Key: "insert", Value: "c"}, bson.E{Key: "documents", Value: bson.A{bson.M{"name": "Cem"}}})
			f.contains("a write of MongoDB", f.talk(reference, "27017", insert), "--read-only")
			time.Sleep(10 * time.Minute)
			f.contains("MongoDB", f.talk(reference, "27017", f.mongoMessage(bson.E{Key: "find", Value: "c"})), "Ann")
			f.contains("etcd", f.get(reference, "/kv/etcd"), "200 ")
			f.contains("all series", f.get(reference, "/api/v1/series?start=0&match[]={__name__=~\".%2B\"}"), `"data":[{"__name__":"m"}]}`)
			f.contains("the sample", f.get(reference, instant("m", old.Add(time.Second))), `"5"]`)
			f.contains("the key", f.get(reference, "/kv/v1/default/k"), "200 v")
			f.contains("the key in memory", f.get(reference, "/kv/v1/cache/k"), "200 held")
		}, "--cluster.join=127.0.0.200:7481", "--retention.time=1d", "--retention.grace=0", "--backup.to="+backups,
			"--self-scrape.interval=1s", "--mongo.listen=127.0.0.200:27017", "--etcd.listen=127.0.0.200:2379")
		if made, _ := os.ReadDir(backups); len(made) > 0 {
			f.t.Errorf("the repository has %v", made)
		}
		f.layout.file = ""
		f.start(1)
		f.awaitReady(1)
		f.contains("the member afterwards", f.get(1, "/kv/v1/default/k"), "200 v")
	})
}

func TestAReadOnlyShardWaitsForNoTransaction(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, flags: []string{"--cluster.clock-offset-max=1s"}}, func(f *fleet) {
		f.declareAt(1, "b", `{"shard":2}`)
		f.demand(1, http.MethodPut, "/kv/v1/a/k", "before")
		time.Sleep(2 * time.Second)
		var client sync.WaitGroup
		client.Go(func() {
			f.ask(2, http.MethodPost, "/kv/txn", withCommitWait(transactionOf(putIn("a", "k", 1), putIn("b", "k", 1))))
		})
		time.Sleep(500 * time.Millisecond)
		f.isolate(true, 2)
		client.Wait()
		f.stop(1, 2)
		f.readOnly(f.nodes[1].folder, func() {
			r := f.get(reference, "/kv/v1/a/k")
			f.contains("the locked key", r.String()+r.header.Get("Varve-Warning"), "200 before", "of shard 1", "their writes may be missing")
		})
	})
}
