package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/server"
)

const clusterCancelHelp = `Stop the drains and the moves of history that are under way. What has moved stays moved, and
queries find all of it. The command shows the plan and asks first.

  varve cluster cancel
  varve cluster cancel --dry-run
  varve cluster cancel --shard=1 --yes

A shard that was being drained gets its share again. A new shard that has no slots yet ends.
--shard=1 also gives shard 1 a share after its drain has finished. Detours and replacements
of nodes go on. Any node accepts the request, if it was started with --web.enable-admin-api.

`

func (p *program) clusterCancelCommand() *cobra.Command {
	cmd, c := p.newShardCommand("cancel", "stop a drain or a move for good", clusterCancelHelp, (*shardCommand).cancel)
	cmd.Flags().Uint16Var(&c.shard, "shard", 0, "cancel only what this shard gives away")
	c.bindConsent(cmd)
	return cmd
}

func (c *shardCommand) cancel(ctx context.Context) error {
	query := url.Values{}
	if c.shard != 0 {
		query.Set("shard", strconv.Itoa(int(c.shard)))
	}
	o, err := c.preview(ctx, "cancel", query)
	if err != nil {
		return err
	}
	if o.Cancelled == nil || o.Cancelled.Empty() {
		return c.say(withWarnings(&o, "there is nothing to cancel")...)
	}
	if err := c.agree(describeCancel(&o)); err != nil || c.dryRun {
		return err
	}
	if o, err = c.send(ctx, http.MethodPost, "cancel", query); err != nil {
		return err
	}
	if o.Cancelled == nil || o.Cancelled.Empty() {
		return c.say("nothing was cancelled: the moves have finished meanwhile")
	}
	return c.say("cancelled: varve cluster status shows how the shards stand")
}

func describeCancel(o *server.ShardOutcome) (lines []string) {
	for _, n := range o.Cancelled.Drains {
		lines = append(lines, fmt.Sprintf("shard %d stays, and gets a share of new samples once it has erased what it gave away.", n))
	}
	for _, n := range o.Cancelled.Ended {
		lines = append(lines, fmt.Sprintf("shard %d has no slots yet: it ends, and its nodes become spares.", n))
	}
	for _, n := range o.Cancelled.Holders {
		lines = append(lines, fmt.Sprintf("shard %d keeps the history that has not moved yet.", n))
	}
	for _, name := range o.Cancelled.Keys {
		lines = append(lines, fmt.Sprintf("%s stays where it is.", name))
	}
	if len(o.Keys) > 0 {
		lines = append(lines, fmt.Sprintf("These keys still move: %s.", listTransfers(o)))
	}
	return withWarnings(o, lines...)
}
