package report

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tenant"
)

var methodFindings = call.JSONMethod[question, share]{Name: "health"}

const (
	// timeoutDefault lets a route give its own reason, after it has waited for a leader in vain.
	timeoutDefault = 6 * time.Second
	timeoutMax     = time.Minute
)

// question asks a node for its share.
type question struct {
	Wait time.Duration `json:"wait"`
	// Whole asks for the checks of the node too.
	Whole bool `json:"whole"`
	// Only names the one hook to call.
	Only string `json:"only,omitempty"`
}

// share is what one node says of itself.
type share struct {
	Checks []health.Finding `json:"checks"`
	Hooks  []health.Finding `json:"hooks"`
}

// Hook returns the findings of a part of the node.
type Hook struct {
	Name string
	Find func(context.Context) []health.Finding
}

// Calls reaches the nodes of all shards. call.Client implements it.
type Calls interface {
	Replicas(placement.Number) []call.Replica
	To(address string) call.Send
}

// Parts are what an assembled node adds. A single node has only Hooks.
type Parts struct {
	Hooks []Hook

	Name    string
	Members func() members.Status
	Map     func() *placement.Map
	Calls   Calls
	Server  call.Registry
}

// Options connect a Service to its node.
type Options struct {
	// Route serves a GET on this node, for a reader of a tenant.
	Route func(request *fasthttp.RequestCtx, tenant string)
	// Enter keeps the node's store open until leave. It fails if the node stops.
	Enter func() (leave func(), err error)
	// Ready is closed once hooks may be called.
	Ready   <-chan struct{}
	Metrics prometheus.Gatherer
	// ReadOnly says that the node refuses the writes of its jobs, and drops nothing.
	ReadOnly bool
	// CrashLoop returns the crashes of the last 15 minutes if they are a loop, the oldest first. It may be nil.
	CrashLoop func() []time.Time
	// AwaitingRestart names the changed settings that are not in force. It may be nil.
	AwaitingRestart func() []string
}

// Service makes the reports of one node.
type Service struct {
	o       Options
	parts   atomic.Pointer[Parts]
	lines   sync.Map // the parts of each hook's last findings, by its name
	counted atomic.Pointer[counted]
	jobs    health.Jobs
}

// New returns a Service that knows only the node's routes.
func New(o Options) *Service {
	if o.AwaitingRestart == nil {
		o.AwaitingRestart = func() []string { return nil }
	}
	s := &Service{o: o, jobs: health.Jobs{Excused: lacksLeader}}
	s.parts.Store(&Parts{})
	return s
}

// Attach adds the parts, and serves the other nodes.
func (s *Service) Attach(p Parts) {
	s.parts.Store(&p)
	if p.Server != nil {
		methodFindings.Serve(p.Server, func(ctx context.Context, q question) (share, error) {
			own := s.share(ctx, q)
			// A report has the figures of one node, and the troubles of all.
			own.Checks = slices.DeleteFunc(own.Checks, func(f health.Finding) bool {
				return f.Severity < health.Warning && f.Kind != Unanswered
			})
			return own, nil
		})
	}
}

