package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/offline"
)

const checkHelp = `Verify a data directory that no server uses: read every row, decode it, and compare
rows with each other. Nothing is changed.

  varve check
  varve check --storage.path=/var/lib/varve --json

Exits with 1 if anything is damaged, and says where.

  varve check --repair
  varve check --repair --accept-loss

--repair copies all readable data into a new store, and keeps the damaged store beside it.
If acknowledged samples or values are lost, the command lists them, changes nothing and
exits with 1, unless --accept-loss is given.
A member of a cluster needs no repair: it gets the data from the others. After a repair
with a loss its store does not vote again.

`

// checkCommand verifies a data folder.
func (p *program) checkCommand() *cobra.Command {
	c := offline.Repair{Inspection: offline.Inspection{Out: p.stdout, Progress: io.Discard}}
	if screen := terminal.SizeOf(os.Stderr, os.Getenv); screen.Terminal {
		c.Progress = p.stderr
	}
	var repair bool
	cmd := newCommand("check", "verify a data directory that no server uses", checkHelp, func(ctx context.Context, _ []string) error {
		switch {
		case repair:
			return c.Run(ctx)
		case c.AcceptLoss:
			return fmt.Errorf("%w: --accept-loss belongs to --repair", errUsage)
		}
		return c.Inspection.Run(ctx)
	})
	set := cmd.Flags()
	set.StringVar(&c.Path, "storage.path", "./data", "data directory")
	set.BoolVar(&c.JSON, "json", false, "report in JSON")
	set.BoolVar(&repair, "repair", false, "repair a damaged data directory")
	set.BoolVar(&c.AcceptLoss, "accept-loss", false, "with --repair: continue although acknowledged data is lost")
	return cmd
}
