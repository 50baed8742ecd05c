package twin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/util/osutil"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
)

// varve is one node or a cluster.
type varve struct {
	w       *twins
	outside *outside
	client  *http.Client
	nodes   []*node
	far     []*node // the single node of the second region, if there is one
	killed  bool    // a node was
	// alone are the milliseconds at which the leaders lost their majority before a stop.
	alone []int64
	// due has the next round of each group at the last stop.
	due    map[string]time.Time
	missed []missedRounds
}

type node struct {
	name, host string
	second     bool // it is of shard 2, or a spare for it
	// Of the running process; served is nil while there is none.
	sockets sockets
	process *server.Node
	served  chan error
}

func (w *twins) newVarve() *varve {
	v := &varve{w: w, outside: w.openOutside("varve")}
	v.client = newClient(v.outside.network.Host("operator", "127.0.1.2"))
	v.addNodes(w.settings.nodes)
	if w.settings.regions {
		v.addRegion()
	}
	return v
}

func (v *varve) addNodes(count int) (added []*node) {
	for range count {
		i := len(v.nodes) + 1
		v.nodes = append(v.nodes, &node{name: fmt.Sprint("node", i), host: fmt.Sprint("127.0.0.", i), second: i > v.w.settings.nodes})
	}
	return v.nodes[len(v.nodes)-count:]
}

func (v *varve) sharded() bool { return len(v.nodes) > v.w.settings.nodes }

func (v *varve) arguments(n *node) []string {
	f := &v.w.files
	args := slices.Concat([]string{
		"--storage.path=" + n.name, "--storage.memory=256MiB", "--storage.disk-reserve=0", "--retention.time=1000d",
		"--http.listen=" + n.host + ":7480", "--web.external-url=" + externalURL, "--web.enable-admin-api", "--web.enable-lifecycle",
		"--self-scrape.interval=0", "--ha.replica-label=prometheus_replica", "--ha.failover=45s",
		"--otlp.native-deltas",
	}, v.w.settings.flags, v.regionFlags(n))
	if n.host == farHost {
		return append(args, "--config.file="+f.path("far.yml"))
	}
	args = append(args, "--config.file="+f.path("varve.yml"), "--alertmanager.config.file="+f.path("alertmanager.yml"))
	if len(v.nodes) == 1 {
		return args
	}
	var all []string
	for _, other := range v.nodes[:v.w.settings.nodes] {
		all = append(all, other.host+":7481")
	}
	return append(args, "--cluster.join="+strings.Join(all, ","), "--cluster.name="+n.name,
		"--cluster.listen="+n.host+":7481", "--cluster.address="+n.host+":7481", fmt.Sprint("--cluster.spare=", n.second))
}

// start returns when the nodes are ready.
func (v *varve) start(nodes ...*node) {
	v.launch(nodes...)
	v.awaitReady(nodes...)
}

func (v *varve) launch(nodes ...*node) {
	for _, n := range nodes {
		sources := config.Sources{Args: v.arguments(n), ReadFile: os.ReadFile}
		load := func() (config.Config, error) { return config.Load(sources) }
		c, err := load()
		v.w.must(err)
		host, err := osutil.GetFQDN() // Prometheus takes the instants of scrapes from it
		v.w.must(err)
		n.sockets = newSockets(v.outside.network.Host(n.name, n.host))
		n.process, err = server.Open(context.Background(), c, server.Options{
			Network: n.sockets, Reload: load, Log: v.w.logger(n.name), KeepMemoryLimit: true, ScrapeHost: host, CacheCostMin: -1,
			Disk: func(string) (used, total int64) { return 0, 1 << 40 }, Random: seeds.Global,
		})
		v.w.must(err)
		process, served := n.process, make(chan error, 1)
		n.served = served
		go func() { served <- process.Serve(context.Background()) }()
	}
}

func (v *varve) awaitReady(nodes ...*node) {
	for _, n := range nodes {
		select {
		case <-n.process.Ready():
		case err := <-n.served:
			n.served = nil
			v.w.t.Fatalf("%s ended: %v", n.name, err)
		case <-time.After(beat):
			v.w.t.Fatalf("%s is not ready after %s", n.name, beat)
		}
	}
}

