package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/server"
)

const clusterCheckHelp = `Check that all shards above a number have ended, so that their nodes may be removed.
The Helm chart runs this before an upgrade that lowers its number of shards.

  varve cluster check --shards=2

Exits with 0 if they have. Exits with 1 if one has not, or if the node cannot tell.

`

func (p *program) clusterCheckCommand() *cobra.Command {
	cmd, c := p.newShardCommand("check", "check that the shards above a number have ended", clusterCheckHelp, (*shardCommand).check)
	cmd.Flags().Uint16Var(&c.shard, "shards", 1, "number of the highest shard that stays")
	return cmd
}

func (c *shardCommand) check(ctx context.Context) error {
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/cluster")
	if err != nil {
		return err
	}
	if err := checkEnded(data, c.shard); err != nil {
		return err
	}
	return c.say(fmt.Sprintf("no shard above %d is in use", c.shard))
}

// checkEnded returns an error unless a node's status shows that all shards above a number have ended.
func checkEnded(status []byte, highest uint16) error {
	var s struct {
		Spare             bool
		Waiting, NotReady string
		Sharding          server.Sharding
	}
	if err := json.Unmarshal(status, &s); err != nil {
		return err
	}
	// Such a node lists no shards, or those of an old map.
	if s.Spare || s.Waiting != "" || s.NotReady != "" {
		return errors.New("the node is not ready, so it cannot tell which shards are in use: ask another one")
	}
	var errs []error
	for _, shard := range s.Sharding.Shards {
		if uint16(shard.Number) > highest && shard.State != "ended" {
			errs = append(errs, fmt.Errorf("shard %d is %s: run varve cluster drain --shard=%[1]d --wait first", shard.Number, shard.State))
		}
	}
	return errors.Join(errs...)
}
