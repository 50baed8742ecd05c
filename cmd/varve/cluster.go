package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/server/report"
)

const clusterHelp = `See and change the nodes of a cluster.

  varve cluster status
  varve cluster settings
  varve cluster compare
  varve cluster layout shop --whole
  varve cluster grow
  varve cluster plan --nodes=30 --price=500
  varve cluster drain --shard=3 --wait
  varve cluster cancel
  varve cluster check --shards=2
  varve cluster pause
  varve cluster resume
  varve cluster restore --shard=2
  varve cluster accept-loss all
  varve cluster remove n3 --url=http://n1:7480
  varve cluster reset --storage.path=/var/lib/varve
`

const clusterStatusHelp = `Show the leader of a cluster, and the state and lag of each node.

  varve cluster status
  varve cluster status --url=http://n2:7480 --json

A cluster with spares or further shards gets a table of its shards first. A star marks
a shard's leader. The table of nodes is that of the asked node's shard.

Every node responds, even one that still waits for others. The exit code says
whether an upgrade may go on:

  0  all nodes are up and ready, and have no lag
  1  the request to the node failed
  3  the node serves, but another failure may stop the cluster
  4  requests do not work on the node

`

const clusterRemoveHelp = `Remove a node permanently. It then no longer counts towards the majority,
and the other nodes keep no log for it. To replace it, start the new node with the
old one's name instead: it replaces the old node by itself.

  varve cluster remove n3
  varve cluster remove n3 --url=http://n1:7480 --keep-voters

When two of three nodes are left, choose: by default only one votes, so it goes on
without the other, and an acknowledged write may be on its disk alone. With
--keep-voters both vote: each write is on two disks, and writes stop when either fails.

The command asks all nodes, and refuses while any of them reaches the node.
Any running node accepts the request, if it was started with --web.enable-admin-api.

`

const clusterResetHelp = `Create a new cluster from the data directory of one stopped node. Other nodes join it
with empty data directories. With --alone, the node becomes a single server instead.

  varve cluster reset --storage.path=/var/lib/varve
  varve cluster reset --storage.path=/var/lib/varve --alone --yes

This is for a node that leaves its cluster, and for a cluster that has lost most of
its nodes for good. Writes that this node did not receive are lost.
Unless the node leaves with --alone, stop the other old nodes first; --yes confirms that. At its
start the node asks all nodes, and refuses while any of them reaches the old cluster's leader.

With several shards it resets the node's own shard, which keeps its number and its place in
the cluster. Shard 1 then serves no samples until it has reached all other shards. --alone
needs a cluster of one shard.

`

// clusterCommand has a node tell of its cluster, or changes that.
func (p *program) clusterCommand() *cobra.Command {
	return newGroup("cluster", "see and change the nodes of a cluster", clusterHelp,
		p.clusterStatusCommand(), p.clusterSettingsCommand(), p.clusterCompareCommand(),
		p.clusterGrowCommand(), p.clusterPlanCommand(), p.clusterDrainCommand(), p.clusterPauseCommand(), p.clusterResumeCommand(),
		p.clusterCancelCommand(), p.clusterLayoutCommand(), p.clusterPlaceCommand(), p.clusterAcceptCommand(),
		p.clusterCheckCommand(), p.clusterRestoreCommand(), p.clusterRemoveCommand(), p.clusterResetCommand())
}

// clusterStatus are the flags of varve cluster status and of similar reports.
type clusterStatus struct {
	url   string
	json  bool
	reach connect.Options
}

func (p *program) clusterStatusCommand() *cobra.Command {
	return newReportCommand("status", "show the leader and each node's lag", clusterStatusHelp, p.clusterStatus)
}

// newReportCommand returns a command that asks one node, and reports as text or in JSON.
func newReportCommand(name, short, help string, run func(context.Context, *clusterStatus) error) *cobra.Command {
	var c clusterStatus
	cmd := newCommand(name, short, help, func(ctx context.Context, _ []string) error {
		return run(ctx, &c)
	})
	set := cmd.Flags()
	bindAddress(set, &c.url, "address of a node")
	set.BoolVar(&c.json, "json", false, "report in JSON")
	bindReach(set, &c.reach)
	return cmd
}

