package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/transfer"
)

const archiveDeleteHelp = `Delete series from the disks and from archived days. This cannot be undone.

  varve archive delete --match='{user="4711"}'
  varve archive delete --match=secrets_total --start=2026-03-01 --end=2026-03-31

The command shows the series and counts their samples, and then asks.
The server uploads each affected day again without these samples. It removes no object,
so the command prints the old objects: remove them, with their earlier versions.
The server needs --web.enable-admin-api. If the command is interrupted, run it again.

`

func (c *archiveClient) deleteCommand() *cobra.Command {
	var match []string
	var dryRun bool
	cmd := newCommand("delete", "delete series, also from archived days", archiveDeleteHelp, func(ctx context.Context, _ []string) error {
		if len(match) == 0 {
			return fmt.Errorf("%w: varve archive delete needs --match", errUsage)
		}
		f, err := filterOf(match, c.start, c.end, time.Now().UTC())
		if err != nil {
			return err
		}
		client, err := c.reach.Client(1)
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		target := &transfer.Target{URL: c.address, HTTP: client}
		fmt.Fprintf(c.out, "This deletes %s from %s to %s.\n",
			strings.Join(match, " and "), boundText(f.Start, "the beginning"), boundText(f.End, "the end"))
		err = c.previewDeletion(ctx, f, target)
		if dryRun || err != nil && !c.yes {
			return err
		}
		if err != nil { // A deletion needs less than its preview, which reads all shards.
			c.writeLines("Warning: ", []string{err.Error()})
		}
		if err := c.confirm(); err != nil {
			return err
		}
		return c.delete(ctx, f, target)
	})
	cmd.PreRunE = refuseEmptyBounds
	set := cmd.Flags()
	set.StringArrayVar(&match, "match", nil, "selector of the series; may be repeated (required)")
	set.StringVar(&c.start, "start", "", "start of the time range; a day begins at midnight UTC")
	set.StringVar(&c.end, "end", "", "end of the time range; a day, month or year is included")
	set.BoolVar(&c.yes, "yes", false, "do not ask for confirmation")
	set.BoolVar(&dryRun, "dry-run", false, "show the preview and change nothing")
	bindAddress(set, &c.address, "address of the server")
	bindReach(set, &c.reach)
	return cmd
}

func (c *archiveClient) previewDeletion(ctx context.Context, f transfer.Filter, target *transfer.Target) error {
	text, err := transfer.PreviewArchived(ctx, f, target)
	if err != nil {
		return err
	}
	return writeAsText(c.out, func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
}

func boundText(at time.Time, open string) string {
	if at.IsZero() {
		return open
	}
	return at.UTC().Format(time.RFC3339Nano)
}

func (c *archiveClient) confirm() error {
	if !c.yes && terminal.SizeOf(os.Stdin, os.Getenv).Terminal {
		c.yes, _ = askAtTerminal("Go on?") // No answer is no yes.
	}
	if !c.yes {
		return fmt.Errorf("%w: nothing has changed: repeat the command with --yes", errUsage)
	}
	return nil
}

func (c *archiveClient) delete(ctx context.Context, f transfer.Filter, target *transfer.Target) error {
	var begun bool
	var days, samples, windows int
	var pending error
	err := transfer.DeleteArchived(ctx, f, target, func(step transfer.ArchiveStep) {
		if !begun {
			fmt.Fprintf(c.out, "Deleted %s from the disks.\n", readable.Plural(step.LocalSamples, "sample"))
		} else if step.Resume != nil {
			fmt.Fprintf(c.out, "The archive is done up to %s.\n", gap.TimeText(*step.Resume))
		}
		if step.Pending {
			pending = errors.New("a shard has yet to delete its samples: wait until /api/v1/admin/deletions says done")
		}
		c.writeLines("Warning: ", step.Warnings)
		begun = true
		days, samples, windows = days+step.Days, samples+step.Samples, windows+step.Windows
	})
	if err != nil && begun {
		err = fmt.Errorf("%w. The deletion is not complete: run the same command again", err)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(c.out, "Deleted %s from %s.\n", readable.Plural(samples, "sample"), readable.Plural(days, "archived day"))
	if windows > 0 {
		fmt.Fprintf(c.out, "Deleted %s of expired samples.\n", readable.Plural(windows, "window"))
	}
	if err := c.writeRemains(ctx); err != nil {
		return cmp.Or(pending, fmt.Errorf("the samples are deleted, but run varve archive list --replaced for their old objects: %w", err))
	}
	return pending
}

// writeRemains tells where the bucket still has deleted samples, also those of an interrupted run.
func (c *archiveClient) writeRemains(ctx context.Context) error {
	var r server.ArchiveReport
	wholeNode := c.reach
	wholeNode.Tenant = ""
	data, err := callNode(ctx, &wholeNode, http.MethodGet, c.address, "/api/v1/status/archive?audit=true")
	if refused, ok := errors.AsType[refusedCall](err); ok && refused.status == http.StatusForbidden {
		fmt.Fprintln(c.notes, "The old objects in the bucket still hold the deleted samples, and these credentials may not list them.\n"+
			"Ask an administrator to remove the objects that varve archive list --replaced prints.")
		return nil
	}
	if err := cmp.Or(err, json.Unmarshal(data, &r)); err != nil {
		return err
	}
	if r.Error != "" {
		return errors.New(r.Error)
	}
	unlisted := slices.DeleteFunc(r.Ranges, func(one server.ArchiveRange) bool { return one.State != "unlisted" })
	c.writeRanges("The deletion has not reached these days. Repeat it if you attach them:\n", unlisted)
	c.writeLines("These objects of unfinished uploads may hold deleted samples:\n", r.Objects["unfinished"])
	c.writeLines("If this server is a copy of another that still runs, keep the following objects: the original reads them.\n"+
		"Otherwise remove them with their versions, because they hold deleted samples:\n", r.Objects["replaced"])
	return nil
}