func (v *varve) stop(nodes ...*node) {
	for _, n := range nodes {
		n.process.Quit()
	}
	for _, n := range nodes {
		if err := n.wait(); err != nil {
			v.w.t.Errorf("stop %s: %v", n.name, err)
		}
	}
}

func (n *node) wait() error {
	err := <-n.served
	n.served = nil
	n.sockets.end()
	synctest.Wait()
	return err
}

// kill leaves what kill -9 does: the files of this moment and closed sockets. The node's
// goroutines end on a folder that is then thrown away.
func (v *varve) kill(nodes ...*node) {
	v.killed = true
	synctest.Wait()
	for _, n := range nodes {
		v.w.must(os.CopyFS(n.name+".killed", os.DirFS(n.name)))
	}
	for _, n := range nodes {
		n.sockets.end()
	}
	synctest.Wait()
	for _, n := range nodes {
		n.process.Quit()
	}
	for _, n := range nodes {
		_ = n.wait()                                           // it has lost its listeners
		born := filepath.Join(config.StoreFolder, copied.File) // Else the node notices the copy.
		v.w.must(os.Rename(filepath.Join(n.name, born), filepath.Join(n.name+".killed", born)))
		v.w.must(os.RemoveAll(n.name))
		v.w.must(os.Rename(n.name+".killed", n.name))
	}
}

func (v *varve) running() []*node {
	return slices.DeleteFunc(slices.Clone(v.nodes), func(n *node) bool { return n.served == nil })
}

// roles waits until a running node leads the samples' log of each shard.
func (v *varve) roles() (leaders, followers []*node) {
	for _, n := range v.running() {
		if len(leaders) == 0 || n.second != leaders[len(leaders)-1].second {
			leaders = append(leaders, v.leaderOf(n))
		}
		if !slices.Contains(leaders, n) {
			followers = append(followers, n)
		}
	}
	return leaders, followers
}

func (v *varve) leaderOf(asked *node) *node {
	running := v.running()
	if len(v.nodes) == 1 {
		return asked
	}
	for began := time.Now(); time.Since(began) < beat; time.Sleep(100 * time.Millisecond) {
		var status struct {
			Data struct {
				Groups []struct{ Name, Leader string }
			}
		}
		v.w.must(json.Unmarshal(v.call(asked, "GET", "/api/v1/status/cluster", nil), &status))
		for _, g := range status.Data.Groups {
			if i := slices.IndexFunc(running, func(n *node) bool { return n.name == g.Leader }); i >= 0 && g.Name == "samples" {
				return running[i]
			}
		}
	}
	v.w.t.Fatalf("no node leads after %s", beat)
	return nil
}

// awaitWrites waits until a new cluster is complete.
func (v *varve) awaitWrites() {
	for _, n := range v.running() {
		for began := time.Now(); time.Since(began) < beat; time.Sleep(100 * time.Millisecond) {
			if status, _ := v.request(n, "POST", "/api/v1/import", nil); status != http.StatusServiceUnavailable {
				break
			}
		}
	}
}

// any returns the running nodes in turn.
func (v *varve) any() *node {
	running := v.running()
	v.w.requests++
	return running[v.w.requests%len(running)]
}

// request takes headers as pairs of a name and a value.
func (v *varve) request(n *node, method, path string, body []byte, headers ...string) (status int, answer []byte) {
	r, err := http.NewRequest(method, "http://"+n.host+":7480"+path, bytes.NewReader(body))
	v.w.must(err)
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response, err := v.client.Do(r)
	v.w.must(err)
	defer response.Body.Close()
	answer, err = io.ReadAll(response.Body)
	v.w.must(err)
	v.refuseGaps(n, path, gap.Parse(response.Header.Get(gap.Header)+","+response.Trailer.Get(gap.Header)))
	return response.StatusCode, answer
}

// call is a request that has to succeed.
func (v *varve) call(n *node, method, path string, body []byte, headers ...string) []byte {
	status, answer := v.request(n, method, path, body, headers...)
	if status/100 != 2 {
		v.w.t.Fatalf("%s %s at %s: %d %s", method, path, n.name, status, answer)
	}
	return answer
}
