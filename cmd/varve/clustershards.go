package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
)

const clusterGrowHelp = `Form new shards from the spares, each in three zones if it can. They get their share of
new samples at once, and history is rebalanced in the background. The command shows the plan
and asks first.

  varve cluster grow
  varve cluster grow --history=none --yes

Choose layouts before the first grow, with varve cluster layout: on several shards, a split
tenant keeps its layout. For Kubernetes, split by namespace,pod. The shards then compute
groups and joins by pod.

A spare is a node with an empty data directory that was started with --cluster.spare. With
--history=auto the newest two days move, and older ones until the disks are about even.
Any node accepts the request, if it was started with --web.enable-admin-api.

`

const clusterPlanHelp = `Estimate a cluster of another size: the load of each shard, the history to move, how long
that takes, and the monthly cost. Nothing changes.

  varve cluster plan
  varve cluster plan --nodes=30 --price=500

`

const clusterDrainHelp = `Replace a node by a spare, or give the series, history and keys of a shard to the others and
end it. Drained nodes delete their data and become spares. A node may be running or down.
Shard 1 gives away only its samples and split keys, and stays. That needs two other shards, and
the command asks first. varve cluster cancel stops the drain of a shard.

  varve cluster drain n5 --wait
  varve cluster drain --shard=1
  varve cluster drain --shard=3 --dry-run
  varve cluster drain --shard=3 --wait --yes
  varve cluster drain --shard=3 --lose-data

--lose-data is for a shard that has lost its majority for good. It ends the shard at once,
and its samples and keys are lost. Stop the shard's nodes first: the command asks all nodes,
and refuses while any of them reaches one. A node that comes back sets its store aside.
Any node accepts the request, if it was started with --web.enable-admin-api.

`

const clusterPauseHelp = `Stop the moves of history and keys, and start no replacement of a node, until varve
cluster resume. Writes, queries, detours and a replacement that has begun go on.

  varve cluster pause

`

const clusterResumeHelp = `Let moves and replacements go on after varve cluster pause.

  varve cluster resume

`

// drainLook is how often drain --wait asks for the status.
const drainLook = 2 * time.Second

// shardCommand has the flags of the commands for shards.
type shardCommand struct {
	url   string
	reach connect.Options
	out   io.Writer
	ask   func(question string) (bool, error) // nil: there is no terminal

	history, node       string
	replicas            uint16
	nodes, shard        uint16
	price               float64
	yes, wait, loseData bool
	dryRun              bool

	own       bool   // The node that is asked was of the shard to drain, so it ends as a spare.
	drainedAt uint64 // the revision of a map that had the drain
}

func (p *program) newShardCommand(use, summary, help string, run shardAction) (*cobra.Command, *shardCommand) {
	c := &shardCommand{out: p.stdout}
	cmd := newCommand(use, summary, help, func(ctx context.Context, args []string) error {
		if len(args) > 0 {
			c.node = args[0]
		}
		if terminal.SizeOf(os.Stdin, os.Getenv).Terminal {
			c.ask = askAtTerminal
		}
		return run(c, ctx)
	})
	bindAddress(cmd.Flags(), &c.url, "address of a node")
	bindReach(cmd.Flags(), &c.reach)
	return cmd, c
}

type shardAction func(*shardCommand, context.Context) error

func (c *shardCommand) bindGrowth(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.history, "history", "auto", "which old samples move to new shards: auto, all or none")
	cmd.Flags().Uint16Var(&c.replicas, "replicas", 3, "nodes of each new shard: 1, 3 or 5")
}

// bindConsent adds the flags of a command that shows a plan and asks.
func (c *shardCommand) bindConsent(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "show the plan, and change nothing")
}

func (p *program) clusterGrowCommand() *cobra.Command {
	cmd, c := p.newShardCommand("grow", "form new shards of the spares", clusterGrowHelp, (*shardCommand).grow)
	c.bindGrowth(cmd)
	c.bindConsent(cmd)
	return cmd
}

