// Command varve is the whole database: it serves, asks and measures.
//
// Below: server, and what the commands need. Here are flags, signals and exit
// codes, nothing else. Read main.go first, then command.go and serve.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	_ "time/tzdata" // Windows and the image have no time zone files.

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
	// Of varve cluster status.
	exitDegraded   = 3
	exitNotServing = 4
)

func main() {
	ctx, restore := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks to stop; after it a second one kills.
	context.AfterFunc(ctx, restore)
	terminal.EnableEscapes(os.Stdout)
	terminal.EnableEscapes(os.Stderr)
	p := program{args: os.Args[1:], env: os.Environ(), stdout: os.Stdout, stderr: os.Stderr, readFile: os.ReadFile}
	os.Exit(p.run(ctx))
}

// program is one invocation.
type program struct {
	args, env      []string
	stdout, stderr io.Writer
	readFile       func(path string) ([]byte, error)
}

// rootCommand returns the tree of commands. Help lists them in this order.
func (p *program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use: "varve", Short: "a time-series database that speaks Prometheus",
		Args: cobra.ArbitraryArgs, DisableFlagParsing: true, RunE: unknownCommand,
	}
	commands := []*cobra.Command{
		p.serveCommand(),
		p.queryCommand(),
		p.kvCommand(),
		benchCommand(p.stdout),
		p.backupCommand(),
		p.restoreCommand(),
		p.importCommand(),
		p.exportCommand(),
		p.checkCommand(),
		p.rulesCommand(),
		p.checkConfigCommand(),
		p.passwordCommand(),
		p.clusterCommand(),
		p.retentionCommand(),
		p.healthCommand(),
		p.scrubCommand(),
		p.completionCommand(root),
		p.manCommand(),
		p.versionCommand(),
	}
	root.AddCommand(commands...)
	root.Long = rootHelp(commands)
	root.SetErr(p.stderr)
	return root
}

func unknownCommand(root *cobra.Command, args []string) error {
	suggestion := config.Suggest(args[0], commandNames(root.Commands()))
	return fmt.Errorf("%w: unknown command %q%s; varve help lists the commands", errUsage, withoutLogin(args[0]), suggestion)
}

// errUsage marks errors in the way the program was called.
var errUsage = errors.New("usage")

func (p *program) run(ctx context.Context) int {
	root, args := p.rootCommand(), slices.Clone(p.args)
	if len(args) == 0 {
		fmt.Fprint(p.stdout, helpText(root))
		return exitUsage
	}
	switch name := strings.TrimLeft(args[0], "-"); {
	case isHelp(name) && len(args) > 1 && !isHelp(args[1]): // varve help query
		args = append(args[1:], "--help")
	case isHelp(name):
		args = []string{"help"}
	case slices.Contains(commandNames(root.Commands()), name): // varve --version
		args[0] = name
	}
	return p.exitCode(execute(ctx, root, args, p.stdout))
}

func (p *program) exitCode(err error) int {
	if err == nil {
		return exitOK
	}
	fmt.Fprintf(p.stderr, "varve: %s\n", terminal.Lines(err.Error())) // others' texts may be in it
	switch {
	case errors.Is(err, errUsage):
		return exitUsage
	case errors.Is(err, errDegraded):
		return exitDegraded
	case errors.Is(err, errNotServing):
		return exitNotServing
	}
	return exitFailed
}

func rootHelp(commands []*cobra.Command) string {
	var s strings.Builder
	s.WriteString("Varve is a time-series database that speaks Prometheus.\n\nCommands:\n")
	for _, c := range commands {
		fmt.Fprintf(&s, "  varve %-12s  %s\n", c.Name(), c.Short)
	}
	s.WriteString(`
Examples:
  varve serve                                  data in ./data, HTTP on 127.0.0.1:7480
  varve serve --storage.path=/var/lib/varve --retention.time=180d
  varve serve --config.file=varve.yml          the same settings in a file
  VARVE_RETENTION_SIZE=200GiB varve serve      the same settings in the environment
  varve query 'sum by (job) (rate(http_requests_total[5m]))'
  varve health --url=http://127.0.0.1:7480     for a container's health check

Say varve help <command>, or varve <command> --help, for the flags of a command.
`)
	return s.String()
}
