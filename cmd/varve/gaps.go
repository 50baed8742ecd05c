package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
)

const gapsHelp = `List the ranges of time in which the server may lack samples, with what to do.

  varve gaps
  varve gaps accept ID    treats a pending gap as lost, for an outage that will last
  varve gaps forget ID    removes a lost gap

The state of a gap is "filling" while Varve copies its samples, "away" while their
source is unreachable, and "lost" if the samples will not come.

`

const gapsAcceptHelp = `Treat a pending gap as lost while it lasts. Queries then have a note in place of the
warning, and a firing alert resolves if its series are missing.
Samples that still arrive are stored.
varve gaps forget makes the gap pending again.

  varve gaps accept 5f1c09aa41d7

`

const gapsForgetHelp = `Remove a lost gap, so that no query reports it any more. This cannot be undone.
A gap that you have accepted becomes pending again.

  varve gaps forget 0b77e3d29c60
  varve gaps forget 0b77e3d29c60 --tenant=team

`

func (p *program) gapsCommand() *cobra.Command {
	var address string
	var reach connect.Options
	var asJSON bool
	bound := func(cmd *cobra.Command) *cobra.Command {
		bindAddress(cmd.Flags(), &address, "address of the server")
		bindReach(cmd.Flags(), &reach)
		return cmd
	}
	decide := func(use, short, help, method, suffix string) *cobra.Command {
		cmd := bound(newCommand(use+" ID", short, help, func(ctx context.Context, args []string) error {
			data, err := callNode(ctx, &reach, method, address, "/api/v1/admin/gaps/"+url.PathEscape(args[0])+suffix)
			if err != nil {
				return err
			}
			return writeDecision(p.stdout, use, data)
		}))
		cmd.ValidArgsFunction = cobra.NoFileCompletions
		cmd.Args = func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return fmt.Errorf("%w: varve gaps %s needs one ID, as varve gaps lists it", errUsage, use)
			}
			return nil
		}
		return cmd
	}
	cmd := bound(newCommand("gaps", "list where samples may be missing", gapsHelp, func(ctx context.Context, _ []string) error {
		data, err := callNode(ctx, &reach, http.MethodGet, address, "/api/v1/gaps")
		if err != nil {
			return err
		}
		if asJSON {
			_, err := fmt.Fprintf(p.stdout, "%s\n", data)
			return err
		}
		return writeAsText(p.stdout, func(w io.Writer) error { return writeGaps(w, data) })
	}))
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the list as JSON")
	cmd.AddCommand(decide("accept", "treat a pending gap as lost", gapsAcceptHelp, http.MethodPost, "/accept"),
		decide("forget", "remove a lost gap", gapsForgetHelp, http.MethodDelete, ""))
	return cmd
}

func writeDecision(w io.Writer, verb string, data []byte) error {
	var was gap.Gap
	if err := json.Unmarshal(data, &was); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	outcome := "is forgotten"
	if verb == "accept" {
		outcome = "counts as lost until its samples arrive. It holds no alert any more"
	} else if was.Accepted {
		outcome = "is pending again"
	}
	_, err := fmt.Fprintf(w, "The gap %s.\n", outcome)
	return err
}

func writeGaps(w io.Writer, data []byte) error {
	var list struct{ Gaps []gap.Gap }
	if err := json.Unmarshal(data, &list); err != nil {
		return fmt.Errorf("read the response: %w", err)
	}
	if len(list.Gaps) == 0 {
		fmt.Fprintln(w, "There are no gaps.")
	}
	for i, g := range list.Gaps {
		if i > 0 {
			fmt.Fprintln(w)
		}
		if g.Accepted && g.Cause != gap.Recording { // Nobody accepts the gap of recordings itself.
			g.State += " (accepted)"
		}
		fmt.Fprintf(w, "%s  %s  %s\n  cause   %s: %s\n", g.ID, g.State, g.Times(), g.Cause, terminal.Text(g.Text))
		fmt.Fprintf(w, "  tenant  %s\n", cmp.Or(g.Tenant, "all tenants"))
		if len(g.Matchers) > 0 {
			selector, _ := g.Matchers.MarshalText() // It cannot fail.
			fmt.Fprintf(w, "  series  %s\n", selector)
		}
		if len(g.Names) > 0 {
			fmt.Fprintf(w, "  names   %s\n", terminal.Text(listNames(g.Names)))
		}
		fmt.Fprintf(w, "  to do   %s\n", terminal.Text(g.Advice))
	}
	return nil
}

// listNames shortens a long list, because the gap of an import may have thousands of names.
func listNames(names []string) string {
	const shownMax = 200
	if len(names) <= shownMax {
		return strings.Join(names, " ")
	}
	return fmt.Sprintf("%s and %d more, which --json lists", strings.Join(names[:shownMax], " "), len(names)-shownMax)
}

// gapsFlag is --gaps. True means deny.
type gapsFlag bool

func bindGaps(set *pflag.FlagSet, f *gapsFlag) {
	set.Var(f, "gaps", "deny: exit with 1 if the result overlaps any gap, even an old loss")
}

// String implements pflag.Value.
func (f *gapsFlag) String() string { return map[gapsFlag]string{false: "allow", true: "deny"}[*f] }

// Type implements pflag.Value.
func (*gapsFlag) Type() string { return "string" }

// Set implements pflag.Value.
func (f *gapsFlag) Set(text string) error {
	if *f = text == "deny"; f.String() != text {
		return fmt.Errorf("%q is neither allow nor deny", text)
	}
	return nil
}

// client returns that of a read. With deny, the answer has to name a peer that lags, however briefly.
func (f *gapsFlag) client(c *http.Client) *http.Client {
	if !*f {
		return c
	}
	strict := *c
	strict.Transport = awaiting{c.Transport}
	return &strict
}

// awaiting has reads wait for other regions.
type awaiting struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (a awaiting) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(gap.Header, gap.Await)
	return a.next.RoundTrip(r)
}

// judge returns an error if a result's gaps give the exit code 1.
func (f *gapsFlag) judge(met []gap.Gap) error {
	for _, g := range met {
		if bool(*f) || g.Copied() || g.Cause.Policy().Unreadable {
			return fmt.Errorf("the result may be incomplete: it meets %s", describeGap(&g))
		}
	}
	return nil
}

func describeGap(g *gap.Gap) string {
	return fmt.Sprintf("a gap %s (cause %q, state %q); see varve gaps", g.Times(), g.Cause, g.State)
}
