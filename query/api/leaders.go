package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/query/why"
	rulestatus "github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// Leaders are those of the shards, each of which has a share of the targets and rule groups.
type Leaders interface {
	// Sharded reports whether there are other shards to ask.
	Sharded() bool
	// Ask has every leader that has a share call DescribeShare. Each error names a shard without a reply.
	Ask(ctx context.Context, request []byte) (replies [][]byte, missing []error)
	// Tenant returns the name of a request's tenant. Its number differs from shard to shard.
	Tenant(*fasthttp.RequestCtx) string
	// Rules describes a tenant's groups in this node's shard.
	Rules(ctx context.Context, tenant string) (rulestatus.Report, error)
}

// shareRequest says what a leader is to describe. Without any field it lists only its jobs.
type shareRequest struct {
	// RulesOf names a tenant.
	RulesOf string `json:"rulesOf,omitempty"`
	Targets bool   `json:"targets,omitempty"`
	Pool    string `json:"pool,omitempty"`
	// Families adds metadata to the targets, and leaves out those that it does not match.
	Families *familyFilter `json:"families,omitempty"`
	// Named is a selector whose targets are to be summarized.
	Named string `json:"named,omitempty"`
}

// share is a leader's reply.
type share struct {
	Pools   []string          `json:"pools,omitempty"`
	Targets []sharedTarget    `json:"targets,omitempty"`
	Rules   rulestatus.Report `json:"rules,omitzero"`
	// Inputs are those of each rule of each group, which the JSON of a report lacks.
	Inputs [][][]string `json:"inputs,omitempty"`
	Named  *why.Targets `json:"named,omitempty"`
}

// sharedTarget adds what the JSON of a Target lacks.
type sharedTarget struct {
	Target
	Refusals []series.Refusal  `json:",omitempty"`
	Metadata []series.Metadata `json:",omitempty"`
}

// DescribeShare responds to the request of another node's Leaders.Ask.
func (a *API) DescribeShare(ctx context.Context, request []byte) (reply []byte, err error) {
	var q shareRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, fmt.Errorf("read a request for targets or rules: %w", err)
	}
	var s share
	switch {
	case q.RulesOf != "":
		s.Rules, err = a.deps.Leaders.Rules(ctx, q.RulesOf)
		s.Inputs = make([][][]string, len(s.Rules.Groups))
		for i, g := range s.Rules.Groups {
			for _, r := range g.Rules {
				s.Inputs[i] = append(s.Inputs[i], r.Inputs)
			}
		}
	case q.Families != nil:
		err = a.eachFamily(a.deps.Scraping.Active(), *q.Families, func(t Target, families []series.Metadata) {
			s.Targets = append(s.Targets, sharedTarget{Target: t, Metadata: families})
		})
	case q.Named != "":
		s.Named = new(why.Targets)
		*s.Named, err = a.ownNamedTargets(ctx, q.Named)
	case q.Targets:
		for _, t := range inPool(a.deps.Scraping.Active(), q.Pool) {
			s.Targets = append(s.Targets, sharedTarget{Target: t, Refusals: t.LastRefused.All()})
		}
	default:
		s.Pools = a.deps.Scraping.Pools()
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(s)
}

func (a *API) sharded() bool { return a.deps.Leaders != nil && a.deps.Leaders.Sharded() }

// gather returns the shares of the leaders that respond, and a warning for each other one.
func (a *API) gather(ctx context.Context, q shareRequest) (shares []share, warnings annotations.Annotations, err error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, nil, &failure{kindInternal, err}
	}
	replies, missing := a.deps.Leaders.Ask(ctx, request)
	if len(replies) == 0 && len(missing) > 0 {
		return nil, nil, &failure{kindUnavailable, errors.Join(missing...)}
	}
	for _, one := range missing {
		warnings.Add(one)
	}
	shares = make([]share, len(replies))
	for i, reply := range replies {
		if err := json.Unmarshal(reply, &shares[i]); err != nil {
			return nil, nil, &failure{kindInternal, fmt.Errorf("read another shard's targets or rules: %w", err)}
		}
	}
	return shares, warnings, nil
}

// pools returns the jobs of all shards, in order.
func (a *API) pools(ctx context.Context, c *call) ([]string, annotations.Annotations, error) {
	if !a.sharded() || c.from.Tenant != series.DefaultTenant {
		return a.scraping(c).Pools(), nil, nil
	}
	shares, warnings, err := a.gather(ctx, shareRequest{})
	var pools []string
	for _, s := range shares {
		pools = append(pools, s.Pools...)
	}
	slices.Sort(pools)
	return slices.Compact(pools), warnings, err
}

// activeTargets returns at least the targets that q asks for, of all shards, in the order of one node.
// Of a target that is changing its shard, the later scrape counts.
func (a *API) activeTargets(ctx context.Context, c *call, q shareRequest) ([]Target, annotations.Annotations, error) {
	if !a.sharded() || c.from.Tenant != series.DefaultTenant {
		return a.scraping(c).Active(), nil, nil
	}
	shares, warnings, err := a.gather(ctx, q)
	var all []Target
	for _, s := range shares {
		for _, t := range s.Targets {
			for _, r := range t.Refusals {
				t.LastRefused.Add(r.Reason, r.Samples, r.Histograms, r.Exemplars, func() (string, string) { return r.Series, r.Detail })
			}
			t.Families = func(string) []series.Metadata { return t.Metadata }
			all = append(all, t.Target)
		}
	}
	order := func(x, y Target) int {
		return cmp.Or(cmp.Compare(x.Pool, y.Pool), cmp.Compare(x.URL, y.URL), labels.Compare(x.Discovered, y.Discovered))
	}
	slices.SortFunc(all, func(x, y Target) int { return cmp.Or(order(x, y), y.LastScrape.Compare(x.LastScrape)) })
	return slices.CompactFunc(all, func(x, y Target) bool { return order(x, y) == 0 }), warnings, err
}

// gatherRules returns the groups of a request's tenant in all shards.
func (a *API) gatherRules(ctx context.Context, c *call) (rulestatus.Report, annotations.Annotations, error) {
	shares, warnings, err := a.gather(ctx, shareRequest{RulesOf: a.deps.Leaders.Tenant(c.http)})
	reports := make([]rulestatus.Report, len(shares))
	for n, s := range shares {
		for i, g := range s.Rules.Groups {
			for j := range g.Rules {
				g.Rules[j].Inputs = s.Inputs[i][j]
			}
		}
		reports[n] = s.Rules
	}
	return rulestatus.Merge(reports), warnings, err
}
