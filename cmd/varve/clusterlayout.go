package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/server"
)

const clusterLayoutHelp = `Show or choose how a tenant's series are sharded. A whole tenant is stored on one shard, and
a split one on all. With --by, series that agree in those labels share a shard, and a query
that names their values reads only that shard. The shards also compute the groups and joins
that keep those labels, so choose namespace,pod for Kubernetes.
A change shows its plan and asks first.

  varve cluster layout
  varve cluster layout shop --whole
  varve cluster layout --new-tenants --whole
  varve cluster layout shop --split
  varve cluster layout anonymous --split --by=namespace,pod --dry-run

Any layout can be chosen while the cluster has one shard, or before the tenant's first write.
Later a whole tenant can be split, and a split tenant keeps its layout.
Any node accepts a change, if it was started with --web.enable-admin-api.

`

// layoutCommand has the flags of varve cluster layout. The argument, in node, is a tenant.
type layoutCommand struct {
	*shardCommand
	whole, split, newTenants bool
	by                       []string
}

func (p *program) clusterLayoutCommand() (cmd *cobra.Command) {
	c := new(layoutCommand)
	run := func(_ *shardCommand, ctx context.Context) error { return c.run(ctx, c.node) }
	cmd, c.shardCommand = p.newShardCommand("layout [TENANT]", "show or choose how tenants lie on shards", clusterLayoutHelp, run)
	cmd.Args = cobra.MaximumNArgs(1)
	set := cmd.Flags()
	set.BoolVar(&c.whole, "whole", false, "keep all series on one shard")
	set.BoolVar(&c.split, "split", false, "divide the series among all shards")
	set.StringArrayVar(&c.by, "by", nil, "with --split: the `labels` that choose the shard, such as job,instance; may be repeated")
	set.BoolVar(&c.newTenants, "new-tenants", false, "choose for all tenants that do not exist yet")
	c.bindConsent(cmd)
	return cmd
}

func (c *layoutCommand) run(ctx context.Context, tenant string) error {
	query := url.Values{"tenant": {tenant}}
	switch {
	case c.whole && c.split, len(c.by) > 0 && !c.split:
		return fmt.Errorf("%w: say either --whole or --split; --by goes with --split", errUsage)
	case !c.whole && !c.split:
		return c.list(ctx, query)
	case c.newTenants == (tenant != ""):
		return fmt.Errorf("%w: name either a tenant, or say --new-tenants", errUsage)
	case c.newTenants:
		query = url.Values{"new_tenants": {"true"}}
	}
	query.Set("layout", "split")
	if c.whole {
		query.Set("layout", "whole")
	}
	if len(c.by) > 0 {
		query.Set("by", strings.Join(c.by, ","))
	}
	o, err := c.preview(ctx, "layout", query)
	if err != nil {
		return err
	}
	if o.Layout == nil {
		return fmt.Errorf("%s has sent no plan", c.url)
	}
	done := fmt.Sprintf("tenant %s is %s", tenant, o.Layout.To)
	if c.newTenants {
		done = fmt.Sprintf("new tenants are %s", o.Layout.To)
	}
	if o.Layout.To.Equal(o.Layout.From) && (c.newTenants || o.Layout.Known) {
		return c.say(done + " already")
	}
	if err := c.agree(describeLayout(&o)); err != nil || c.dryRun {
		return err
	}
	if _, err := c.send(ctx, http.MethodPost, "layout", query); err != nil {
		return err
	}
	if len(o.Layout.Holders) > 0 {
		done += ": varve cluster status shows how far its history has moved"
	}
	return c.say(done)
}

func describeLayout(o *server.ShardOutcome) (lines []string) {
	l := o.Layout
	say := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	switch {
	case l.Tenant == "":
		say("New tenants will be %s. Existing tenants (%d) keep their layouts, and nothing moves.", l.To, l.Kept)
	case !l.Known:
		say("Tenant %s does not exist yet. It will be %s.", l.Tenant, l.To)
	case len(l.Holders) == 0:
		say("Tenant %s is %s, and will be %s. Shard 1 has all samples, so nothing moves.", l.Tenant, l.From, l.To)
	default:
		say("Tenant %s is whole, and will be %s. All shards get its new samples at once. %s", l.Tenant, l.To, describeHistory(o))
	}
	for _, n := range l.Holders {
		say("Until the history has moved, the queries of all tenants for earlier times also need shard %d.", n)
	}
	switch crowd := l.Crowd; {
	case l.Shard != 0 && l.Known:
		say("Its %d series will stay together on one shard.", crowd.Series)
	case l.Shard != 0:
		say("Its series will lie on shard %d.", l.Shard)
	case len(l.To.By) > 0 && crowd.Series > 0:
		say("The largest group that stays on one shard is %s, with %d of %d series.", crowd.Labels, crowd.Largest, crowd.Series)
		if crowd.Lacking > 0 {
			say("%d series without one of the labels will be split by all labels.", crowd.Lacking)
		}
	}
	if !l.To.Whole {
		say("A split tenant keeps its layout while the cluster has several shards.")
	}
	return withWarnings(o, lines...)
}

func (c *layoutCommand) list(ctx context.Context, query url.Values) error {
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/admin/cluster/layout?"+query.Encode())
	if err != nil {
		return err
	}
	var list server.Layouts
	if err := json.Unmarshal(data, &list); err != nil {
		return err
	}
	return writeAsText(c.out, func(w io.Writer) error {
		table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "TENANT\tLAYOUT\tSHARD")
		for _, t := range list.Tenants {
			shard := "all"
			if t.Layout.Whole {
				shard = fmt.Sprint(t.Shard)
			}
			fmt.Fprintf(table, "%s\t%s\t%s\n", t.Tenant, t.Layout, shard)
		}
		if query.Get("tenant") == "" {
			fmt.Fprintf(table, "(any other)\t%s\t-\n", list.New)
		}
		return table.Flush()
	})
}
