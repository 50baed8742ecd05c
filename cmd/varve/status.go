package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/transfer/keys"
)

const statusHelp = `Show on one screen what fires, what is down, the writes, the disk, the last backup and
the cluster. Regions, forwarding, HA pairs and a takeover get a line if the server has them.

  varve status
  varve status --url=http://n2:7480 --json

A line says ok, off, unknown, warning or PROBLEM. The exit code is:

  0  no line has a problem
  1  a request failed or was refused, so a line is unknown
  3  a line has a problem

`

// health is the verdict of a line of varve status. A greater one is worse.
type health int

const (
	healthOff health = iota
	healthOK
	healthUnknown
	healthWarning
	healthProblem
)

func (h health) String() string {
	return [...]string{"off", "ok", "unknown", "warning", "PROBLEM"}[h]
}

// MarshalText implements encoding.TextMarshaler.
func (h health) MarshalText() ([]byte, error) { return []byte(strings.ToLower(h.String())), nil }

// detailsShown keeps the status on one screen.
const detailsShown = 3

var errProblem = errors.New("there is a problem")

// fact is a line of varve status. One without text is left out.
type fact struct {
	Name    string   `json:"name"`
	Health  health   `json:"state"`
	Text    string   `json:"text"`
	Details []string `json:"details,omitempty"`

	client  *keys.Client
	failure error // of the first request that failed
}

// add appends a sentence, which may make the verdict worse.
func (f *fact) add(h health, format string, args ...any) {
	f.Health = max(f.Health, h)
	f.Text = strings.TrimSpace(f.Text + " " + strings.TrimSuffix(fmt.Sprintf(format, args...), ".") + ".")
}

// fail says that a part of the fact is not known.
func (f *fact) fail(what string, err error) {
	if f.failure == nil {
		f.failure = err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = errors.New("no response within --timeout")
	}
	f.add(healthUnknown, "Cannot read %s: %v", what, err)
}

// read decodes the data of a route below /api/v1, and reports whether that succeeded.
// A warning of the server, such as that a shard is missing, makes the fact unknown.
func (f *fact) read(ctx context.Context, what, path string, data any) bool {
	var answer struct {
		Data     json.RawMessage
		Warnings []string
	}
	err := f.client.Call(ctx, http.MethodGet, "/api/v1/"+path, nil, &answer)
	if err == nil {
		err = json.Unmarshal(answer.Data, data)
	}
	if err != nil {
		f.fail(what, err)
	}
	for _, warning := range answer.Warnings {
		f.add(healthUnknown, "The server warns: %s", warning)
	}
	return err == nil
}

func (p *program) statusCommand() *cobra.Command {
	var timeout time.Duration
	var asJSON bool
	cmd := newKVCommand("status", "show alerts, targets, writes, disk, backup and cluster", statusHelp,
		func(ctx context.Context, c *keys.Client, _ []string) error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			facts, err := gatherFacts(ctx, c)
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
	bindDuration(cmd.Flags(), &timeout, "timeout", 10*time.Second, "how long to wait for the server")
	return cmd
}

// gatherFacts asks for all lines at once, so that one which waits for a leader delays no other.
// It fails if the server cannot be reached or does not know the caller.
func gatherFacts(ctx context.Context, c *keys.Client) ([]*fact, error) {
	var all []*fact
	var asking sync.WaitGroup
	for _, line := range []struct {
		name string
		find func(*fact, context.Context)
	}{
		{"server", (*fact).server}, {"alerts", (*fact).alerts}, {"targets", (*fact).targets}, {"writes", (*fact).writes},
		{"disk", (*fact).disk}, {"backup", (*fact).backup}, {"cluster", (*fact).cluster}, {"regions", (*fact).regions},
		{"forward", (*fact).forward}, {"ha", (*fact).pairs}, {"takeover", (*fact).takeover},
	} {
		f := &fact{Name: line.name, client: c}
		all = append(all, f)
		asking.Go(func() { line.find(f, ctx) })
	}
	asking.Wait()
	failure := all[0].failure
	refusal, refused := errors.AsType[*keys.Refusal](failure)
	if failure != nil && (!refused || refusal.Status == http.StatusUnauthorized) {
		return nil, failure
	}
	var facts []*fact
	for _, f := range all {
		if f.Text != "" {
			facts = append(facts, f)
		}
	}
	return facts, nil
}

func (p *program) writeFacts(facts []*fact) error {
	var table readable.Table
	for _, f := range facts {
		table.Add(f.Name, f.Health.String(), f.Text)
		for i, detail := range f.Details {
			if i == detailsShown && len(f.Details) > i+1 {
				table.Add("", "", fmt.Sprintf("- and %s more; --json lists all", readable.Count(len(f.Details)-i)))
				break
			}
			table.Add("", "", "- "+detail)
		}
	}
	return table.Write(p.stdout, p.columns())
}

// judgeFacts returns the reason for the exit code.
func judgeFacts(facts []*fact) error {
	var problems, unknown []string
	for _, f := range facts {
		if f.Health == healthProblem {
			problems = append(problems, f.Name)
		}
		if f.failure != nil {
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