func (p *program) clusterStatus(ctx context.Context, c *clusterStatus) error {
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/cluster")
	if err != nil {
		return err
	}
	if c.json {
		_, err = fmt.Fprintf(p.stdout, "%s\n", data)
	} else {
		err = writeAsText(p.stdout, func(w io.Writer) error { return writeCluster(w, data) })
	}
	if err != nil {
		return err
	}
	return report.Cluster(data)
}

// clusterRemove are the flags of varve cluster remove.
type clusterRemove struct {
	url        string
	keepVoters bool
	force      bool
	reach      connect.Options
}

func (p *program) clusterRemoveCommand() *cobra.Command {
	var c clusterRemove
	cmd := newCommand("remove NODE", "remove a node permanently", clusterRemoveHelp, func(ctx context.Context, args []string) error {
		return p.clusterRemove(ctx, &c, args)
	})
	set := cmd.Flags()
	bindAddress(set, &c.url, "address of a node that runs")
	set.BoolVar(&c.keepVoters, "keep-voters", false, "let all other voters go on voting, also an even number of them")
	set.BoolVar(&c.force, "force", false, "also if the node has the last copy of a keyspace, which then begins again empty")
	bindReach(set, &c.reach)
	return cmd
}

func (p *program) clusterRemove(ctx context.Context, c *clusterRemove, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: varve cluster remove needs the name of one node, as varve cluster status shows it", errUsage)
	}
	path := "/api/v1/admin/cluster/nodes/" + url.PathEscape(args[0])
	choices := url.Values{}
	if c.keepVoters {
		choices.Set("keep_voters", "true")
	}
	if c.force {
		choices.Set("force", "true")
	}
	if _, err := callNode(ctx, &c.reach, http.MethodDelete, c.url, strings.TrimSuffix(path+"?"+choices.Encode(), "?")); err != nil {
		return err
	}
	fmt.Fprintf(p.stdout, "%s is no member of the cluster any more\n", terminal.Text(args[0]))
	voters, err := c.votersLeft(ctx, args[0])
	if err != nil {
		fmt.Fprintf(p.stderr, "see varve cluster status for how many nodes vote now: %s\n", terminal.Text(err.Error()))
		return nil
	}
	fmt.Fprintln(p.stdout, terminal.Text(safetyOf(voters)))
	return nil
}

// votersLeft returns the names of the voters, once the node that is asked knows of the removal.
func (c *clusterRemove) votersLeft(ctx context.Context, removed string) ([]string, error) {
	for range 50 {
		data, err := callNode(ctx, &c.reach, http.MethodGet, c.url, "/api/v1/status/cluster")
		if err != nil {
			return nil, err
		}
		var s member.Status
		if err := json.Unmarshal(data, &s); err != nil {
			return nil, err
		}
		var voters []string
		known := false
		for _, n := range s.Nodes {
			known = known || n.Name == removed
			if n.Role == "voter" {
				voters = append(voters, n.Name)
			}
		}
		if !known {
			return slices.Compact(voters), nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil, errors.New("the node that received the request has not applied the removal yet")
}

// safetyOf says what a cluster with these voters promises.
func safetyOf(voters []string) string {
	switch n := len(voters); n {
	case 1:
		return "only " + voters[0] + " votes: an acknowledged write may be on its disk alone, until the cluster has three nodes"
	case 2:
		return strings.Join(voters, " and ") + " vote: an acknowledged write is on 2 disks, and writes stop when either node fails"
	default:
		return fmt.Sprintf("%d nodes vote: an acknowledged write is on %d disks", n, n/2+1)
	}
}

// callNode returns the data of a node's answer.
func callNode(ctx context.Context, reach *connect.Options, method, node, path string) (json.RawMessage, error) {
	client, err := reach.Client(1)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	request, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(node, "/")+path, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", node, err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNoContent {
		return nil, nil
	}
	var answer struct {
		Status, Error string
		Data          json.RawMessage
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, 16<<20))
	if err != nil {
		return nil, fmt.Errorf("request to %s: %w", node, err)
	}
	if err := json.Unmarshal(text, &answer); err != nil {
		return nil, foreignReply{fmt.Errorf("request to %s: status %s: %.400s", node, response.Status, text), response.StatusCode}
	}
	if answer.Status != "success" {
		return nil, refusedCall{fmt.Errorf("%s says: %s", node, answer.Error), response.StatusCode}
	}
	return answer.Data, nil
}

