package rules

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local/backend"
	"github.com/varve-db/varve/tsdb"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// disk is a store that can be full, or apply batches without confirming them.
type disk struct {
	*memkv.Store
	full, unconfirmed atomic.Bool
	reserve           atomic.Bool // A full disk still has its reserve.
	writes            atomic.Int64
}

func (d *disk) Apply(b *kv.Batch, durability kv.Durability) error {
	if d.full.Load() && (!d.reserve.Load() || !b.Relieves()) {
		return kv.ErrFull
	}
	d.writes.Add(1)
	if err := d.Store.Apply(b, durability); err != nil || !d.unconfirmed.Load() {
		return err
	}
	return kv.ErrUnconfirmed
}

// node is a ruler over a real database and engine. Four queries are special: "switch" returns one
// sample while the switch is on, "defect" panics, "damaged" warns, and "slow" takes 150 seconds.
type node struct {
	backend.Rules
	*Ruler
	t        testing.TB
	disk     *disk
	folder   string
	files    []string
	options  Options
	peers    Peers
	parser   definition.Parser
	registry *prometheus.Registry
	stop     func()
	broken   error // of the last reload
	gaps     *gaps.Keeper
	atStart  func() // publishes gaps; may be nil

	on, failing, cutOff atomic.Bool
	group               leadtest.Group
	skew                atomic.Int64

	sentMu sync.Mutex
	sent   []delivery
}

// delivery is an alert that was sent, as firing or as resolved.
type delivery struct {
	*notifier.Alert
	kind string
	at   time.Time
}

func newNode(t testing.TB) *node {
	n := &node{t: t, disk: &disk{Store: memkv.New(memkv.Options{})}, folder: t.TempDir(), stop: func() {}}
	n.files = []string{filepath.Join(n.folder, "*.yml")}
	n.group.Lead()
	n.options = Options{
		ResendDelay: time.Minute, WarmUp: 2 * time.Minute, Group: &n.group,
		Now: func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
		Send: func(_ series.TenantID, alerts ...*notifier.Alert) {
			n.sentMu.Lock()
			defer n.sentMu.Unlock()
			for _, a := range alerts {
				kind := "firing"
				if a.ResolvedAt(n.options.Now()) {
					kind = "resolved"
				}
				n.sent = append(n.sent, delivery{a, kind, n.options.Now()})
			}
		},
		Confirm: func(context.Context) error {
			if n.cutOff.Load() {
				return kv.ErrNotLeader
			}
			return nil
		},
	}
	t.Cleanup(func() { n.stop() })
	return n
}

// simulate runs a test on a fake clock, with a started node whose switch is on.
func simulate(t *testing.T, test func(t *testing.T, n *node)) {
	bubble.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.on.Store(true)
		n.start()
		test(t, n)
	})
}

func (n *node) start() {
	db, err := tsdb.Open(n.t.Context(), n.disk, tsdb.Options{Now: n.options.Now})
	must(n.t, err)
	n.Rules, n.registry = backend.NewRules(db, time.Minute), prometheus.NewRegistry()
	n.options.Registerer = n.registry
	keeper := gaps.New(gaps.Options{Rows: n.disk, Group: lead.Alone, Now: n.options.Now, Log: slog.New(slog.DiscardHandler)})
	n.gaps = keeper
	n.options.Gaps.Keeper = gaps.ForRules{Keeper: keeper}
	n.options.Gaps.Publish = keeper.Publish
	db.OnFull(keeper.Full)
	n.options.Gaps.Lookback = n.Engine().Lookback()
	n.options.Gaps.Changes = func(_ context.Context, id series.TenantID, _ time.Time) (Changes, error) { return db.Changes(id), nil }
	if n.atStart != nil {
		n.atStart()
	}
	n.Ruler = New(n, n.disk, n.options)
	n.reload()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- n.Run(ctx) }()
	go func() { ended <- keeper.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		must(n.t, <-ended)
		must(n.t, <-ended)
		must(n.t, db.Close())
	})
}

func (n *node) reload() {
	n.broken = n.Apply(Settings{Files: n.files, Peers: n.peers, Parser: n.parser})
}

func (n *node) restart(downMinutes int) {
	n.stop()
	n.wait(downMinutes)
	n.start()
}

// wait lets each group with the default interval run exactly so many rounds.
func (n *node) wait(minutes int) {
	time.Sleep(time.Duration(minutes) * time.Minute)
	synctest.Wait()
}

func (n *node) Query(ctx context.Context, id series.TenantID, text string, at time.Time) (promql.Vector, int64, []string, error) {
	switch {
	case text == "defect":
		panic("a defect of the engine")
	case text == "damaged":
		return nil, 0, []string{"samples are damaged at " + at.String()}, nil
	case text == "slow":
		time.Sleep(150 * time.Second)
	case text == "switch" && n.failing.Load():
		text = "switch("
	case text == "switch" && n.on.Load():
		text = `label_replace(vector(1), "host", "a", "", "")`
	}
	return n.Rules.Query(ctx, id, text, at)
}

func (n *node) put(e Edit, group, rules string) error {
	e.Namespace = "x"
	draft, err := n.Parse(e.Namespace, fmt.Appendf(nil, "{name: %s, rules: [%s]}", group, rules))
	if err == nil {
		_, err = n.Put(e, draft)
	}
	return err
}

// define stores rules as the group g.
func (n *node) define(rules string) { n.t.Helper(); must(n.t, n.put(Edit{}, "g", rules)) }

func (n *node) path(name string) string { return filepath.Join(n.folder, name) }

func (n *node) writeFile(name, rules string) {
	must(n.t, os.WriteFile(filepath.Join(n.folder, name), []byte("groups: [{name: g, rules: ["+rules+"]}]"), 0o600))
}

func (n *node) groups() []status.Group {
	report, err := n.Report(series.DefaultTenant)
	must(n.t, err)
	return report.Groups
}

func (n *node) takeSent() (sent []delivery) {
	n.sentMu.Lock()
	defer n.sentMu.Unlock()
	sent, n.sent = n.sent, nil
	return sent
}

// expect waits, then checks the states of all alerts and the kinds that were sent since the last call.
func (n *node) expect(minutes int, states, sent string) []delivery {
	n.t.Helper()
	n.wait(minutes)
	var gotStates, gotSent []string
	for _, g := range n.groups() {
		for _, a := range g.Alerts() {
			gotStates = append(gotStates, a.State)
		}
	}
	alerts := n.takeSent()
	for _, a := range alerts {
		gotSent = append(gotSent, a.kind)
	}
	if s, k := strings.Join(gotStates, " "), strings.Join(slices.Compact(gotSent), " "); s != states || k != sent {
		n.t.Fatalf("alerts are %q and %q was sent; want %q and %q", s, k, states, sent)
	}
	return alerts
}

// wantSeries checks how many series a query returns now.
func (n *node) wantSeries(text string, want int) {
	n.t.Helper()
	if got, _, _, err := n.Query(n.t.Context(), series.DefaultTenant, text, time.Now()); err != nil || len(got) != want {
		n.t.Fatalf("%s: got %v (%v), want %d series", text, got, err, want)
	}
}

// metric sums up a metric of the ruler.
func (n *node) metric(name string) (sum float64) {
	families, err := n.registry.Gather()
	must(n.t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "varve_rules_"+name {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}
