package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/regexlimit"
	"github.com/varve-db/varve/query/ledger"
	"github.com/varve-db/varve/query/reads"
)

// client returns what records the reads of a call.
func (c *call) client() reads.Client {
	header := &c.http.Request.Header
	return c.clientOf(&ledger.Origin{Dashboard: string(header.Peek("X-Dashboard-Uid")), Rule: string(header.Peek("X-Rule-Uid"))})
}

func (c *call) clientOf(o *ledger.Origin) reads.Client {
	client := reads.Client{To: c.api.deps.Reads, Tenants: c.reading.tenants}
	if o.Rule != "" {
		client.Reader = reads.Rule
	} else if o.Dashboard != "" {
		client.Reader = reads.Dashboard
	}
	return client
}

// metricUsage says who has last read each metric, and advises a policy for the unread ones.
func (a *API) metricUsage(ctx context.Context, c *call) (answer, error) {
	l, err := a.lookup(c.params, badData)
	if err != nil {
		return answer{}, err
	}
	accept, err := strconv.ParseBool(cmp.Or(c.params.get("accept_missed"), "false"))
	if err != nil {
		return answer{}, invalidParam("accept_missed", errors.New("it must be true or false"))
	}
	q, err := a.usageQuestion(c)
	if err != nil {
		return answer{}, err
	}
	rules, warnings, err := a.ruleReport(ctx, c)
	if err != nil {
		return answer{}, err
	}
	ctx, budget, leave, err := a.deps.Engine.Admit(ctx, l.timeout)
	if err != nil {
		return answer{}, err
	}
	defer leave()
	q.Rules = rules
	q.Hold = budget.Hold
	report, damage, err := a.deps.Reads.Report(ctx, q)
	if err != nil {
		return answer{}, err
	}
	lacks, err := c.settle()
	if err != nil {
		return answer{}, err
	}
	warnings.Merge(damage)
	warnings.Merge(lacks)
	c.readsSeries(timeMin, timeMax, nil)
	for _, g := range c.gaps(nil, c.selections) {
		if g.Pending() {
			warnings.Add(g.Notice())
		}
	}
	texts, _ := warnings.AsStrings("", 0, 0)
	report.Obstacles = append(report.Obstacles, texts...)
	report.Advise(accept)
	if l.limit > 0 {
		report.Metrics = report.Metrics[:min(l.limit, len(report.Metrics))]
	}
	if kept := a.deps.Gaps.Retention; kept != nil {
		for i, m := range report.Metrics {
			report.Metrics[i].Keep = kept.Keep(q.Tenant, m.Name)
		}
	}
	return marshalledAnswer(report, nil)
}

func (a *API) usageQuestion(c *call) (reads.Question, error) {
	since, err := model.ParseDuration(cmp.Or(c.params.get("since"), "30d"))
	q := reads.Question{
		Tenant: c.reading.tenants, Since: time.Duration(since), Ignore: c.params.all("ignore"),
		Samples: c.from.Queryable, Usage: c.from.Usage, Parse: a.parseAnyDialect,
	}
	if err != nil || q.Since < time.Second || q.Since > reads.KeptFor {
		return q, invalidParam("since", fmt.Errorf("it must be a duration from 1s to %s, such as 30d", model.Duration(reads.KeptFor)))
	}
	if err := regexlimit.CheckQuery(q.Ignore...); err != nil {
		return q, invalidParam("ignore", err)
	}
	if a.deps.Reads == nil {
		return q, &failure{kindUnavailable, errors.New("this server records no reads")}
	}
	if !c.from.Unknown {
		q.Views = func(ctx context.Context, read func(string) bool) error { return a.deps.Views(ctx, c.from.Tenant, read) }
	}
	return q, nil
}