// refusedCall is the error for a response in which the API reports one.
type refusedCall struct {
	error
	status int
}

// foreignReply is the error for a response that is not in the API's notation.
type foreignReply struct {
	error
	status int
}

// clusterReset are the flags of varve cluster reset.
type clusterReset struct {
	offline.Reset
	yes bool
}

func (p *program) clusterResetCommand() *cobra.Command {
	c := clusterReset{Reset: offline.Reset{Random: rand.Uint64}}
	cmd := newCommand("reset", "create a new cluster from one node's data", clusterResetHelp, func(ctx context.Context, _ []string) error {
		return p.clusterReset(ctx, &c)
	})
	set := cmd.Flags()
	set.StringVar(&c.Path, "storage.path", "./data", "data directory of the node")
	set.BoolVar(&c.Alone, "alone", false, "turn the node into a single server")
	set.BoolVar(&c.yes, "yes", false, "reset without asking for confirmation")
	return cmd
}

func (p *program) clusterReset(ctx context.Context, c *clusterReset) error {
	ask := askAtTerminal
	if !terminal.SizeOf(os.Stdin, os.Getenv).Terminal {
		ask = nil
	}
	c.Agree = c.agree(p.stdout, ask)
	reset, err := c.Run()
	if err != nil {
		return err
	}
	next := "start it with --cluster.join: it founds the cluster " + reset.Cluster + ", which other nodes join with empty folders; the settings below stay in force"
	if reset.Shard != 0 {
		next = fmt.Sprintf("start it as before: it founds shard %d again, which other nodes join with empty folders and "+
			"--cluster.shard=%[1]d, without --cluster.spare", reset.Shard)
	}
	if c.Alone {
		next = "start it without --cluster.join: a single node obeys its own flags and file, and no default shortens the retention below"
	}
	fmt.Fprintf(p.stdout, "%s is reset: %s\n", c.Path, next)
	outlook, err := c.Outlook(ctx, time.Now())
	if err != nil {
		return fmt.Errorf("the folder is reset, but its retention settings cannot be read: %w", err)
	}
	_, err = fmt.Fprint(p.stdout, outlook)
	return err
}

var errDisagreed = errors.New("nothing was changed")

// agree tells how old the data is, and asks unless --yes was said.
func (c *clusterReset) agree(out io.Writer, ask func(question string) (bool, error)) func(offline.Copy) error {
	return func(was offline.Copy) error {
		whose := "the cluster " + was.Cluster
		if was.Cluster == "" {
			whose = "a cluster, put back from a backup"
		}
		fmt.Fprintf(out, "%s is of %s; %s\n", c.Path, whose, offline.Age(was, time.Now()))
		question := "Go on with this data?"
		if !c.Alone {
			fmt.Fprintln(out, "the other old nodes of its shard must be stopped: "+
				"a majority that is only cut off may still acknowledge writes, and the new cluster will lack those")
			fmt.Fprintln(out, "with several shards, the history and the keys that have moved to this one since then are lost too")
			fmt.Fprintln(out, "what the other shards know as deleted since then is deleted here too, with any later writes to it: "+
				"export those first, with varve serve --read-only")
			question = "Are they stopped, and do you want to go on with this data?"
		}
		if c.yes {
			return nil
		}
		if ask == nil {
			return fmt.Errorf("%w: say --yes to reset it without asking for confirmation", errUsage)
		}
		yes, err := ask(question)
		if err == nil && !yes {
			err = errDisagreed
		}
		return err
	}
}
