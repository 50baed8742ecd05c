package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
)

const clusterRestoreHelp = `Have spares download shards from a backup in backup.to. The command shows the plan and
asks first.

  varve cluster restore
  varve cluster restore --shard=2 --backup=20260301T120000Z-1a2b3c4d --yes

Without --shard it completes a cluster whose shard 1 was made by varve restore. With
--shard it brings one lost shard back into a running cluster. That shard first carries out
the deletions since the backup. The samples that it received since are lost.

Stop the shard's old nodes first. The command asks all nodes, and refuses while any of them
reaches one. It cannot notice a node that is cut off from all of them. --yes also confirms
that the old nodes are stopped.

If there are too few spares, the shard's own nodes restore it, once they run with empty
directories. All nodes need backup.to. Any node accepts the request, if it was started with
--web.enable-admin-api.

`

func (p *program) clusterRestoreCommand() *cobra.Command {
	var name string
	restore := func(c *shardCommand, ctx context.Context) error { return c.restore(ctx, name) }
	cmd, c := p.newShardCommand("restore", "have spares download shards from a backup", clusterRestoreHelp, restore)
	set := cmd.Flags()
	set.Uint16Var(&c.shard, "shard", 0, "number of a lost shard (default: all that a restored cluster lacks)")
	set.StringVar(&name, "backup", "", "which backup (default: that of shard 1's restore, or else the newest)")
	set.Uint16Var(&c.replicas, "replicas", 0, "nodes of each shard: 1, 3 or 5 (default: as many as it had)")
	set.BoolVar(&c.yes, "yes", false, "restore without asking for confirmation")
	return cmd
}

func (c *shardCommand) restore(ctx context.Context, name string) error {
	query := url.Values{"shard": {strconv.Itoa(int(c.shard))}, "replicas": {strconv.Itoa(int(c.replicas))}, "backup": {name}}
	var plan struct{ Shards []server.RestoredShard }
	order := func(dryRun bool) error {
		query.Set("dry_run", strconv.FormatBool(dryRun))
		data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/cluster/restore?"+query.Encode())
		if err != nil {
			return err
		}
		return json.Unmarshal(data, &plan)
	}
	if err := order(true); err != nil {
		return err
	}
	var lines []string
	for _, s := range plan.Shards {
		var nodes []string
		for _, n := range s.Nodes {
			nodes = append(nodes, n.Name)
		}
		lines = append(lines, fmt.Sprintf("shard %d will be %s, from the backup %s (%s).", s.Shard, strings.Join(nodes, ", "), s.Backup,
			terminal.Bytes(uint64(s.Bytes))),
			"It lacks the samples that it received after "+s.Taken.Format(time.RFC3339)+", also imports of older days.")
		for _, warning := range s.Warnings {
			lines = append(lines, "warning: "+warning)
		}
		query.Set("backup", s.Backup) // A newer one may come while the question is open.
	}
	question := "Go on?"
	if c.shard != 0 {
		question = stoppedQuestion(c.shard)
	}
	if err := c.agreeTo(lines, question); err != nil {
		return err
	}
	if err := order(false); err != nil {
		return err
	}
	return c.say("the restore has begun: varve cluster status shows how far it is")
}
