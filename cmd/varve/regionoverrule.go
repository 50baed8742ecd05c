package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/region/samples"
)

const regionOverruleHelp = `Let the samples of a removed region go to the regions that share a tenant at present.
Until then, a region that the removed one has never named gets none of the tenant's history.

  varve region overrule ap --tenant=team-a

Run it in a region that has the history. You take responsibility for the removed region's samples,
and cannot undo it. For a keyspace, use varve kv declare --force.

`

func (p *program) regionOverruleCommand() *cobra.Command {
	var c clusterStatus
	cmd := newCommand("overrule REGION", "let a removed region's samples go to new regions", regionOverruleHelp,
		func(ctx context.Context, args []string) error { return p.regionOverrule(ctx, &c, args) })
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	bindAddress(cmd.Flags(), &c.url, "address of a node of a region that has the history")
	bindReach(cmd.Flags(), &c.reach)
	return cmd
}

func (p *program) regionOverrule(ctx context.Context, c *clusterStatus, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: name one removed region", errUsage)
	}
	query := url.Values{"region": {args[0]}, "tenant": {c.reach.Tenant}}
	c.reach.Tenant = "" // The route is for the node's admins, and spells tenants as region.tenants does.
	data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/regions/overrule?"+query.Encode())
	if err != nil {
		return err
	}
	var o samples.Overruled
	if err := json.Unmarshal(data, &o); err != nil {
		return fmt.Errorf("read what the node has overruled: %w", err)
	}
	_, err = fmt.Fprintf(p.stdout, "The samples of %s in the tenant %s may go to %s.\n",
		args[0], terminal.Text(o.Tenant), terminal.Text(strings.Join(o.Regions, ", ")))
	return err
}
