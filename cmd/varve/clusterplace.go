package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"
)

const clusterPlaceHelp = `Move a document database to a shard, or choose the shard of a new one. Its requests pause
for about a second at the end of the move. A keyspace is placed by its policy.

  varve cluster place --database=shop --shard=2

Any node accepts the request, if shard 1's nodes were started with --web.enable-admin-api.

`

func (p *program) clusterPlaceCommand() *cobra.Command {
	var database string
	cmd, c := p.newShardCommand("place", "move a document database to a shard", clusterPlaceHelp,
		func(c *shardCommand, ctx context.Context) error { return c.place(ctx, database) })
	cmd.Flags().StringVar(&database, "database", "", "name of the database")
	cmd.Flags().Uint16Var(&c.shard, "shard", 0, "number of the shard")
	return cmd
}

func (c *shardCommand) place(ctx context.Context, database string) error {
	if database == "" || c.shard == 0 {
		return fmt.Errorf("%w: say which database with --database, and where it is to lie with --shard", errUsage)
	}
	query := url.Values{"database": {database}, "shard": {strconv.Itoa(int(c.shard))}}
	data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/cluster/place?"+query.Encode())
	var lies struct {
		Shard uint16
		Empty bool
	}
	if err == nil {
		err = json.Unmarshal(data, &lies)
	}
	switch {
	case err != nil:
		return err
	case lies.Empty:
		return c.say(fmt.Sprintf("the database %s has no collections yet: they will lie on shard %d", database, c.shard))
	case lies.Shard == c.shard:
		return c.say(fmt.Sprintf("%s lies on shard %d", database, c.shard))
	}
	return c.say(fmt.Sprintf("%s moves from shard %d to shard %d: varve cluster status shows how far it is", database, lies.Shard, c.shard))
}
