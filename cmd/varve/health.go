package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/terminal"
)

const healthHelp = `Check whether a server is ready, for the health check of a container.

  varve health
  varve health --url=https://varve:7480 --tls.ca-file=ca.crt --timeout=1s

Exits with 0 if it is, else with 1. A node of a cluster is ready while requests work on
it, or while cluster.stale-reads lets it serve queries. --strict ignores stale reads.

`

// asked are the flags of varve health.
type asked struct {
	url     string
	timeout time.Duration
	strict  bool
	reach   connect.Options
}

func (p *program) healthCommand() *cobra.Command {
	var a asked
	cmd := newCommand("health", "exit with 0 if a server is ready, else with 1", healthHelp, func(ctx context.Context, _ []string) error {
		return p.health(ctx, &a)
	})
	set := cmd.Flags()
	bindAddress(set, &a.url, "address of the server")
	bindDuration(set, &a.timeout, "timeout", 3*time.Second, "how long to wait for its response")
	set.BoolVar(&a.strict, "strict", false, "a node that serves only stale reads is not ready")
	bindReach(set, &a.reach)
	return cmd
}

// health asks a server whether it is ready.
func (p *program) health(ctx context.Context, a *asked) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(a.url, "/")+"/-/ready", nil)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if a.strict {
		request.URL.RawQuery = "strict=true"
	}
	client, err := a.reach.Client(1)
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("request to %s: %w", a.url, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 1<<10))
	if err != nil {
		return fmt.Errorf("read the server's response: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s says %s: %s", a.url, response.Status, terminal.Text(strings.TrimSpace(string(text))))
	}
	if !strings.Contains(strings.ToLower(string(text)), "ready") {
		return fmt.Errorf("request to %s: %w", a.url, connect.ErrForeign)
	}
	fmt.Fprintln(p.stdout, terminal.Text(strings.TrimSpace(string(text))))
	return nil
}