// Serve answers a request for a tenant. The default tenant also gets the findings of the whole cluster, and
// those of the tenants that the caller may name. Nil stands for all.
func (s *Service) Serve(request *fasthttp.RequestCtx, name string, mayName []string) (any, *api.Refusal) {
	wait := timeoutDefault
	if text := string(request.QueryArgs().Peek("timeout")); text != "" {
		d, err := model.ParseDuration(text)
		if err != nil || d <= 0 {
			return nil, api.Refuse(fasthttp.StatusBadRequest, "bad_data", "timeout expects a duration such as 5s")
		}
		wait = min(time.Duration(d), timeoutMax)
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	from := s.source(name)
	from.address = string(request.URI().Scheme()) + "://" + string(request.Host())
	from.mayName = mayName
	switch string(request.QueryArgs().Peek("only")) {
	case "":
	case health.SeriesPart:
		return s.seriesReport(ctx, from, wait), nil
	default:
		return nil, api.Refuse(fasthttp.StatusBadRequest, "bad_data", "only expects series")
	}
	whole := name == tenant.Default
	if whole && !sleep.Ended(s.o.Ready) && s.parts.Load().Name == "" {
		if found := from.spare(ctx); found != nil {
			return newReport(found), nil
		}
	}
	checks := clusterChecks
	if !whole {
		checks = []check{{"writes", (*line).refused}}
	}
	var found []health.Finding
	var checking sync.WaitGroup
	checking.Go(func() { found = from.run(ctx, slices.Concat(tenantChecks, checks)) })
	all := s.gather(ctx, question{Wait: wait * 9 / 10, Whole: whole})
	checking.Wait()
	found = slices.Concat(found, all.Checks, withoutContradictions(from.visible(all.Hooks)))
	s.adviseRestart(found)
	return newReport(found), nil
}

// seriesReport reads no route and no sample, so it is quick while series explode.
func (s *Service) seriesReport(ctx context.Context, from source, wait time.Duration) health.Report {
	all := s.gather(ctx, question{Wait: wait * 9 / 10, Only: health.SeriesPart})
	r := newReport(from.visible(slices.DeleteFunc(all.Hooks, func(f health.Finding) bool { return f.Part != health.SeriesPart })))
	r.State = max(r.State, health.OK)
	return r
}

// visible returns those findings of hooks that the caller may see.
func (s source) visible(found []health.Finding) (visible []health.Finding) {
	name := cmp.Or(s.tenant, tenant.Default)
	whole := name == tenant.Default
	for _, f := range found {
		ofAll := f.Tenant == "" && strings.HasPrefix(f.Kind, "gap-") // Each tenant's queries name such a gap.
		switch {
		case f.Tenant == name, ofAll, whole && (f.Tenant == "" || s.mayName == nil || slices.Contains(s.mayName, f.Tenant)):
			if !whole {
				f.Nodes = nil
			}
			visible = append(visible, f)
		case f.Kind == Unanswered || f.Kind == silentNode: // The tenant's findings may be among the missing ones.
			l := line{source: s, part: f.Part}
			visible = append(visible, *l.say(health.Unknown, "incomplete", "A part of the server has not responded"))
		}
	}
	return visible
}

// node is one that gather asks.
type node struct {
	call.Replica
	shard placement.Number
}

func (p *Parts) nodes() []node {
	all := []node{{Replica: call.Replica{Node: placement.Node{Name: p.Name}, Self: true}}}
	if p.Calls == nil {
		return all
	}
	for _, shard := range p.Map().Serving() {
		for _, r := range p.Calls.Replicas(shard) {
			if r.Self {
				all[0] = node{r, shard}
			} else {
				all = append(all, node{r, shard})
			}
		}
	}
	slices.SortFunc(all[1:], func(a, b node) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

const silentNode = "silent-node"

// gather joins the shares of all nodes.
func (s *Service) gather(ctx context.Context, q question) (all share) {
	p := s.parts.Load()
	var silent []string
	led := map[placement.Number]bool{}
	results := call.Each(ctx, p.nodes(), func(ctx context.Context, n node) (share, error) {
		switch {
		case n.Self:
			return s.share(ctx, q), nil
		case n.Silent:
			return share{}, call.ErrUnsent
		}
		return methodFindings.Ask(ctx, p.Calls.To(n.Address), n.shard, q)
	})
	for _, r := range results {
		if r.Err != nil {
			silent = append(silent, r.From.Name)
			continue
		}
		led[r.From.shard] = led[r.From.shard] || r.From.Leads
		all.Checks = append(all.Checks, r.Reply.Checks...)
		all.Hooks = append(all.Hooks, r.Reply.Hooks...)
	}
	lacks := func(part string) health.Finding {
		return *(&line{part: part}).say(health.Unknown, silentNode, "The findings of %s are missing", strings.Join(silent, ", "))
	}
	if len(silent) > 0 && q.Whole {
		all.Checks = append(all.Checks, lacks("disk"))
	}
	// A shard's leader knows all that the hooks of its followers do.
	if len(silent) > 0 &&
		slices.ContainsFunc(results, func(r call.Result[node, share]) bool { return r.Err != nil && !led[r.From.shard] }) {
		parts := partsOf(all.Hooks)
		if q.Only != "" {
			parts = []string{q.Only}
		}
		for _, part := range parts {
			all.Hooks = append(all.Hooks, lacks(part))
		}
	}
	return all
}

func partsOf(found []health.Finding) (parts []string) {
	for _, f := range found {
		parts = append(parts, f.Part)
	}
	return union(parts)
}
