//go:build e2e

package regions

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// tooOld returns the binary of release 0.8.0, the newest one that does not run beside this version.
func tooOld(t *testing.T) string {
	binary := os.Getenv("VARVE_TOO_OLD")
	if binary == "" {
		t.Skip("VARVE_TOO_OLD names no binary")
	}
	t.Parallel()
	return binary
}

// upgrade starts a stopped node with the binary under test.
func (n *node) upgrade() {
	n.Binary = processtest.Binary(n.t)
	n.start()
}

// folderSum covers the names, times and contents of all files of a stopped node.
func (n *node) folderSum() string {
	sum := sha256.New()
	err := filepath.Walk(n.Folder, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		fmt.Fprintln(sum, path, info.ModTime())
		if info.IsDir() {
			return nil
		}
		content, err := os.ReadFile(path)
		sum.Write(content)
		return err
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return string(sum.Sum(nil))
}

func TestAClusterSkipsReleasesOnlyWhileItIsStopped(t *testing.T) {
	old := tooOld(t)
	nodes := planNodes(t, site{name: "c", size: 3})
	for _, n := range nodes {
		n.Binary = old
		n.start()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	first, second, last := nodes[0], nodes[1], nodes[2]
	first.Cluster.Leader("samples")
	first.Insist(http.MethodPost, "/api/v1/import/prometheus", "before 1", "")

	// A rolling upgrade ends at its first node, which then runs the old release again.
	first.stop()
	before := first.folderSum()
	first.Binary = processtest.Binary(t)
	refused := processtest.Command(t.Context(), first.Binary, first.Arguments()...)
	out, _ := refused.CombinedOutput() // The exit code tells.
	t.Logf("%s", out)
	if refused.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "release by release to 0.9.0 first") {
		t.Fatalf("the start ends with %s", refused.ProcessState)
	}
	if first.folderSum() != before {
		t.Error("the refused start has changed the folder")
	}
	first.Binary = old
	first.start()
	first.AwaitReady()

	// All nodes stop, and two return with this version. The third is down, and blocks nothing.
	for _, n := range nodes {
		n.Kill()
	}
	first.upgrade()
	second.upgrade()
	second.Insist(http.MethodGet, "/api/v1/query?query=before", "", `"1"]`)
	second.Insist(http.MethodPut, "/api/v1/views/new", `{"panels":[{"title":"Old","queries":["before"]}]}`, "")

	// It returns with the old release. The others go on, and send it nothing.
	last.start()
	first.Insist(http.MethodGet, "/api/v1/status/cluster", "", "It refuses c-n3 (version ")
	first.Insist(http.MethodPut, "/kv/v1/plain/beside", "kept", "")
	time.Sleep(15 * time.Second)
	if status, reply := last.Do(http.MethodGet, "/kv/v1/plain/beside?stale=1h", ""); status == http.StatusOK {
		t.Errorf("the refused node has got the write %q", reply)
	}
	if status, _ := last.Do(http.MethodPut, "/kv/v1/plain/through", "it"); status/100 == 2 {
		t.Error("the refused node has taken a write")
	}
	report, code := first.command("cluster", "status")
	if t.Log(report); code != 3 {
		t.Errorf("the status exits with %d", code)
	}

	last.Kill()
	last.upgrade()
	last.Insist(http.MethodGet, "/kv/v1/plain/beside", "", "kept")
	processtest.Await(t, "the cluster is healthy", func() bool {
		_, code := first.command("cluster", "status")
		return code == 0
	})
}

func TestTheQueuesWaitForARegionThatIsTooOld(t *testing.T) {
	old := tooOld(t)
	w := planRegions(t, site{name: "eu", size: 1}, site{name: "us", size: 1})
	eu, us := w.nodes["eu"][0], w.nodes["us"][0]
	eu.Binary, us.Binary = old, old
	w.each((*node).start)
	w.awaitLinks()
	eu.Insist(http.MethodPost, "/api/v1/import/prometheus", "before 1", "")
	us.Insist(http.MethodGet, "/api/v1/query?query=before", "", `"1"]`)

	eu.stop()
	eu.upgrade()
	for _, n := range []*node{eu, us} {
		n.Insist(http.MethodGet, "/api/v1/status/regions", "", "to 0.9.0 first")
	}
	eu.Insist(http.MethodPost, "/api/v1/import/prometheus", "of_eu 1", "")
	us.Insist(http.MethodPost, "/api/v1/import/prometheus", "of_us 1", "")
	time.Sleep(10 * time.Second)
	report, _ := eu.command("region", "status")
	t.Log(report)
	for n, metric := range map[*node]string{eu: "of_us", us: "of_eu"} {
		if _, reply := n.Do(http.MethodGet, "/api/v1/query?query="+metric, ""); !strings.Contains(reply, `"result":[]`) {
			t.Errorf("over a paused link: %s", reply)
		}
	}

	us.stop()
	us.upgrade()
	eu.Insist(http.MethodGet, "/api/v1/query?query=of_us", "", `"1"]`)
	us.Insist(http.MethodGet, "/api/v1/query?query=of_eu", "", `"1"]`)
	w.each(func(n *node) { n.Insist(http.MethodGet, "/api/v1/gaps", "", `"gaps":[]`) })
}

func TestARegionOfTheLastReleaseStaysLinked(t *testing.T) {
	older := os.Getenv("VARVE_OLDER")
	if older == "" {
		t.Skip("VARVE_OLDER names no older binary")
	}
	w := planRegions(t, site{name: "eu", size: 1}, site{name: "us", size: 1})
	eu, us := w.nodes["eu"][0], w.nodes["us"][0]
	us.Binary = older
	w.each((*node).start)
	w.awaitLinks()
	eu.Insist(http.MethodPost, "/api/v1/import/prometheus", "of_eu 1", "")
	us.Insist(http.MethodPost, "/api/v1/import/prometheus", "of_us 1", "")
	eu.Insist(http.MethodGet, "/api/v1/query?query=of_us", "", `"1"]`)
	us.Insist(http.MethodGet, "/api/v1/query?query=of_eu", "", `"1"]`)
}
