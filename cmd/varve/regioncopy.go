package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/region/catchup"
)

const regionCopyHelp = `Copy a tenant's older samples from another region into this one, and show the progress.
The server does the work: it goes on if this command ends, and resumes after a restart.

  varve region copy --from=us --start=30d
  varve region copy --from=us --start=30d --label=region=us   keeps series apart that both regions have
  varve region copy --from=us                                 shows the progress again
  varve region copy --from=us --cancel                        ends the copy, or else gives up an open gap

`

const (
	// copyPoll is the interval of the requests for progress.
	copyPoll = time.Second
	// copyMisses is how many of them may fail in a row, as they do while the leader changes.
	copyMisses = 30
)

// regionCopier orders a copy of history, and follows it.
type regionCopier struct {
	url, from, start, end, label string
	cancel, force                bool
	reach                        connect.Options
	stdout, stderr               io.Writer
}

func (p *program) regionCopyCommand() *cobra.Command {
	c := regionCopier{stdout: p.stdout, stderr: p.stderr}
	cmd := newCommand("copy", "copy older samples from another region", regionCopyHelp, c.run)
	set := cmd.Flags()
	bindAddress(set, &c.url, "address of a server of the region that gets the samples")
	set.StringVar(&c.from, "from", "", "region that has the samples (required)")
	set.StringVar(&c.start, "start", "", "start of the time range, or a duration before now")
	set.StringVar(&c.end, "end", "", "end of the time range (default: now; with --label the first contact)")
	set.StringVar(&c.label, "label", "", "name=value, added to the series that lack it")
	set.BoolVar(&c.force, "force", false, "merge series that both regions have, and copy what was deleted without the peer")
	set.BoolVar(&c.cancel, "cancel", false, "end the copy")
	bindReach(set, &c.reach)
	return cmd
}

func (c *regionCopier) run(ctx context.Context, _ []string) error {
	method, form, err := c.order()
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	copies, err := c.ask(ctx, method, form)
	if err != nil {
		return err
	}
	if c.cancel {
		fmt.Fprintf(c.stdout, "The copy from %s is cancelled. What it has brought stays.\n", c.from)
		return nil
	}
	shown := ""
	for misses := 0; ; {
		i := slices.IndexFunc(copies, func(one catchup.Copy) bool { return one.History && one.Peer == c.from })
		if i < 0 {
			return fmt.Errorf("no history was copied from %s: begin with --start", c.from)
		}
		if copies[i].State != catchup.StateCopying {
			return c.report(copies[i])
		}
		if line := copyProgress(copies[i]); line != shown {
			fmt.Fprintln(c.stderr, line)
			shown = line
		}
		if !sleep.For(ctx, copyPoll) {
			return errors.New("the server goes on with the copy: --cancel ends it")
		}
		next, err := c.ask(ctx, http.MethodGet, nil)
		misses++
		if err == nil {
			copies = next
			misses = 0
		} else if misses == copyMisses {
			return fmt.Errorf("the server resumes the copy when it is back: %w", err)
		}
	}
}

// order returns the first request.
func (c *regionCopier) order() (method string, form url.Values, err error) {
	form = url.Values{"from": {c.from}}
	switch {
	case c.from == "":
		return "", nil, errors.New("--from has to name a region")
	case c.cancel && c.start+c.end+c.label != "", c.start == "" && (c.end+c.label != "" || c.force):
		return "", nil, errors.New("--end, --label and --force need --start, and --cancel accepts none of them")
	case c.cancel:
		return http.MethodDelete, form, nil
	case c.start == "":
		return http.MethodGet, nil, nil
	}
	now := time.Now()
	start, err := terminal.ParseTime(c.start, now)
	if err != nil {
		if start, _ = terminal.ParseTime("-"+c.start, now); !start.Before(now) || start.IsZero() {
			return "", nil, fmt.Errorf("--start: %w", err)
		}
	}
	form.Set("start", start.UTC().Format(time.RFC3339Nano))
	if c.end != "" {
		end, err := terminal.ParseEnd(c.end, now)
		if err != nil {
			return "", nil, fmt.Errorf("--end: %w", err)
		}
		form.Set("end", end.UTC().Format(time.RFC3339Nano))
	}
	if c.label != "" {
		form.Set("label", c.label)
	}
	if c.force {
		form.Set("force", "true")
	}
	return http.MethodPost, form, nil
}

func (c *regionCopier) ask(ctx context.Context, method string, form url.Values) ([]catchup.Copy, error) {
	data, err := callNode(ctx, &c.reach, method, c.url, "/api/v1/admin/regions/copy?"+form.Encode())
	var reply struct{ Copies []catchup.Copy }
	if err == nil {
		err = json.Unmarshal(data, &reply)
	}
	return reply.Copies, err
}

func copyProgress(c catchup.Copy) string {
	line := fmt.Sprintf("%3.0f %%  %s", 100*c.Progress, readable.Plural(c.Samples, "sample"))
	if c.LastError != "" {
		line += "  held up: " + terminal.Text(c.LastError)
	}
	return line
}

// report fails if samples were left behind.
func (c *regionCopier) report(ended catchup.Copy) error {
	if ended.Refusal != "" {
		return fmt.Errorf("%w: %s", catchup.ErrRefused, terminal.Text(ended.Refusal))
	}
	fmt.Fprintf(c.stdout, "Copied %s from %s.\n", readable.Plural(ended.Samples, "sample"), c.from)
	if ended.Present > 0 {
		fmt.Fprintf(c.stdout, "Skipped %s that this region has already, with or without the label of a copy.\n", readable.Plural(ended.Present, "sample"))
	}
	if ended.Omitted != "" {
		fmt.Fprintln(c.stderr, "warning: the copy left out", terminal.Text(ended.Omitted))
	}
	if ended.State == catchup.StateCancelled {
		return errors.New("the copy was cancelled")
	}
	if len(ended.Notes) > 0 {
		return fmt.Errorf("the copy is not complete: %s", terminal.Text(strings.Join(ended.Notes, "; ")))
	}
	return nil
}
