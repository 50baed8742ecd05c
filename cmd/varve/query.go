package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer"
)

// queryCommand asks a server a PromQL question.
func (p *program) queryCommand() *cobra.Command {
	c := questioner{
		stdout: p.stdout, stderr: p.stderr, now: time.Now(),
		screen: p.screen,
	}
	c.color = c.screen.Terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
	return c.command()
}

// questioner is one invocation of varve query.
type questioner struct {
	stdout, stderr    io.Writer
	now               time.Time // its zone is the user's
	screen            terminal.Size
	color, exact, why bool
	gaps              gapsFlag

	server, at, start, end, step, format string
	timeout                              time.Duration
	headers                              []string
	reach                                connect.Options
}

const queryHelp = `Run a PromQL query on a server.

  varve query varve_build_info
  varve query 'sum by (job) (rate(http_requests_total[5m]))' --start=-6h
  varve query 'topk(5, count by (__name__) ({__name__=~".+"}))' --time=2026-01-31T12:00
  varve query up --start=-1d --step=1h --format=csv

Times are now, relative to now (-90m, now-1d), 19:40, yesterday, Unix seconds, or dates
such as 2026-01-31, 2026-01 and 2026-01-31T12:00:05+01:00, local unless they name a zone.
--start=2026-01 --end=2026-01 is the whole month.

On a terminal the table is readable: shared labels stand above it, and values are
rounded and have units. --format=table has every label and digit, as a pipe gets them.

In CSV a label that a spreadsheet would mistake for a formula has a ' in front of it,
unless --exact is given.

A partial or approximate result is printed with a warning. The exit code is
then 1, unless the server has all samples and only chose downsampled data for speed.
A network partition between regions, a gap in rule results and a lost gap give
the exit code 1 only with --gaps=deny.

`

func (c *questioner) command() *cobra.Command {
	cmd := newCommand("query QUERY", "run a PromQL query on a server", queryHelp, c.run)
	cmd.Args, cmd.ValidArgsFunction = c.checkArguments, cobra.NoFileCompletions
	set := cmd.Flags()
	bindAddress(set, &c.server, "address of the server")
	set.StringVar(&c.at, "time", "now", "time of an instant query")
	set.StringVar(&c.start, "start", "", "start of a range query")
	set.StringVar(&c.end, "end", "", "end of a range query; a day, month or year is included (default now)")
	set.StringVar(&c.step, "step", "", "step of a range query (default: one that fits the terminal)")
	set.StringVar(&c.format, "format", "",
		"readable, table, graph, json or csv (default: graph for ranges, else readable or, in a pipe, table)")
	set.BoolVar(&c.exact, "exact", false, "in CSV, put no ' before text that looks like a formula")
	set.BoolVar(&c.why, "why", true, "print why a result is empty to standard error; json and csv need the flag")
	bindDuration(set, &c.timeout, "timeout", 0, "time that the server may take (default: its own limit)")
	bindGaps(set, &c.gaps)
	bindHeader(set, &c.headers)
	bindReach(set, &c.reach)
	return cmd
}

func (c *questioner) checkArguments(cmd *cobra.Command, args []string) error {
	if n := len(args); n > 1 && strings.Contains(args[n-1], "://") {
		return unexpected(cmd, args[n-1])
	}
	if len(args) != 1 {
		return fmt.Errorf("%w: varve query needs one query, in quotes; %d arguments were given", errUsage, len(args))
	}
	return c.check(cmd.Flags())
}

