package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/docs"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
)

const serveHelp = `varve serve runs the database.

  varve serve                            data in ./data, HTTP on 127.0.0.1:7480
  varve serve --storage.path=/var/lib/varve --retention.time=180d
  varve serve --config.file=varve.yml    the same settings in a file
  varve serve --read-only                read any node's data directory, and change nothing

Every flag is also an environment variable (--storage.path: VARVE_STORAGE_PATH)
and a setting of --config.file. A flag overrides a variable, and a variable
overrides the file.

`

func (p *program) serveCommand() *cobra.Command {
	return withSettings(newCommand("serve", "run the database (varve serve works without flags)", serveHelp, p.serve))
}

// withSettings lists every setting as a flag of cmd, and leaves the parsing to config.Load,
// which merges flags with the environment and the file at each reload.
func withSettings(cmd *cobra.Command) *cobra.Command {
	cmd.DisableFlagParsing, cmd.Args, cmd.ValidArgsFunction = true, cobra.ArbitraryArgs, nil
	cmd.Flags().SortFlags = false
	cmd.Flags().AddFlagSet(config.Flags())
	return cmd
}

// serve runs a node until ctx ends.
func (p *program) serve(ctx context.Context, args []string) error {
	return p.serveWith(ctx, server.Options{Reload: func() (config.Config, error) {
		return config.Load(config.Sources{Args: args, Env: p.env, ReadFile: p.readFile})
	}})
}

// serveWith runs a node with the settings that o.Reload returns, and completes o.
func (p *program) serveWith(ctx context.Context, o server.Options) error {
	// Both hold for the life of the process. A SIGHUP would end it, so one that comes before the
	// node is open waits here.
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	// Go ends a crash with exitUsage, which no service manager should restart. This makes it SIGABRT.
	debug.SetTraceback("crash")
	c, err := o.Reload()
	if errors.Is(err, pflag.ErrHelp) {
		return err // cobra shows the help.
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	// A log whose reader has gone must not end the server, and a blocked one must not hold it up.
	signal.Ignore(syscall.SIGPIPE)
	o.LogQueue = server.NewLogQueue(p.stderr, c.Log)
	p.stderr, p.logQueue = o.LogQueue, o.LogQueue // The last error goes the same way.
	log, level := server.NewLogger(p.stderr, c.Log)
	log.Info("varve starts", "version", build().Version, "storage", c.Storage.Path)
	if o.Prometheus == nil && hasPrometheusData(c.Storage.Path) {
		log.Warn("the directory has data of a Prometheus, which varve serve does not read", "storage", c.Storage.Path,
			"advice", "varve prometheus takes over that history, and varve import prometheus-tsdb copies it")
	}
	if p.inImage() && o.Prometheus == nil {
		if err := checkLeftStore(config.ImageFolder, c.Storage.Path, p.args); err != nil {
			return usage(err)
		}
		warnOfLoopback(log, c.HTTP.Listen)
	}
	o.Build = build()
	o.Manual = docs.Manual
	o.Log = log
	o.Level = level
	o.KeepMemoryLimit = p.has("GOMEMLIMIT")
	for {
		c, err = p.serveOnce(ctx, c, o, hangup)
		if !errors.Is(err, server.ErrAgain) || ctx.Err() != nil {
			return err
		}
		log.Warn("the node begins again, to copy another one's data or as a spare", "reason", err)
	}
}

// hasPrometheusData reports whether a folder has the log or a block of a Prometheus.
func hasPrometheusData(folder string) bool {
	return slices.ContainsFunc([]string{"wal/[0-9]*", "0*/meta.json"}, func(pattern string) bool {
		found, _ := fs.Glob(os.DirFS(folder), pattern) // The patterns are valid.
		return len(found) > 0
	})
}

// serveOnce opens and serves a node. It returns the settings that were in force at its end.
func (p *program) serveOnce(ctx context.Context, c config.Config, o server.Options, hangup <-chan os.Signal) (config.Config, error) {
	node, err := server.Open(ctx, c, o)
	if server.Misconfigured(err) {
		return c, fmt.Errorf("%w: %w", errUsage, err)
	}
	if err != nil && ctx.Err() != nil && errors.Is(err, context.Canceled) { // a stop during the start
		return c, nil
	}
	if err != nil {
		return c, p.advised(err, c.Storage.Path)
	}
	reloads, end := context.WithCancel(ctx)
	defer end()
	go reloadOnHangup(reloads, node, hangup, o.Log)
	err = errors.Join(p.advised(node.Serve(ctx), c.Storage.Path), node.Close())
	return node.Config(), err
}

// reloadOnHangup reloads the configuration at every SIGHUP until ctx ends.
func reloadOnHangup(ctx context.Context, node *server.Node, hangup <-chan os.Signal, log *slog.Logger) {
	for sleep.On(ctx, hangup) {
		if err := node.Reload(); err != nil {
			log.Error("reload failed", "err", err)
		}
	}
}

// advised adds to an error what a person can do about it.
func (p *program) advised(err error, dataFolder string) error {
	advice := cmp.Or(p.ownerAdvice(err, dataFolder, os.Geteuid(), os.Getegid()), server.Advice(err))
	if err != nil && advice != "" {
		return fmt.Errorf("%w\n       %s", err, advice)
	}
	return err
}

func (p *program) has(variable string) bool {
	return slices.ContainsFunc(p.env, func(e string) bool { return strings.HasPrefix(e, variable+"=") })
}
