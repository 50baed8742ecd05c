package monitors

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/discovery"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/kubefake"
	"github.com/varve-db/varve/rules"
)

// node is a Set between a fake API server and a record of what it puts in force.
type node struct {
	*Set
	t       *testing.T
	api     *kubefake.Server
	options Options
	stop    func()

	mu      sync.Mutex
	inForce map[string]string // the path of a job, or the first expression of a PrometheusRule
	changes []string
	listed  bool
}

func newNode(t *testing.T) *node {
	n := &node{t: t, api: kubefake.New(t), options: Options{Folder: t.TempDir(), Pause: time.Millisecond}, stop: func() {}}
	t.Cleanup(func() { n.stop() })
	return n
}

// open stops the Set before, and loads the folder.
func (n *node) open() {
	n.stop()
	n.inForce = map[string]string{}
	n.Set = Open(n, n, n, Settings{}, n.options)
}

func (n *node) start() {
	n.open()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(ctx) })
	n.stop = func() {
		cancel()
		running.Wait()
	}
}

func (n *node) Connect() (*http.Client, string, error) { return n.api.Client(), n.api.URL, nil }

func (*node) Discovery(string, string, bool) discovery.Config { return discovery.StaticConfig{} }

func (*node) AddedTargets(string) (int, string) { return 1, "" }

func (n *node) SetAdded(name string, job *scrape.AddedJob) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changes = append(n.changes, name)
	delete(n.inForce, name)
	if job != nil {
		n.inForce[name] = job.Config.MetricsPath
	}
}

func (n *node) SetObjects(changes map[string]*rules.Object, listed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listed = listed
	for source, o := range changes {
		n.changes = append(n.changes, source)
		delete(n.inForce, source)
		if o != nil && len(o.Groups) > 0 {
			n.inForce[source] = o.Groups[0].Rules[0].Expr
		}
	}
}

func (n *node) takeChanges() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	taken := n.changes
	n.changes = nil
	return taken
}

func (n *node) rulesAreListed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.listed
}

// state lists what is in force, and then the refused objects.
func (n *node) state() string {
	var lines []string
	objects := n.Report().Objects
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(n.inForce)) {
		lines = append(lines, name+"="+n.inForce[name])
	}
	for _, o := range objects {
		if o.Refusal != "" {
			lines = append(lines, "refused:"+o.Name)
		}
	}
	return strings.Join(lines, " ")
}

func (n *node) await(what string, done func() bool) {
	n.t.Helper()
	for until := time.Now().Add(time.Minute); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(until) {
			n.t.Fatalf("waited for %s; the state is %q, and the report %+v", what, n.state(), n.Report())
		}
	}
}

func (n *node) expect(state ...string) {
	n.t.Helper()
	want := strings.Join(state, " ")
	n.await(want, func() bool { return n.state() == want })
}

func (n *node) expectWatches(states ...State) {
	n.t.Helper()
	n.await(fmt.Sprint(states), func() bool {
		return slices.EqualFunc(n.Report().Watches, states, func(w Watch, s State) bool { return w.State == s })
	})
}

// monitor returns a ServiceMonitor of the namespace shop with an endpoint for each path. A path may go on with further fields.
func monitor(name string, paths ...string) kubefake.Object {
	var endpoints []string
	for _, path := range paths {
		endpoints = append(endpoints, `{"port":"http","path":"`+path+`"}`)
	}
	return kubefake.Object{Kind: "ServiceMonitor", Namespace: "shop", Name: name, Fields: `"spec":{"endpoints":[` + strings.Join(endpoints, ",") + `]}`}
}

// unsupported is the rest of a path with a field that Varve lacks.
const unsupported = `","proxyUrl":"http://proxy`

func rule(name, expr string) kubefake.Object {
	spec := fmt.Sprintf(`"spec":{"groups":[{"name":"g","rules":[{"alert":"A","expr":%q}]}]}`, expr)
	return kubefake.Object{Kind: "PrometheusRule", Namespace: "shop", Name: name, Fields: spec}
}
