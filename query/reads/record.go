package reads

import (
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tenant"
)

// Reader is a kind of client. Rows store its number.
type Reader uint8

// The readers. Of those of one day, a report names the last in this list.
const (
	Other Reader = iota
	Dashboard
	Rule
)

// String returns the name that reports show.
func (r Reader) String() string { return [...]string{"other", "dashboard", "rule"}[min(r, Rule)] }

const (
	daySeconds = 24 * 60 * 60
	// A node notes so many names and selectors for one tenant, reader and day. More are a lapse.
	namesMax, selectorsMax = 10_000, 200
	// setBytesMax bounds a node's entries of one day, and its pending entries. More are a lapse of all tenants.
	setBytesMax = 32 << 20
)

// Node is a member of any shard.
type Node struct {
	Name  string
	Shard placement.Number
	Send  call.Send
}

// Options connect a Recorder to its node.
type Options struct {
	Off   bool
	Rows  kv.Store // in the log of Group
	Group lead.Group
	// Further says that the node is not of the first shard. Origin changes when its store is restored.
	Further bool
	Origin  int64
	// A single node has no Name, Leader and Nodes.
	Name   string
	Leader call.Send
	Nodes  func() []Node
	// Regions returns the other regions that may have the samples of a tenant.
	Regions func(tenant string) []string
	Tenants func() []string
	// Note is what Keep got last. It is nil if the store was replaced, or an older release has opened it since.
	Note []byte
	// Keep stores a note on the node's own disk. A failure must leave no older note.
	Keep func(note []byte) error
	Now  func() time.Time
	Log  *slog.Logger
}

// Recorder is one node's part. A nil one records nothing.
type Recorder struct {
	o     Options
	chain int64 // see note.Chain

	sending sleep.Mutex
	greeted bool // The leader has the chain.

	writing sleep.Mutex
	swept   int64 // the day of the last sweep

	mu           sync.RWMutex
	today        int64 // Unix seconds of the day's start
	seen         map[key]bool
	seenBytes    int
	counts       map[key]int // of seen, by keys without a text
	pending      map[key]int64
	pendingBytes int
	failing      time.Time // since when entries could not be sent
	failure      error
}

// Client records for one reader of some tenants.
type Client struct {
	To *Recorder
	// Tenants are joined by tenant.Separator. The empty text stands for all.
	Tenants string
	Reader  Reader
}

// Parsed records the selectors of a query. It implements query.Observer.
func (c Client) Parsed(expr parser.Expr) {
	if c.To == nil || c.To.o.Off {
		return
	}
	now := c.To.o.Now().Unix()
	eachSelector(expr, func(ms []*labels.Matcher) { c.record(ms, now) })
}

// Selected records selectors whose samples or exemplars are read.
func (c Client) Selected(selectors ...[]*labels.Matcher) {
	if c.To == nil || c.To.o.Off {
		return
	}
	for _, ms := range selectors {
		c.record(ms, c.To.o.Now().Unix())
	}
}

// LookedUp records those selectors of a lookup that name metrics.
func (c Client) LookedUp(selectors [][]*labels.Matcher) {
	for _, ms := range selectors {
		if slices.ContainsFunc(ms, namesMetrics) {
			c.Selected(ms)
		}
	}
}

// ignoreLabel marks the selectors with which Grafana's Drilldown browses all metrics.
const ignoreLabel = "__ignore_usage__"

func (c Client) record(ms []*labels.Matcher, now int64) {
	if c.Reader != Rule && slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return m.Name == ignoreLabel }) {
		return
	}
	k := keyOf(ms, c.Reader)
	if k.Kind == kindSelector && (c.Tenants == "" || strings.Contains(c.Tenants, tenant.Separator)) {
		k.Kind = kindAcross
	}
	r := c.To
	day := dayOf(now)
	for k.Tenant = range strings.SplitSeq(c.Tenants, tenant.Separator) {
		r.mu.RLock()
		known := r.today == day && r.seen[k]
		r.mu.RUnlock()
		if !known {
			r.recordNew(k, day)
		}
	}
}

func dayOf(seconds int64) int64 { return seconds - seconds%daySeconds }

func (r *Recorder) recordNew(k key, day int64) {
	k.Tenant = strings.Clone(k.Tenant)
	k.Text = strings.Clone(k.Text)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.today != day {
		r.today = day
		r.seen = map[key]bool{}
		r.counts = map[key]int{}
		r.seenBytes = 0
	}
	class := key{Tenant: k.Tenant, Kind: k.Kind, Reader: k.Reader}
	value := day
	switch count := r.counts[class]; {
	case r.seen[k]:
	case max(r.seenBytes, r.pendingBytes) >= setBytesMax:
		k = lapse("", lapseMemory)
		value += daySeconds
	case count >= namesMax, k.Kind != kindName && count >= selectorsMax:
		k = lapse(k.Tenant, lapseOverflow)
		value += daySeconds
	default:
		r.counts[class]++
	}
	if !r.seen[k] {
		r.seen[k] = true
		r.seenBytes += k.size()
		r.queueLocked(entry{k, value})
	}
}

func (r *Recorder) queueLocked(e entry) {
	before, waits := r.pending[e.key]
	if !waits {
		r.pendingBytes += e.size()
	}
	r.pending[e.key] = max(before, e.Value)
}
