package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
)

const archiveHelp = `Show and change which days a server reads from the bucket or directory of archive.to.

  varve archive list      show the days, and the lifecycle rules that fit the retention
  varve archive attach    read the days that the bucket has and the server lacks
  varve archive forget    remove days from the catalog
  varve archive delete    delete series, also from archived days

`

const backupFirst = "After varve correct, make a backup first: the archive lacks the corrected samples of days that wait."

const archiveListHelp = `Compare the server's catalog with the bucket, and show the days by state.

  varve archive list
  varve archive list --lifecycle > lifecycle.json
  varve archive list --replaced
  varve archive list --expired

A directory has no lifecycle rules, so the list names the files that may be removed.
Another store on the same prefix may still read replaced or expired objects.
The command exits with 1 if the bucket cannot be listed, and with 3 if it shows lost days.

`

const archiveAttachHelp = `Add the days that the bucket has and the server lacks, with their tenants.
Use it after a restore, or on an empty server. It shows the days first, and asks.
The server needs --web.enable-admin-api, and a retention that keeps these days.

  varve archive attach
  varve archive attach --dry-run

`

const archiveForgetHelp = `Take a tenant's archived days out of the catalog, so that queries no longer fail on
lost objects. Queries then report a gap. Only whole days in the range are removed.
The objects stay, and varve archive attach brings intact ones back.
The server needs --web.enable-admin-api.

  varve archive forget --start=2026-03-01 --end=2026-03-02

`

// archiveClient has the flags of varve archive's commands.
type archiveClient struct {
	out, notes io.Writer
	address    string
	reach      connect.Options

	asJSON, lifecycle, replaced, unfinished, expired bool
	yes, dryRun                                      bool
	store, start, end                                string
}

func (p *program) archiveCommand() *cobra.Command {
	c := &archiveClient{out: p.stdout, notes: p.stderr}
	list := newCommand("list", "show the days in the bucket", archiveListHelp, c.list)
	list.Flags().BoolVar(&c.asJSON, "json", false, "print the list as JSON")
	list.Flags().BoolVar(&c.lifecycle, "lifecycle", false, "print only the lifecycle rules")
	list.Flags().BoolVar(&c.replaced, "replaced", false, "print only the objects that deletions have replaced")
	list.Flags().BoolVar(&c.unfinished, "unfinished", false, "print only the objects of abandoned uploads")
	list.Flags().BoolVar(&c.expired, "expired", false, "print only the expired objects that may be removed")
	attach := newCommand("attach", "add the days that only the bucket has", archiveAttachHelp, func(ctx context.Context, _ []string) error {
		c.coverAllTenants()
		return c.order(ctx, "attach", url.Values{"store": {c.store}})
	})
	attach.Flags().StringVar(&c.store, "store", "", "take only the days of this store")
	forget := newCommand("forget", "remove archived days from the catalog", archiveForgetHelp, c.forget)
	forget.Flags().StringVar(&c.start, "start", "", "the first day (required)")
	forget.Flags().StringVar(&c.end, "end", "", "the last day (required)")
	for _, cmd := range []*cobra.Command{list, attach, forget} {
		bindAddress(cmd.Flags(), &c.address, "address of the server")
		bindReach(cmd.Flags(), &c.reach)
		if cmd != list {
			cmd.Flags().BoolVar(&c.yes, "yes", false, "do not ask for confirmation")
			cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "only show the days")
		}
	}
	return newGroup("archive", "list and manage the history in object storage", archiveHelp, list, attach, forget, c.deleteCommand())
}

// coverAllTenants prepares calls to routes of the whole node, which refuse a tenant.
func (c *archiveClient) coverAllTenants() {
	if c.reach.Tenant != "" {
		fmt.Fprintln(c.notes, "The following covers all tenants.")
	}
	c.reach.Tenant = ""
}

