package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/prometheus/common/model"
	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
)

const usageHelp = `List each metric's series, bytes and last reader, the unread metrics first.

  varve usage
  varve usage --since=90d --tenant=team
  varve usage --policy > unread.yml

--policy prints a retention policy that keeps the unread metrics for two days. Varve
never applies it by itself. If reads may have been missed, the command prints the
reasons instead and exits with 1.

`

// usageReport is the data of GET /api/v1/status/usage.
type usageReport struct {
	Since, Date, Policy              string
	KnownSeconds, Bytes, UnreadBytes int64
	MetricCount                      int
	Obstacles, Missed                []string
	Metrics                          []struct {
		Name, LastRead, By, Spared, Keep string
		Series, Bytes                    int64
	}
	Broad []struct {
		Selector string
		Metrics  int
	}
}

func (p *program) usageCommand() *cobra.Command {
	var address, since string
	var reach connect.Options
	var ignore []string
	var policy, accept, asJSON bool
	var limit uint
	cmd := newCommand("usage", "list the metrics that nobody reads", usageHelp, func(ctx context.Context, _ []string) error {
		if policy && asJSON {
			return fmt.Errorf("%w: give --policy or --json, not both", errUsage)
		}
		asked := url.Values{"since": {since}, "ignore": ignore, "limit": {fmt.Sprint(limit)}, "accept_missed": {fmt.Sprint(accept)}}
		data, err := callNode(ctx, &reach, http.MethodGet, address, "/api/v1/status/usage?"+asked.Encode())
		if err != nil {
			return err
		}
		if asJSON {
			_, err := fmt.Fprintf(p.stdout, "%s\n", data)
			return err
		}
		var r usageReport
		if err := json.Unmarshal(data, &r); err != nil {
			return fmt.Errorf("read the response: %w", err)
		}
		if policy {
			return writeAsText(p.stdout, r.writePolicy)
		}
		return writeAsText(p.stdout, r.writeTable)
	})
	set := cmd.Flags()
	set.StringVar(&since, "since", "30d", "a metric is unread if nobody has read it for this long")
	set.StringArrayVar(&ignore, "ignore", nil, "a listed selector whose reads do not count; may be repeated")
	set.UintVar(&limit, "limit", 50, "rows of the list; 0 lists all metrics")
	set.BoolVar(&policy, "policy", false, "print a retention policy for the unread metrics")
	set.BoolVar(&accept, "accept-missed", false, "print the policy although past reads may be missing")
	set.BoolVar(&asJSON, "json", false, "print the report as JSON")
	bindAddress(set, &address, "address of the server")
	bindReach(set, &reach)
	return cmd
}

func (r *usageReport) writePolicy(w io.Writer) error {
	if r.Policy == "" {
		return errors.New("no policy is advised:" + r.reasons())
	}
	_, err := io.WriteString(w, r.Policy)
	return err
}

func (r *usageReport) reasons() string {
	text := "\n  - " + strings.Join(slices.Concat(r.Obstacles, r.Missed), "\n  - ")
	if len(r.Obstacles) == 0 {
		text += "\nReads may be missing. Choose a shorter --since, or accept that risk with --accept-missed."
	}
	return text
}

// summary claims nothing about a time whose reads are not known.
func (r *usageReport) summary() string {
	if r.KnownSeconds == 0 {
		return "Reads are not known, so a metric that seems unread may have readers."
	}
	period := "that time"
	if since, err := model.ParseDuration(r.Since); err == nil && time.Duration(since).Seconds() <= float64(r.KnownSeconds) {
		period = r.Since
	}
	return fmt.Sprintf("Reads are known for %s. Of the bytes of %s, %d %% were not read in %s.",
		readable.Age(float64(r.KnownSeconds)), r.Date, 100*r.UnreadBytes/max(r.Bytes, 1), period)
}

func (r *usageReport) writeTable(w io.Writer) error {
	fmt.Fprintf(w, "%s\nThe list has only the metrics with samples on %s.\n\n", r.summary(), r.Date)
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	head := "METRIC\tSERIES\tA DAY\tLAST READ\tBY"
	limited := false
	for _, m := range r.Metrics {
		limited = limited || m.Keep != ""
	}
	if limited {
		head += "\tKEEP"
	}
	fmt.Fprintln(table, head)
	for _, m := range r.Metrics {
		last := cmp.Or(m.LastRead, "never")
		if m.Spared != "" {
			last += " (" + m.Spared + ")"
		}
		by := cmp.Or(m.By, "-")
		if limited {
			by += "\t" + cmp.Or(m.Keep, "-")
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n",
			terminal.Text(m.Name), readable.Count(m.Series), terminal.Bytes(uint64(m.Bytes)), last, by)
	}
	err := table.Flush()
	if r.MetricCount > len(r.Metrics) {
		fmt.Fprintf(w, "\n--limit=0 lists all %s.\n", readable.Counted(r.MetricCount, "metric"))
	}
	if len(r.Broad) > 0 {
		fmt.Fprintln(w, "\nThese selectors make many metrics count as read. --ignore=SELECTOR leaves one out.")
	}
	for _, b := range r.Broad {
		fmt.Fprintf(w, "  %s: %s\n", b.Selector, readable.Counted(b.Metrics, "metric"))
	}
	if r.Policy == "" {
		fmt.Fprintf(w, "\nNo policy is advised:%s\n", r.reasons())
	}
	return err
}
