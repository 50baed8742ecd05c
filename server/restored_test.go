package server

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/server/config"
)

// places is what clients remember of a history, each as the address at which they go on.
type places struct{ keys, laterKeys, documents, page, topic string }

// firstEventID returns the place at which a stream of events begins.
func (n *testNode) firstEventID(path string) string {
	n.t.Helper()
	response, err := http.Get(n.url(path))
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
			return id
		}
	}
	n.t.Fatalf("%s: %s without an id", path, response.Status)
	return ""
}

// writeEach writes keys, documents and messages, and returns the id of the last message.
func (n *testNode) writeEach(name string, count int) (id string) {
	n.t.Helper()
	for i := range count {
		key := fmt.Sprint(name, i)
		n.answered(201, "PUT", "/kv/v1/config/"+key, "v")
		n.answered(201, "POST", "/kv/docs/users", `{"_id":"`+key+`"}`)
		id = mustDecode[struct{ ID string }](n.t, n.do("POST", "/kv/topics/orders/messages", key).body).ID
	}
	return id
}

// beginHistory writes what the backup holds.
func (n *testNode) beginHistory() {
	n.t.Helper()
	n.answered(201, "PUT", "/kv/spaces/config", `{"watch":true}`)
	n.writeEach("kept", 3)
}

// continueHistory writes count times, also to a keyspace that the backup lacks.
func (n *testNode) continueHistory(name string, count int) places {
	n.t.Helper()
	id := n.writeEach(name, count)
	n.answered(201, "PUT", "/kv/spaces/later", `{"watch":true}`)
	n.answered(201, "PUT", "/kv/v1/later/k", "v")
	watch := func(path string) string { return path + "?after=" + n.firstEventID(path) }
	next := mustDecode[struct{ Cursor string }](n.t, n.get("/kv/docs/users?limit=1").body).Cursor
	return places{
		keys: watch("/kv/watch/config"), laterKeys: watch("/kv/watch/later"), documents: watch("/kv/docs/users/_watch"),
		page: "/kv/docs/users?limit=1&cursor=" + url.QueryEscape(next), topic: "/kv/topics/orders/messages?after=" + id,
	}
}

// wantPlaces checks whether the node takes places, or tells their clients to begin anew.
func (n *testNode) wantPlaces(what string, p places, valid bool) {
	n.t.Helper()
	code := http.StatusGone
	if valid {
		code = http.StatusOK
	}
	for _, path := range []string{p.keys, p.laterKeys, p.documents, p.page} {
		n.get(path).want(n.t, what+": "+path, code, "")
	}
	if a := n.get(p.topic); a.code != http.StatusOK || strings.Contains(a.body, `"missed":true`) == valid {
		n.t.Errorf("%s: %s: %d %s", what, p.topic, a.code, a.body)
	}
}

func TestRestoredStoreUsesNoPositionAgain(t *testing.T) {
	now := running()
	set := func(c *config.Config, o *Options) { c.Web.EnableAdminAPI, o.Now = true, now }
	folder := t.TempDir()
	n := startFull(t, folder, set)
	n.beginHistory()
	first, second := restoredCopy(n), restoredCopy(n)
	var taken struct{ Name string }
	n.do("POST", "/api/v1/admin/tsdb/snapshot", "").data(t, &taken)
	snapshot := filepath.Join(folder, config.SnapshotFolder, taken.Name)
	checked(t, snapshot) // opening it must not hide what it is
	ended := []places{n.continueHistory("lost", 2)}
	n.stop()
	n = startFull(t, folder, set)
	n.wantPlaces("restart", ended[0], true)
	n.stop()
	for i, folder := range []string{first, second, snapshot} {
		n := startFull(t, folder, set)
		own := n.continueHistory("new", 5)
		n.stop()
		n = startFull(t, folder, set)
		n.wantPlaces(fmt.Sprint("own places of restore ", i), own, true)
		for j, p := range ended {
			n.wantPlaces(fmt.Sprint("restore ", i, ", history ", j), p, false)
		}
		n.get(ended[0].topic).want(t, "messages since the restore", 200, `"data":"new0"`)
		n.stop()
		checked(t, folder)
		ended = append(ended, own)
	}
}