func (c *questioner) run(ctx context.Context, args []string) error {
	question, err := c.question(args[0])
	if err != nil {
		return err
	}
	headers, err := cutAll(c.headers, ":")
	if err != nil {
		return err
	}
	reached, err := c.reach.Client(1)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	client := terminal.Client{Server: c.server, HTTP: c.gaps.client(reached), Header: http.Header{}}
	for _, h := range headers {
		client.Header.Set(h.Name, h.Value)
	}
	answer, err := client.Ask(ctx, question)
	if err != nil {
		return err
	}
	for _, warning := range answer.Warnings {
		fmt.Fprintln(c.stderr, "varve: warning:", terminal.Text(warning))
	}
	for _, info := range answer.Infos {
		fmt.Fprintln(c.stderr, "varve: note:", terminal.Text(info))
	}
	if err := c.write(answer, question); err != nil {
		return err
	}
	if len(answer.Series) == 0 && answer.Kind != "string" {
		c.sayWhyEmpty(ctx, &client, question)
	}
	if slices.ContainsFunc(answer.Warnings, transfer.Incomplete) || bool(c.gaps) && slices.Contains(answer.Warnings, gap.Unlisted) {
		return errors.New("the result is incomplete or approximate, as the warnings say")
	}
	return c.gaps.judge(gap.Parse(answer.Header.Get(gap.Header)))
}

// check refuses flags that contradict each other, and completes them.
func (c *questioner) check(set *pflag.FlagSet) error {
	if formats := []string{"", "readable", "table", "graph", "json", "csv"}; !slices.Contains(formats, c.format) {
		return fmt.Errorf("%w: --format is %q, it must be%s", errUsage, c.format, strings.Join(formats, " "))
	}
	if !set.Changed("why") && (c.format == "json" || c.format == "csv") {
		c.why = false
	}
	switch {
	case c.exact && c.format != "csv":
		return fmt.Errorf("%w: --exact is for --format=csv", errUsage)
	case c.start != "" && set.Changed("time"):
		return fmt.Errorf("%w: --time is for instant queries, --start for ranges: give one", errUsage)
	case c.start == "" && (c.end != "" || c.step != ""):
		return fmt.Errorf("%w: a range query needs --start", errUsage)
	}
	return nil
}

// question reads the times.
func (c *questioner) question(query string) (terminal.Question, error) {
	q := terminal.Question{Query: query, Timeout: c.timeout}
	if c.start == "" {
		if c.format == "graph" { // a graph of an instant makes no sense: the last hour
			c.start = "-1h"
		} else {
			at, err := terminal.ParseTime(c.at, c.now)
			if err != nil {
				return q, fmt.Errorf("%w: --time: %w", errUsage, err)
			}
			q.End = at
			return q, nil
		}
	}
	end, step := c.end, c.step
	if end == "" {
		end = "now"
	}
	if step == "" {
		step = "0"
	}
	var err error
	if q.Start, q.End, q.Step, err = parseRange(c.start, end, step, c.now); err != nil {
		return q, err
	}
	if q.End.Before(q.Start) {
		return q, fmt.Errorf("%w: --end is before --start", errUsage)
	}
	if q.Step == 0 {
		q.Step = terminal.ChooseStep(q.End.Sub(q.Start), 2*c.screen.Columns)
	}
	return q, nil
}

func (c *questioner) write(a terminal.Answer, q terminal.Question) error {
	format := c.format
	if format == "" {
		format = "table"
		if c.screen.Terminal {
			format = "readable"
		}
		if q.Step > 0 {
			format = "graph"
		}
	}
	switch format {
	case "json":
		_, err := fmt.Fprintf(c.stdout, "%s\n", strings.TrimRight(string(a.Raw), "\n"))
		return err
	case "readable":
		return readable.Result{Answer: a, Query: q.Query, Zone: c.now.Location()}.Write(c.stdout, c.screen.Columns)
	case "csv":
		return terminal.WriteCSV(c.stdout, a, c.exact)
	case "graph":
		if a.Kind == "matrix" && len(a.Series) > 0 {
			return terminal.WriteGraph(terminal.Unescaped(c.stdout), a, terminal.GraphOptions{
				Width: c.screen.Columns, Height: min(c.screen.Rows-2, 20), Start: q.Start, End: q.End, Step: q.Step,
				Zone: c.now.Location(), Color: c.color,
			})
		}
	}
	return terminal.WriteTable(c.stdout, a, c.screen.Columns, c.now.Location())
}