func (p *program) clusterPlanCommand() *cobra.Command {
	cmd, c := p.newShardCommand("plan", "estimate load, moves and cost of another size", clusterPlanHelp, (*shardCommand).plan)
	c.bindGrowth(cmd)
	cmd.Flags().Uint16Var(&c.nodes, "nodes", 0, "number of nodes (default: all nodes and spares)")
	cmd.Flags().Float64Var(&c.price, "price", 0, "what a node costs a month")
	return cmd
}

func (p *program) clusterDrainCommand() *cobra.Command {
	cmd, c := p.newShardCommand("drain [NODE]", "replace a node, or empty and end a shard", clusterDrainHelp, (*shardCommand).drain)
	cmd.Args = cobra.MaximumNArgs(1)
	set := cmd.Flags()
	set.Uint16Var(&c.shard, "shard", 0, "number of the shard")
	set.BoolVar(&c.wait, "wait", false, "return only when the node is replaced, or the shard is drained")
	set.BoolVar(&c.loseData, "lose-data", false, "end a shard without a majority, and lose its data")
	c.bindConsent(cmd)
	return cmd
}

func (p *program) clusterPauseCommand() *cobra.Command {
	action := plainly("pause", "moves of history and replacements are paused")
	cmd, _ := p.newShardCommand("pause", "stop moves and replacements", clusterPauseHelp, action)
	return cmd
}

func (p *program) clusterResumeCommand() *cobra.Command {
	action := plainly("resume", "moves of history and replacements go on")
	cmd, _ := p.newShardCommand("resume", "let moves and replacements go on", clusterResumeHelp, action)
	return cmd
}

// plainly returns the action of a command without parameters.
func plainly(verb, done string) shardAction {
	return func(c *shardCommand, ctx context.Context) error {
		if _, err := c.send(ctx, http.MethodPost, verb, nil); err != nil {
			return err
		}
		return c.say(done)
	}
}

func (c *shardCommand) send(ctx context.Context, method, verb string, query url.Values) (o server.ShardOutcome, err error) {
	data, err := callNode(ctx, &c.reach, method, c.url, strings.TrimSuffix("/api/v1/admin/cluster/"+verb+"?"+query.Encode(), "?"))
	if err == nil {
		err = json.Unmarshal(data, &o)
	}
	return o, err
}

// preview returns what a command would do.
func (c *shardCommand) preview(ctx context.Context, verb string, query url.Values) (server.ShardOutcome, error) {
	query = maps.Clone(query)
	query.Set("dry_run", "true")
	return c.send(ctx, http.MethodPost, verb, query)
}

func (c *shardCommand) say(lines ...string) error {
	_, err := fmt.Fprintln(c.out, terminal.Lines(strings.Join(lines, "\n")))
	return err
}

// agree shows a plan, and asks unless --yes or --dry-run was said.
func (c *shardCommand) agree(plan []string) error { return c.agreeTo(plan, "Go on?") }

// stoppedQuestion is the question of a command that gives up a shard's nodes.
func stoppedQuestion(shard uint16) string {
	return fmt.Sprintf("Are the old nodes of shard %d stopped, and do you want to go on?", shard)
}

func (c *shardCommand) agreeTo(plan []string, question string) error {
	if err := c.say(plan...); err != nil || c.yes || c.dryRun {
		return err
	}
	if c.ask == nil {
		return fmt.Errorf("%w: say --yes to go on without asking for confirmation", errUsage)
	}
	yes, err := c.ask(question)
	if err == nil && !yes {
		err = errDisagreed
	}
	return err
}

func (c *shardCommand) growth() url.Values {
	return url.Values{"history": {c.history}, "replicas": {strconv.Itoa(int(c.replicas))}}
}

