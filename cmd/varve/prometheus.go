package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer"
)

const prometheusHelp = `varve prometheus runs the database with Prometheus's flags, as the Prometheus Operator sets them.

  varve prometheus --config.file=prometheus.yml --storage.tsdb.path=/prometheus
  varve prometheus --storage.tsdb.retention.time=30d --web.enable-remote-write-receiver

It keeps its data in the directory varve within --storage.tsdb.path, copies Prometheus's history
there in the background, and changes none of Prometheus's files. It listens on :9090, and accepts
writes only where a flag enables a receiver. /api/v1/status/omitted lists the flags without effect.

Variables such as VARVE_STORAGE_MEMORY give the settings of varve serve, and override the flags.
A link to this program that is named prometheus runs this command.

`

func (p *program) prometheusCommand() *cobra.Command {
	cmd := newCommand("prometheus", "run in place of a Prometheus, with its flags and data", prometheusHelp, p.prometheus)
	cmd.DisableFlagParsing = true
	cmd.Args = cobra.ArbitraryArgs
	cmd.ValidArgsFunction = nil
	return cmd
}

// prometheus runs a node by Prometheus's flags until ctx ends.
func (p *program) prometheus(ctx context.Context, args []string) error {
	flags, err := config.ParsePrometheus(args)
	if errors.Is(err, pflag.ErrHelp) {
		return err // cobra shows the help.
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if flags.Version {
		return execute(ctx, p.rootCommand(), []string{"version"}, p.stdout)
	}
	o := server.Options{Prometheus: flags, Reload: func() (config.Config, error) {
		return flags.Load(config.Sources{Env: p.env, ReadFile: p.readFile})
	}}
	if !flags.Agent { // An agent has no history.
		o.Takeover = transfer.NewTakeover(flags.Folder)
	}
	return p.serveWith(ctx, o)
}

// arguments returns the command line without the program. The name prometheus stands for that command,
// because the operator's reloader finds the process that it signals by this name.
func arguments(line []string) []string {
	if strings.TrimSuffix(filepath.Base(line[0]), ".exe") == "prometheus" {
		return append([]string{"prometheus"}, line[1:]...)
	}
	return line[1:]
}
