package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
)

const regionPromoteHelp = `Make the region of a node the home of a keyspace, or of one of its rules. The present home
stops its writes, and this region writes once it has them all.

  varve region promote flags
  varve region promote flags --prefix=us: --url=http://us1:7480

Use --force only if the present home is lost. That home writes until it hears of the new one,
so both may grant one lock. Its writes then arrive as concurrent values.

`

// regionPromote are the flags of varve region promote.
type regionPromote struct {
	clusterStatus
	prefix string
	force  bool
}

func (p *program) regionPromoteCommand() *cobra.Command {
	var c regionPromote
	cmd := newCommand("promote KEYSPACE", "make this region the home of a keyspace", regionPromoteHelp,
		func(ctx context.Context, args []string) error { return p.regionPromote(ctx, &c, args) })
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	set := cmd.Flags()
	bindAddress(set, &c.url, "address of a node of the new home")
	set.StringVar(&c.prefix, "prefix", "", "prefix of a rule; without it the keys of no rule")
	set.BoolVar(&c.force, "force", false, "do not ask the present home")
	bindReach(set, &c.reach)
	return cmd
}

func (p *program) regionPromote(ctx context.Context, c *regionPromote, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: name one keyspace", errUsage)
	}
	query := url.Values{"keyspace": {args[0]}, "prefix": {c.prefix}, "force": {strconv.FormatBool(c.force)}}
	data, err := callNode(ctx, &c.reach, http.MethodPost, c.url, "/api/v1/admin/regions/promote?"+query.Encode())
	if err != nil {
		return err
	}
	var promoted struct{ Home string }
	if err := json.Unmarshal(data, &promoted); err != nil {
		return fmt.Errorf("read what the node says of the promotion: %w", err)
	}
	what := args[0]
	if c.prefix != "" {
		what = fmt.Sprintf("the prefix %q of %s", c.prefix, what)
	}
	_, err = fmt.Fprintf(p.stdout, "%s is the home of %s\n", terminal.Text(promoted.Home), what)
	return err
}
