package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
)

const scrubHelp = `Have a running node check all its data for damage now. It also does so once a
week. It reads at storage.scrub-rate. A member of a cluster repairs what it finds.

  varve scrub
  varve scrub --url=http://n2:7480 --wait

With --wait it lists what was found and repaired, and exits with 1 if damage is left.

`

// scrub are the flags of varve scrub.
type scrub struct {
	url   string
	wait  bool
	reach connect.Options
}

func (p *program) scrubCommand() *cobra.Command {
	var s scrub
	cmd := newCommand("scrub", "check a running node's data for damage", scrubHelp, func(ctx context.Context, _ []string) error {
		return p.scrub(ctx, &s)
	})
	set := cmd.Flags()
	bindAddress(set, &s.url, "address of a node")
	set.BoolVar(&s.wait, "wait", false, "wait for the end of the check, and report")
	bindReach(set, &s.reach)
	return cmd
}

// damageReport is what a node knows of its damage.
type damageReport struct {
	Pending []struct{ What, Cause, Error string }
	Repairs []struct {
		What, Cause string
		Repaired    time.Time
	}
	Scrub struct {
		Running bool
		Began   time.Time
		Bytes   uint64
		Error   string
	}
}

const (
	scrubLook = 500 * time.Millisecond
	// scrubMissesMax is how many looks in a row may fail, which is ten minutes: a node that
	// replaces its store does not answer meanwhile.
	scrubMissesMax = 1200
)

func (p *program) scrub(ctx context.Context, s *scrub) error {
	if _, err := callNode(ctx, &s.reach, http.MethodPost, s.url, "/api/v1/admin/scrub"); err != nil {
		return err
	}
	if !s.wait {
		_, err := fmt.Fprintln(p.stdout, "the check has begun: the status page shows how far it is")
		return err
	}
	misses := 0
	for {
		if !sleep.For(ctx, scrubLook) {
			return ctx.Err()
		}
		data, err := callNode(ctx, &s.reach, http.MethodGet, s.url, "/api/v1/status/damage")
		if err != nil {
			if misses++; misses > scrubMissesMax {
				return err
			}
			if misses == 1 {
				fmt.Fprintf(p.stderr, "waiting up to 10 minutes for the node, which may be replacing its store: %s\n", terminal.Text(err.Error()))
			}
			continue
		}
		misses = 0
		var found damageReport
		if err := json.Unmarshal(data, &found); err != nil {
			return fmt.Errorf("read the response: %w", err)
		}
		if found.Scrub.Error != "" {
			return fmt.Errorf("the check is held up, and the node tries again: %s", terminal.Text(found.Scrub.Error))
		}
		if found.Scrub.Running {
			continue
		}
		if err := writeAsText(p.stdout, found.write); err != nil || len(found.Pending) == 0 {
			return err
		}
		return errors.New("the node has damaged data")
	}
}

func (r *damageReport) write(w io.Writer) error {
	fmt.Fprintf(w, "checked %s\n", terminal.Bytes(r.Scrub.Bytes))
	for _, d := range r.Repairs {
		if !d.Repaired.Before(r.Scrub.Began) {
			fmt.Fprintf(w, "repaired: %s (%s)\n", terminal.Text(d.What), terminal.Text(d.Cause))
		}
	}
	for _, d := range r.Pending {
		fmt.Fprintf(w, "damaged: %s (%s)\n", terminal.Text(d.What), terminal.Text(d.Cause))
		if d.Error != "" {
			fmt.Fprintf(w, "  not repaired yet: %s\n", terminal.Text(d.Error))
		}
	}
	return nil
}