func (c *shardCommand) grow(ctx context.Context) error {
	query := c.growth()
	o, err := c.preview(ctx, "grow", query)
	if err != nil {
		return err
	}
	lines, spares := describeGrowth(&o)
	if err := c.agree(lines); err != nil || c.dryRun {
		return err
	}
	query.Set("spares", strings.Join(spares, ","))
	if _, err := c.send(ctx, http.MethodPost, "grow", query); err != nil {
		return err
	}
	return c.say("the cluster grows: varve cluster status shows how far it is")
}

func (c *shardCommand) plan(ctx context.Context) error {
	query := c.growth()
	query.Set("nodes", strconv.Itoa(int(c.nodes)))
	query.Set("price", strconv.FormatFloat(c.price, 'f', -1, 64))
	o, err := c.send(ctx, http.MethodGet, "plan", query)
	if err != nil {
		return err
	}
	return writeAsText(c.out, func(w io.Writer) error { return writePlan(w, &o) })
}

func (c *shardCommand) drain(ctx context.Context) error {
	if c.node != "" {
		return c.drainNode(ctx)
	}
	if c.shard == 0 {
		return fmt.Errorf("%w: name a node, or say which shard with --shard, as varve cluster status numbers them", errUsage)
	}
	query := url.Values{"shard": {strconv.Itoa(int(c.shard))}}
	if c.loseData {
		query.Set("lose_data", "true")
	}
	previewed := c.loseData || c.shard == 1 || c.dryRun
	if previewed {
		if err := c.agreeToDrain(ctx, query); err != nil || c.dryRun {
			return err
		}
	}
	o, err := c.send(ctx, http.MethodPost, "drain", query)
	if err == nil && o.Loads != nil && !previewed {
		err = c.say(describeDrain(c.shard, &o)...)
	}
	if err != nil {
		return err
	}
	return c.watchDrain(ctx)
}

func (c *shardCommand) agreeToDrain(ctx context.Context, query url.Values) error {
	o, err := c.preview(ctx, "drain", query)
	switch {
	case err != nil:
		return err
	case o.Lost != nil:
		return c.agreeTo(describeLoss(c.shard, &o), stoppedQuestion(c.shard))
	case o.Loads != nil:
		return c.agree(describeDrain(c.shard, &o))
	case c.dryRun:
		return c.say(fmt.Sprintf("shard %d has no slots to give away", c.shard))
	}
	return nil
}

var errCancelled = errors.New("its drain was cancelled")

// watchDrain shows how the shard stands. With --wait it goes on until the shard is drained, also while the node is away.
func (c *shardCommand) watchDrain(ctx context.Context) error {
	for last := ""; ; {
		summary, ended, err := c.standing(ctx)
		if errors.Is(err, errCancelled) {
			return err
		}
		if err != nil {
			summary = err.Error()
		}
		if summary != last {
			last = summary
			if err := c.say(fmt.Sprintf("shard %d: %s", c.shard, summary)); err != nil {
				return err
			}
		}
		if ended || !c.wait {
			return nil
		}
		if !sleep.For(ctx, drainLook) {
			return ctx.Err()
		}
	}
}

func (c *shardCommand) standing(ctx context.Context) (summary string, ended bool, err error) {
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/cluster")
	if err != nil {
		return "", false, err
	}
	var s struct {
		Spare    bool
		Sharding server.Sharding
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return "", false, err
	}
	for _, shard := range s.Sharding.Shards {
		if uint16(shard.Number) == c.shard {
			c.own = shard.Number == s.Sharding.Shard
			switch {
			case shard.Draining:
				c.drainedAt = s.Sharding.Revision
			case shard.Dedicated:
				return "drained; " + shard.Summary, true, nil
			case shard.State == "active" && c.drainedAt > 0 && s.Sharding.Revision > c.drainedAt:
				return "", true, fmt.Errorf("shard %d stays: %w", c.shard, errCancelled)
			}
			return shard.Summary, shard.State == "ended", nil
		}
	}
	if s.Spare && c.own {
		return "ended", true, nil
	}
	return "", false, errors.New("the node does not tell of the shard at present")
}
