package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
)

const clusterAcceptHelp = `Accept that keys or documents were lost when a store was restored, reset or given up, or when a
keyspace lost its copies. Until then varve status lists the names, and their reads warn. The
command changes no key, and also works on a single node.

  varve cluster accept-loss keyspace/carts
  varve cluster accept-loss all

`

func (p *program) clusterAcceptCommand() *cobra.Command {
	cmd, _ := p.newShardCommand("accept-loss NAME", "end the warnings about lost keys", clusterAcceptHelp, (*shardCommand).acceptLoss)
	cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 {
			return fmt.Errorf("%w: varve cluster accept-loss needs one name that varve status lists, or all", errUsage)
		}
		return nil
	}
	return cmd
}

func (c *shardCommand) acceptLoss(ctx context.Context) error {
	data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/cluster/accept_loss?name="+url.QueryEscape(c.node))
	var result struct{ Accepted []string }
	if err == nil {
		err = json.Unmarshal(data, &result)
	}
	switch {
	case err != nil:
		return err
	case len(result.Accepted) == 0:
		return c.say("no loss of keys is recorded")
	case len(result.Accepted) == 1 && result.Accepted[0] == "shard/1" && c.node == "all": // A single node has only this name.
		return c.say("accepted: reads of keys and documents no longer warn of the loss")
	}
	return c.say("accepted: " + strings.Join(result.Accepted, ", "))
}
