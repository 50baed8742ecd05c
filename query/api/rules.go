package api

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	rulestatus "github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// Rules describes the rule groups of a tenant.
type Rules func(series.TenantID) (rulestatus.Report, error)

func (a *API) ruleReport(ctx context.Context, c *call) (report rulestatus.Report, warnings annotations.Annotations, err error) {
	if a.sharded() {
		return a.gatherRules(ctx, c)
	}
	if a.deps.Rules == nil || c.from.Unknown {
		return report, nil, nil
	}
	if report, err = a.deps.Rules(c.from.Tenant); err != nil {
		return report, nil, &failure{kindUnavailable, err}
	}
	return report, nil, nil
}

func (a *API) alerts(ctx context.Context, c *call) (answer, error) {
	report, warnings, err := a.ruleReport(ctx, c)
	if err != nil {
		return answer{}, err
	}
	all := new(alertsPart)
	for _, g := range report.Groups {
		for _, r := range g.Rules {
			if r.Alerting != nil {
				all.lists = append(all.lists, r.Alerts)
			}
		}
	}
	return alertsAnswer([]byte("{"+noAlerts+"}"), []*alertsPart{all}, warnings), nil
}

func (a *API) rules(ctx context.Context, c *call) (answer, error) {
	filter, err := a.ruleFilter(c.params)
	if err != nil {
		return answer{}, err
	}
	size, err := groupLimit(c.params)
	if err != nil {
		return answer{}, err
	}
	report, warnings, err := a.ruleReport(ctx, c)
	if err != nil {
		return answer{}, err
	}
	groups := report.Groups
	if token := c.params.get("group_next_token"); token != "" {
		first := slices.IndexFunc(groups, func(g rulestatus.Group) bool { return groupToken(g) == token })
		if first < 0 && len(warnings) > 0 {
			return answer{}, &failure{kindUnavailable, errors.Join(warnings.AsErrors()...)}
		}
		if first < 0 {
			return answer{}, invalidParam("group_next_token", fmt.Errorf("invalid group_next_token '%v'. were rule groups changed?", token))
		}
		groups = groups[first:]
	}
	report.Groups = []rulestatus.Group{}
	for _, g := range groups {
		if g.Rules = filter.rulesOf(g); len(g.Rules) == 0 {
			continue
		}
		if size > 0 && len(report.Groups) == size {
			report.NextToken = groupToken(g)
			break
		}
		if !filter.schedules {
			g.Phase = 0
		}
		report.Groups = append(report.Groups, g)
	}
	if filter.schedules && a.options.Replayer != nil {
		report.Defaults = a.options.Replayer.Defaults()
	}
	var relabel func(labels.Labels) labels.Labels
	if filter.sentLabels {
		relabel = a.alertRelabeler(c.from.Tenant)
	}
	lists := takeAlerts(report.Groups, relabel)
	frame, err := json.Marshal(report)
	if err != nil {
		return answer{}, &failure{kindInternal, err}
	}
	return alertsAnswer(frame, lists, warnings), nil
}

// groupToken names the group with which a page begins.
func groupToken(g rulestatus.Group) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q%q", g.File, g.Name)))
}

// groupLimit returns how many groups a page has; 0: all.
func groupLimit(p *params) (int, error) {
	size := p.get("group_limit")
	if size == "" {
		if p.get("group_next_token") != "" {
			return 0, invalidParam("group_next_token", errors.New("group_limit needs to be present in order to paginate over the groups"))
		}
		return 0, nil
	}
	n, err := strconv.ParseInt(size, 10, 32)
	switch {
	case err != nil:
		return 0, invalidParam("group_limit", fmt.Errorf("group_limit needs to be a valid number: %w", err))
	case n <= 0:
		return 0, invalidParam("group_limit", errors.New("group_limit needs to be greater than 0"))
	}
	return int(n), nil
}

// ruleFilter says which rules a request wants. An empty list wants all.
type ruleFilter struct {
	files, groups, names []string
	selectors            [][]*labels.Matcher
	kind                 string // a prefix of the rule's type
	excludeAlerts        bool
	sentLabels           bool
	schedules            bool
}

func (a *API) ruleFilter(p *params) (f ruleFilter, err error) {
	if err := p.wellFormed(); err != nil {
		return f, err
	}
	// Mimir also takes these names without brackets, and its clients send them so.
	both := func(name string) []string { return slices.Concat(p.all(name+"[]"), p.all(name)) }
	f = ruleFilter{files: both("file"), groups: both("rule_group"), names: both("rule_name"), kind: strings.ToLower(p.get("type"))}
	if f.selectors, err = a.selectors(p); err != nil {
		return f, badData(err)
	}
	if f.kind != "" && f.kind != "alert" && f.kind != "record" {
		return f, invalidParam("type", fmt.Errorf("not supported value %q", f.kind))
	}
	if s := strings.ToLower(p.get("exclude_alerts")); s != "" {
		if f.excludeAlerts, err = strconv.ParseBool(s); err != nil {
			return f, invalidParam("exclude_alerts", fmt.Errorf("error converting exclude_alerts: %w", err))
		}
	}
	if s := p.get("sent_labels"); s != "" {
		if f.sentLabels, err = strconv.ParseBool(s); err != nil {
			return f, invalidParam("sent_labels", err)
		}
	}
	if s := p.get("schedules"); s != "" {
		if f.schedules, err = strconv.ParseBool(s); err != nil {
			return f, invalidParam("schedules", err)
		}
	}
	return f, nil
}

func (f ruleFilter) rulesOf(g rulestatus.Group) (kept []rulestatus.Rule) {
	wanted := func(list []string, name string) bool { return len(list) == 0 || slices.Contains(list, name) }
	if !wanted(f.files, g.File) || !wanted(f.groups, g.Name) {
		return nil
	}
	for _, r := range g.Rules {
		selects := func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(r.Labels) }
		if !wanted(f.names, r.Name) || !strings.HasPrefix(r.Type, f.kind) || len(f.selectors) > 0 && !slices.ContainsFunc(f.selectors, selects) {
			continue
		}
		if r.Alerting != nil && f.excludeAlerts {
			without := *r.Alerting
			without.Alerts, r.Alerting = nil, &without
		}
		kept = append(kept, r)
	}
	return kept
}