func TestCopiedFolderUsesNoPositionAgain(t *testing.T) {
	now := running()
	set := func(_ *config.Config, o *Options) { o.Now = now }
	folder, older := t.TempDir(), t.TempDir()
	if !copied.Noticed(folder) {
		t.Skip("the file system hides copies")
	}
	n := startFull(t, folder, set)
	n.beginHistory()
	n.stop()
	if err := os.CopyFS(older, os.DirFS(folder)); err != nil {
		t.Fatal(err)
	}
	n = startFull(t, folder, set)
	lost := n.continueHistory("lost", 2)
	n.stop()
	n = startFull(t, older, set)
	own := n.continueHistory("new", 5)
	n.stop()
	n = startFull(t, older, set)
	n.wantPlaces("own places", own, true)
	n.wantPlaces("places of the original", lost, false)
}

func TestCleanStopLeavesNothingInTheLog(t *testing.T) {
	folder := t.TempDir()
	set := func(*config.Config, *Options) {}
	n := startFull(t, folder, set)
	n.beginHistory()
	n.answered(204, "POST", "/api/v1/import/prometheus", "kept 17")
	n.stop()
	logs, _ := filepath.Glob(filepath.Join(folder, config.StoreFolder, "*.log"))
	for _, path := range logs {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	checked(t, folder)
	n = startFull(t, folder, set)
	n.get("/kv/v1/config/kept2").want(t, "a key", 200, "v")
	n.get("/api/v1/query?query=kept").want(t, "a sample", 200, `"17"`)
}

func TestBackupIntoTheDataFolder(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, folder, func(*config.Config, *Options) {})
	var out bytes.Buffer
	err := backupOf(n, filepath.Join(folder, config.StoreFolder, "x"), &out).Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "lost with the data") {
		t.Errorf("into the store: %v", err)
	}
	err = backupOf(n, filepath.Join(folder, "x"), &out).Run(t.Context())
	if err != nil || !strings.Contains(out.String(), "lost with the data") {
		t.Errorf("beside the store: %v, %s", err, &out)
	}
}

func TestRestoredStoreFoundsCluster(t *testing.T) {
	now := running()
	found := func(folder string) []*testNode {
		return startCluster(t, func(name string, c *config.Config, o *Options) {
			if o.Now = now; name == "a" {
				c.Storage.Path = folder
			}
		}).nodes
	}
	folder := t.TempDir()
	single := startFull(t, folder, func(_ *config.Config, o *Options) { o.Now = now })
	single.beginHistory()
	single.stop()
	nodes := found(folder)
	for _, n := range nodes { // a copy of a member's store is no restore
		n.answered(200, "GET", "/kv/watch/config?after=2", "")
	}
	restored := restoredCopy(nodes[1])
	lost := nodes[0].continueHistory("lost", 2)
	for _, n := range nodes {
		n.stop()
	}
	nodes = found(restored)
	own := nodes[0].continueHistory("new", 5)
	for i, n := range nodes {
		n.wantPlaces(fmt.Sprint("own places at node ", i), own, true)
		n.wantPlaces(fmt.Sprint("node ", i), lost, false)
		if _, err := os.Stat(filepath.Join(n.Config().Storage.Path, config.StoreFolder, "RESTORED")); err == nil {
			t.Errorf("node %d keeps the mark of a restore", i)
		}
	}
}

func TestPagesCountKeysOfOtherTypes(t *testing.T) {
	n := startFull(t, t.TempDir(), withRedis)
	r := n.redis()
	for i := range 20 {
		r.want(fmt.Sprintf("SET s%d v", i), "OK").want(fmt.Sprintf("HSET h%d f v", i), ":1").want(fmt.Sprintf("RPUSH l%d v", i), ":1")
	}
	for prefix, want := range map[string][2]int{"": {20, 40}, "h": {0, 20}, "s": {20, 0}} {
		var got [2]int
		for after, more := "", true; more; more = after != "" {
			page := mustDecode[struct {
				Rows    []any
				Next    string
				Omitted int
			}](t, n.get("/kv/v1/redis:0?limit=3&prefix="+prefix+"&after="+after).body)
			got, after = [2]int{got[0] + len(page.Rows), got[1] + page.Omitted}, page.Next
		}
		if got != want {
			t.Errorf("prefix %q: got %v rows and omitted keys, want %v", prefix, got, want)
		}
	}
}