func (c *archiveClient) list(ctx context.Context, _ []string) error {
	c.coverAllTenants()
	data, err := callNode(ctx, &c.reach, http.MethodGet, c.address, "/api/v1/status/archive?audit="+strconv.FormatBool(!c.lifecycle))
	if err != nil {
		return err
	}
	var r server.ArchiveReport
	if err := json.Unmarshal(data, &r); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	rules, _ := json.Marshal(r.Lifecycle) // It cannot fail.
	switch {
	case c.asJSON:
		fmt.Fprintf(c.out, "%s\n", data)
	case r.To == "":
		c.writeRanges("", r.Ranges)
		return fmt.Errorf("%s runs without archive.to", c.address)
	case c.lifecycle && r.Directory:
		return fmt.Errorf("%w: a directory has no lifecycle rules: remove the files that varve archive list --expired prints", errUsage)
	case c.lifecycle:
		_, err := fmt.Fprintf(c.out, "%s\n", rules)
		return err
	case c.replaced || c.unfinished || c.expired:
		if c.replaced && len(r.Objects["replaced"]) > 0 {
			fmt.Fprintln(c.notes, "Keep these objects if another store on this prefix reads them, such as the original of a clone.")
			fmt.Fprintln(c.notes, backupFirst)
			c.writeLines("", r.Objects["replaced"])
		}
		if c.expired {
			c.writeLines("", r.Objects["expired"])
		}
		if c.unfinished {
			c.writeLines("", r.Objects["unfinished"])
		}
	default:
		fmt.Fprintf(c.out, "%s in %s: %s. archive.after is %s.\n\n",
			readable.Counted(r.Days, "day"), terminal.Text(r.To), terminal.Bytes(uint64(r.Bytes)), terminal.Text(r.After))
		c.writeRanges("", r.Ranges)
		if r.LateDays > 0 {
			fmt.Fprintf(c.out, "The archive may lack late or backfilled samples of %s. The disks and the backups have them.\n",
				readable.Counted(r.LateDays, "archived day"))
		}
		if r.Clock != "" {
			fmt.Fprintln(c.out, terminal.Text(r.Clock))
		}
		c.writeLines("These objects are lost:\n", r.Objects["lost"])
		if r.Directory {
			c.writeRemovable(r)
			break
		}
		c.writeLines("Lifecycle rules of the bucket remove days that the retention keeps:\n", r.Expiring)
		c.writeLines("Lifecycle rules from before a change of downsampling may be too short:\n", r.Outliving)
		fmt.Fprintf(c.out, "These lifecycle rules fit the retention. Add them to those that the bucket has for other prefixes:\n%s\n", rules)
	}
	if r.Error != "" {
		return fmt.Errorf("the list may be out of date: %s", r.Error)
	}
	// The flags that print only names feed a removal, which a lost day must not stop.
	onlyNames := !c.asJSON && (c.replaced || c.unfinished || c.expired)
	if lost := r.Objects["lost"]; len(lost) > 0 && !onlyNames {
		return fmt.Errorf("%w: archived days are lost, because queries cannot read %s",
			errProblem, readable.Counted(len(lost), "object"))
	}
	return nil
}

// writeRemovable names the first files of each kind that an operator may remove from a directory.
func (c *archiveClient) writeRemovable(r server.ArchiveReport) {
	const shownMax = 20
	write := func(kind string, files []string) {
		heading := fmt.Sprintf("These %s files may be removed, unless another store reads them:\n", kind)
		c.writeLines(heading, files[:min(len(files), shownMax)])
		if len(files) > shownMax {
			fmt.Fprintf(c.out, "varve archive list --%s prints all %d.\n", kind, len(files))
		}
	}
	write("expired", r.Objects["expired"])
	write("replaced", r.Objects["replaced"])
	if len(r.Objects["replaced"]) > 0 {
		fmt.Fprintln(c.out, backupFirst)
	}
	// The objects of a day that is not attached look the same if a copy has left out their receipts.
	if files := r.Objects["unfinished"]; len(files) > 0 {
		fmt.Fprintf(c.out, "varve archive list --unfinished prints %s of abandoned uploads.\n", readable.Counted(len(files), "file"))
	}
}

func (c *archiveClient) forget(ctx context.Context, _ []string) error {
	if c.start == "" || c.end == "" {
		return fmt.Errorf("%w: varve archive forget needs --start and --end", errUsage)
	}
	f, err := filterOf(nil, c.start, c.end, time.Now().UTC())
	if err != nil {
		return err
	}
	return c.order(ctx, "forget", url.Values{"start": {f.Start.Format(time.RFC3339Nano)}, "end": {f.End.Format(time.RFC3339Nano)}})
}

// order shows what an order would change, asks, and gives it.
func (c *archiveClient) order(ctx context.Context, verb string, query url.Values) error {
	send := func(dryRun bool) (out server.ArchiveOutcome, err error) {
		query.Set("dry_run", strconv.FormatBool(dryRun))
		data, err := callNode(ctx, &c.reach, http.MethodPost, c.address, "/api/v1/admin/archive/"+verb+"?"+query.Encode())
		if err == nil {
			err = json.Unmarshal(data, &out)
		}
		return out, err
	}
	plan, err := send(true)
	if err != nil {
		return err
	}
	c.writeRanges("These days enter the catalog:\n", plan.Added)
	c.writeRanges("These days leave the catalog:\n", plan.Removed)
	c.writeRanges("These days stay out:\n", plan.Skipped)
	if len(plan.Added)+len(plan.Removed) == 0 {
		fmt.Fprintf(c.out, "There is no day to %s.\n", verb)
		return nil
	}
	if c.dryRun {
		return nil
	}
	if err := c.confirm(); err != nil {
		return err
	}
	done, err := send(false)
	if err == nil {
		fmt.Fprintln(c.out, "The catalog has changed.")
		c.writeLines("This server no longer reads these objects:\n", done.Objects)
	}
	return err
}

func (c *archiveClient) writeLines(heading string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(c.out, heading+terminal.Text(line))
		heading = ""
	}
}

func (c *archiveClient) writeRanges(heading string, ranges []server.ArchiveRange) {
	if len(ranges) == 0 {
		return
	}
	table := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "%sstate\ttenant\ttime (UTC)\tdays\tsize\tremark\n", heading)
	for _, r := range ranges {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\t%s\n", terminal.Text(string(r.State)), terminal.Text(r.Tenant),
			r.Times(), r.Days, terminal.Bytes(uint64(r.Bytes)), terminal.Text(r.Remark()))
	}
	fmt.Fprintln(table)
	_ = table.Flush() // Nobody is left to tell.
}
