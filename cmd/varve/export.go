package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/transfer"
)

const exportHelp = `Copy samples out of a server, as JSON lines.

  varve export --match='{job="node"}' --start=-30d -o node.jsonl.zst
  varve export --match=up | wc -l
  varve export redis n1:6379 -o dump.rdb     keys; varve export redis --help has the flags

A file whose name ends in .gz or .zst is compressed. varve import jsonl reads it, and
so does VictoriaMetrics. The command names what it leaves out, and exits with 1 then:
native histograms, days that have only downsampled data, damaged data, and samples
that a takeover or a refill has yet to copy. Other gaps give 1 only with --gaps=deny.

`

// exporter is one invocation of varve export.
type exporter struct {
	stdout, stderr io.Writer
	now            time.Time

	url, start, end, to string
	match               []string
	gaps                gapsFlag
	reach               connect.Options
}

// exportCommand copies samples out of a server.
func (p *program) exportCommand() *cobra.Command {
	e := exporter{stdout: p.stdout, stderr: p.stderr, now: time.Now()}
	cmd := e.command()
	cmd.AddCommand(p.exportRedisCommand())
	return cmd
}

func (e *exporter) command() *cobra.Command {
	cmd := newCommand("export", "copy samples out of a server", exportHelp, e.run)
	set := cmd.Flags()
	bindAddress(set, &e.url, "address of the server")
	set.StringArrayVar(&e.match, "match", nil, "series selector; several are alternatives (default: everything)")
	set.StringVar(&e.start, "start", "", "start of the time range")
	set.StringVar(&e.end, "end", "", "end of the time range; a day, month or year is included")
	set.StringVarP(&e.to, "output", "o", "-", "file; - is stdout")
	bindGaps(set, &e.gaps)
	bindReach(set, &e.reach)
	return cmd
}

func (e *exporter) run(ctx context.Context, _ []string) error {
	filter, err := filterOf(e.match, e.start, e.end, e.now)
	if err != nil {
		return err
	}
	client, err := e.reach.Client(1)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	done, err := transfer.Export(ctx, &transfer.Target{URL: e.url, HTTP: e.gaps.client(client)}, filter, e.to, e.stdout)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.stderr, "exported %s, %.1f MiB in %s (the format has no exemplars, start timestamps or metadata)\n",
		readable.Plural(done.Lines, "line"), float64(done.Bytes)/(1<<20), done.Took.Round(time.Millisecond))
	if done.Caveat != "" {
		fmt.Fprintln(e.stderr, "varve: warning:", terminal.Text(done.Caveat))
	}
	for _, g := range done.Gaps {
		fmt.Fprintln(e.stderr, "varve: warning: samples may be missing in", describeGap(&g))
	}
	return cmp.Or(done.Missing(), e.gaps.judge(done.Gaps))
}
