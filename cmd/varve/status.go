package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/server/report"
	"github.com/varve-db/varve/transfer/keys"
)

const statusHelp = `Show on one screen what fires, what is down, the writes, the disk, the last backup and
the cluster. Regions, forwarding, HA pairs and a takeover get a line if the server has them.
Any node reports on all shards, and says what to do about each warning and problem.
A spare reports only on itself.

  varve status
  varve status --url=http://n2:7480 --json
  varve status --test-receiver=on-call

A line says ok, off, unknown, warning or PROBLEM. The exit code is:

  0  no line has a problem
  1  a request failed or was refused, so a line is unknown
  3  a line has a problem

`

// detailsShown keeps the status on one screen.
const detailsShown = 3

var errProblem = errors.New("there is a problem")

// fact is a line of varve status.
type fact struct {
	Name    string          `json:"name"`
	State   health.Severity `json:"state"`
	Text    string          `json:"text"`
	Details []string        `json:"details,omitempty"`
	Advice  []string        `json:"advice,omitempty"`
	Rules   []string        `json:"rules,omitempty"` // of relabelling

	failed bool // A request has.
}

func newFact(part health.Part) *fact {
	line := &fact{Name: part.Name, State: part.State}
	for _, f := range part.Findings {
		if f.Severity > health.OK && f.Tenant != "" && f.Tenant != "anonymous" && !strings.Contains(f.Text, "enant "+f.Tenant) {
			f.Text = "Tenant " + f.Tenant + ": " + f.Text
		}
		if f.Severity > health.OK && len(f.Nodes) == 1 && !strings.Contains(f.Text, f.Nodes[0]) {
			f.Text = strings.TrimSuffix(f.Text, ".") + " (on " + f.Nodes[0] + ")."
		}
		line.Text = strings.TrimSpace(line.Text + " " + f.Text)
		for _, d := range f.Details {
			line.Details = append(line.Details, d.Text)
		}
		advised := f.Severity >= health.Warning || f.Severity == health.Off
		if advised && f.Advice != "" && !slices.Contains(line.Advice, f.Advice) {
			line.Advice = append(line.Advice, f.Advice)
		}
		if f.Rule != "" {
			line.Rules = append(line.Rules, f.Rule)
		}
		line.failed = line.failed || f.Kind == report.Unanswered
	}
	return line
}

func (p *program) statusCommand() *cobra.Command {
	var timeout time.Duration
	var asJSON bool
	var receiver string
	cmd := newKVCommand("status", "show alerts, targets, writes, disk, backup and cluster", statusHelp,
		func(ctx context.Context, c *keys.Client, _ []string) error {
			if receiver != "" { // The server bounds the test.
				return p.testReceiver(ctx, c, receiver, asJSON)
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			found, err := askHealth(ctx, c, timeout)
			var facts []*fact
			for _, part := range found.Parts {
				facts = append(facts, newFact(part))
			}
			switch {
			case err != nil:
			case asJSON:
				err = writeJSON(p.stdout, facts)
			default:
				err = p.writeFacts(facts)
			}
			if err != nil {
				return err
			}
			return judgeFacts(facts)
		})
	cmd.Flags().BoolVar(&asJSON, "json", false, "report in JSON")
	cmd.Flags().StringVar(&receiver, "test-receiver", "", "instead, send a test notification to this receiver")
	bindDuration(cmd.Flags(), &timeout, "timeout", 10*time.Second, "how long to wait for the server")
	return cmd
}

// askHealth fails if the server cannot be reached, does not know the caller, or holds it to some series.
func askHealth(ctx context.Context, c *keys.Client, timeout time.Duration) (health.Report, error) {
	var response struct{ Data health.Report }
	// The server needs some of the time to say which parts have not responded.
	path := fmt.Sprintf("/api/v1/status/health?timeout=%dms", max(timeout.Milliseconds()*4/5, 1))
	err := c.Call(ctx, http.MethodGet, path, nil, &response)
	if err == nil && len(response.Data.Parts) == 0 {
		err = fmt.Errorf("the server at %s is not Varve", c.Server)
	}
	return response.Data, err
}

func (p *program) writeFacts(facts []*fact) error {
	var table readable.Table
	var rules []string
	for _, f := range facts {
		rules = append(rules, f.Rules...)
		table.Add(f.Name, strings.Replace(f.State.String(), "problem", "PROBLEM", 1), f.Text)
		for i, detail := range f.Details {
			if i == detailsShown && len(f.Details) > i+1 {
				table.Add("", "", fmt.Sprintf("- and %s more; --json lists all", readable.Count(len(f.Details)-i)))
				break
			}
			table.Add("", "", "- "+detail)
		}
		for _, advice := range f.Advice {
			table.Add("", "", "> "+advice)
		}
	}
	if err := table.Write(p.stdout, p.columns()); err != nil || len(rules) == 0 {
		return err
	}
	// The table would wrap a rule, which people have to copy.
	_, err := fmt.Fprintf(p.stdout, "\nTo end the explosion of series, add to metric_relabel_configs:\n- %s\n", strings.Join(rules, "\n- "))
	return err
}

// judgeFacts returns the reason for the exit code.
func judgeFacts(facts []*fact) error {
	var problems, unknown []string
	for _, f := range facts {
		if f.State == health.Problem {
			problems = append(problems, f.Name)
		}
		if f.failed {
			unknown = append(unknown, f.Name)
		}
	}
	switch {
	case len(problems) > 0:
		return fmt.Errorf("%w: %s", errProblem, strings.Join(problems, ", "))
	case len(unknown) > 0:
		return fmt.Errorf("the status is incomplete: %s", strings.Join(unknown, ", "))
	}
	return nil
}
