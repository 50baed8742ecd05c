package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/server"
)

var errStays = errors.New("its successor has failed, and there was no other spare")

// drainNode has a spare replace a node. With --wait it goes on until that is over, also while the node that it asks is away.
func (c *shardCommand) drainNode(ctx context.Context) error {
	if c.shard != 0 || c.loseData {
		return fmt.Errorf("%w: drain either a node or a shard; the drain of a node loses no data", errUsage)
	}
	query := url.Values{"node": {c.node}}
	if c.dryRun {
		query.Set("dry_run", "true")
	}
	o, err := c.send(ctx, http.MethodPost, "drain", query)
	if err != nil {
		return err
	}
	if o.Replacement == nil {
		return errors.New("the response names no replacement")
	}
	lines := withWarnings(&o, o.Replacement.Summary)
	if err := c.say(lines...); err != nil || !c.wait || c.dryRun {
		return err
	}
	for last := lines[0]; ; {
		summary, over, err := c.replacing(ctx)
		if errors.Is(err, errStays) {
			return err
		}
		if err != nil {
			summary = err.Error()
		}
		if summary != last {
			last = summary
			if err := c.say(summary); err != nil || over {
				return err
			}
		}
		if !sleep.For(ctx, drainLook) {
			return ctx.Err()
		}
	}
}

// replacing says how the replacement of the node stands.
func (c *shardCommand) replacing(ctx context.Context) (summary string, over bool, err error) {
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/cluster")
	if err != nil {
		return "", false, err
	}
	var s struct {
		Node     string
		Spare    bool
		Sharding *server.Sharding
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return "", false, err
	}
	replaced := c.node + " is replaced: it is a spare whenever it runs"
	if s.Spare && s.Node == c.node {
		return replaced, true, nil
	}
	if s.Sharding == nil {
		return "", false, errors.New("the node does not tell of the replacement at present")
	}
	for _, r := range s.Sharding.Replacements {
		if r.Node == c.node && r.By != "" {
			return r.Summary, false, nil
		}
	}
	for _, shard := range s.Sharding.Shards {
		for _, n := range shard.Nodes {
			if n.Name == c.node {
				return "", true, fmt.Errorf("%s stays: %w", c.node, errStays)
			}
		}
	}
	return replaced, true, nil
}
