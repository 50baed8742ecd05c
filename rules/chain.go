package rules

import (
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/rules/definition"
)

// chains say which rules of a tenant read which recordings. Only gaps and regions have them built. They are never changed.
type chains struct {
	groups             map[*definition.Group][]*link
	recordings, alerts map[string][]*link // by name
}

// link is a rule in its chain.
type link struct {
	plan  *plan
	index int
	group *Group // nil: another shard evaluates it
	expr  parser.Expr
	// sources are the recordings that it reads directly.
	sources []*link
	// lag bounds how long a change of any source's input takes to reach the rule.
	lag    time.Duration
	effect effect
	// alerted says that it is an alerting rule, or that one reads it or its group with catch_up, directly or not.
	alerted bool
}

func (l *link) name() string { return l.plan.definition.RuleName(l.index) }

func (l *link) records() bool { return l.plan.definition.Rules[l.index].Record != "" }

// precedes reports whether a round evaluates l and then another rule.
func (l *link) precedes(other *link) bool { return l.plan == other.plan && l.index < other.index }

// selections returns what the round of a time reads.
func (l *link) selections(at time.Time, lookback time.Duration) []gap.Selection {
	at = at.Add(-l.plan.offset)
	return gap.Selections(l.expr, at, at, lookback)
}

// chain is a rule, followed by the recordings that it reads, directly or not.
type chain []*link

func (l *link) chain() chain {
	all := chain{l}
	seen := map[*link]bool{l: true}
	for i := 0; i < len(all); i++ {
		for _, source := range all[i].sources {
			if !seen[source] {
				seen[source] = true
				all = append(all, source)
			}
		}
	}
	return all
}

// selections returns what all rules read in the round of a time.
func (c chain) selections(at time.Time, lookback time.Duration) (read []gap.Selection) {
	for _, l := range c {
		read = append(read, l.selections(at, lookback)...)
	}
	return read
}

// instant reports whether the newest sample of each series decides the result.
func (c chain) instant() bool {
	return !slices.ContainsFunc(c, func(l *link) bool { return !isInstant(l.expr) })
}

// markAlerted marks some rules, and all that their results wait for. The rules of a group with catch_up wait together.
func (c *chains) markAlerted(links []*link) {
	for _, l := range links {
		if l.alerted {
			continue
		}
		l.alerted = true
		c.markAlerted(l.sources)
		if l.plan.catchesUp() {
			c.markAlerted(c.groups[l.plan.definition])
		}
	}
}

// alerted reports whether a wait of a recorded metric would delay an alert.
func (c *chains) alerted(name string) bool {
	return slices.ContainsFunc(c.recordings[name], func(l *link) bool { return l.alerted })
}

// link returns that of a rule of the plan in force.
func (g *Group) link(rule int) *link { return g.chains().groups[g.definition][rule] }

// alerted reports whether a wait of the whole group would delay an alert.
func (g *Group) alerted() bool {
	return slices.ContainsFunc(g.chains().groups[g.definition], func(l *link) bool { return l.alerted })
}

// chains returns the tenant's, with the plan that g has in force.
func (g *Group) chains() *chains {
	t := g.tenant
	t.chainsMu.Lock()
	defer t.chainsMu.Unlock()
	if t.chains != nil && t.chains.groups[g.definition] != nil {
		return t.chains
	}
	c := &chains{groups: map[*definition.Group][]*link{}, recordings: map[string][]*link{}, alerts: map[string][]*link{}}
	c.addGroup(g.plan, g)
	for _, other := range t.list() {
		if other != g {
			c.addGroup(other.wanted.Load(), other)
		}
	}
	for _, p := range t.plansElsewhere() {
		c.addGroup(p, nil)
	}
	for _, links := range c.groups {
		for _, l := range links {
			c.connect(l)
		}
	}
	for _, links := range c.alerts {
		c.markAlerted(links)
	}
	t.chains = c
	return c
}

// dropChains follows each change of a plan.
func (t *tenant) dropChains() {
	t.chainsMu.Lock()
	defer t.chainsMu.Unlock()
	t.chains = nil
}

func (c *chains) addGroup(p *plan, g *Group) {
	d := p.definition
	for i := 0; d != nil && i < len(d.Rules); i++ {
		l := &link{plan: p, index: i, group: g}
		byName := c.recordings
		if !l.records() {
			byName = c.alerts
		}
		byName[l.name()] = append(byName[l.name()], l)
		c.groups[d] = append(c.groups[d], l)
	}
}

// connect completes a link after its sources. A cycle ends at the link with which it began.
func (c *chains) connect(l *link) {
	if l.expr != nil {
		return
	}
	parse := l.plan.settings.Parser.Expression
	if parse == nil {
		parse = native.NewParser(parser.Options{EnableExperimentalFunctions: true}).ParseExpr
	}
	var err error
	if l.expr, err = parse(l.plan.definition.Inputs[l.index].Query); err != nil {
		l.expr = noExpression // Its query fails too.
	}
	l.effect = effectOn(l.expr, func(matchers []*labels.Matcher) (e effect) {
		for _, source := range c.recorders(matchers) {
			c.connect(source)
			lag := source.lag
			if !source.precedes(l) { // Half an interval is for the round itself.
				lag += source.plan.interval*3/2 + max(l.plan.offset-source.plan.offset, 0)
			}
			l.lag = max(l.lag, lag)
			l.sources = append(l.sources, source)
			e |= source.effect
		}
		return e
	})
}

// recorders returns the rules that record the metric of a selector.
func (c *chains) recorders(matchers []*labels.Matcher) (found []*link) {
	i := slices.IndexFunc(matchers, func(m *labels.Matcher) bool { return m.Name == model.MetricNameLabel })
	if i < 0 {
		return nil
	}
	if matchers[i].Type == labels.MatchEqual {
		return c.recordings[matchers[i].Value]
	}
	for name, links := range c.recordings {
		if matchers[i].Matches(name) {
			found = append(found, links...)
		}
	}
	return found
}
