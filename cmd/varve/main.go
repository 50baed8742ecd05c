// Command varve is the whole database: it serves, asks and measures.
//
// Below: server, and what the commands need. Here are flags, signals and exit
// codes, nothing else. Read main.go first, then command.go and serve.go.
package main

import (
	"cmp"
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

	"github.com/varve-db/varve/docs"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/report"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
	// Of varve status and varve cluster status.
	exitDegraded   = 3
	exitNotServing = 4
)

func main() {
	ctx, restore := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks to stop; after it a second one kills.
	context.AfterFunc(ctx, restore)
	terminal.EnableEscapes(os.Stdout)
	terminal.EnableEscapes(os.Stderr)
	p := program{
		args: arguments(os.Args), env: os.Environ(), readFile: os.ReadFile,
		stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, screen: terminal.SizeOf(os.Stdout, os.Getenv),
	}
	if terminal.SizeOf(os.Stderr, os.Getenv).Terminal {
		p.stderr = &terminal.Writer{To: os.Stderr, Progress: true}
	}
	os.Exit(p.run(ctx))
}

// program is one invocation.
type program struct {
	args, env      []string
	stdin          io.Reader
	stdout, stderr io.Writer
	screen         terminal.Size // behind stdout
	readFile       func(path string) ([]byte, error)
	logQueue       *server.LogQueue // is stderr once a server has started
}

// description says what the product is. The README, the packages, the unit and the chart say the same.
const description = "database for metrics, keys and documents in one binary"

// columns returns the width at which output wraps: the terminal's, or 0 for a pipe.
func (p *program) columns() int {
	if p.screen.Terminal {
		return p.screen.Columns
	}
	return 0
}

// say writes a remark to standard error, in which texts of others may be.
func (p *program) say(format string, args ...any) {
	fmt.Fprintln(p.stderr, wrapped("varve: "+fmt.Sprintf(format, args...), p.columns()))
}

// rootCommand returns the tree of commands. Help lists them in this order.
func (p *program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use: "varve", Short: description,
		Args: cobra.ArbitraryArgs, DisableFlagParsing: true, RunE: unknownCommand,
		PersistentPreRunE: p.readEnvironment,
	}
	sections := []helpSection{
		section("Run", p.demoCommand(), p.serveCommand(), p.prometheusCommand(), p.checkConfigCommand(), p.passwordCommand()),
		section("Watch", p.statusCommand(), p.healthCommand(), p.usageCommand(), p.archiveCommand(), p.gapsCommand()),
		section("Metrics", p.queryCommand(), p.importCommand(), p.exportCommand(), p.correctCommand(),
			p.rulesCommand(), p.hostsCommand(), p.retentionCommand(), benchCommand(p.stdout)),
		section("Keys and documents", p.kvCommand(), p.docsCommand(), p.topicCommand()),
		section("Protect data", p.backupCommand(), p.restoreCommand(), p.scrubCommand(), p.checkCommand()),
		section("Clusters and regions", p.clusterCommand(), p.regionCommand()),
		section("The program", p.versionCommand(), p.completionCommand(root), p.manCommand()),
	}
	for _, s := range sections {
		root.AddCommand(s.commands...)
	}
	root.Long = rootHelp(sections)
	root.SetErr(p.stderr)
	return root
}

func unknownCommand(root *cobra.Command, args []string) error {
	suggestion := suggestCommand(root, args[0])
	name, _, _ := strings.Cut(args[0], "=")
	if strings.HasPrefix(name, "-") && config.Flags().Lookup(strings.TrimLeft(name, "-")) != nil {
		suggestion = " (did you mean varve serve " + name + "?)"
	}
	return fmt.Errorf("%w: unknown command %q%s; varve help lists the commands", errUsage, withoutLogin(args[0]), suggestion)
}

// errUsage marks errors in the way the program was called.
var errUsage = errors.New("usage")

func (p *program) run(ctx context.Context) int {
	config.RegisterOwnAlerts(docs.Alerts)
	p.screen.Columns = cmp.Or(p.screen.Columns, 80)
	p.screen.Rows = cmp.Or(p.screen.Rows, 24)
	if p.screen.Terminal { // So no command has to remember that its output has texts of others.
		p.stdout = &terminal.Writer{To: p.stdout}
	}
	root, args := p.rootCommand(), slices.Clone(p.args)
	if len(args) == 0 {
		fmt.Fprint(p.stdout, helpText(root, p.columns()))
		return exitUsage
	}
	switch name := strings.TrimLeft(args[0], "-"); {
	case isHelp(name) && len(args) > 1 && !isHelp(args[1]): // varve help query
		args = append(args[1:], "--help")
	case isHelp(name):
		args = []string{"help"}
	case slices.Contains(commandNames(root.Commands()), name): // varve --version
		args[0] = name
	case p.inImage() && strings.HasPrefix(args[0], "-"): // docker run varve --retention.time=1y
		args = slices.Insert(args, 0, "serve")
	}
	code := p.exitCode(execute(ctx, root, args, p.stdout))
	p.logQueue.Flush()
	return code
}

func (p *program) exitCode(err error) int {
	if err == nil {
		return exitOK
	}
	fmt.Fprintf(p.stderr, "varve: %s\n", terminal.Lines(err.Error())) // others' texts may be in it
	switch {
	case errors.Is(err, errUsage):
		return exitUsage
	case errors.Is(err, report.ErrDegraded), errors.Is(err, errPeerDown), errors.Is(err, errUndeclared), errors.Is(err, errAwaited),
		errors.Is(err, errProblem):
		return exitDegraded
	case errors.Is(err, report.ErrNotServing):
		return exitNotServing
	}
	return exitFailed
}

// helpSection is a group of commands, as docs/reference/COMMANDS.md has it.
type helpSection struct {
	title    string
	commands []*cobra.Command
}

func section(title string, commands ...*cobra.Command) helpSection {
	return helpSection{title, commands}
}

func rootHelp(sections []helpSection) string {
	var s strings.Builder
	s.WriteString("Varve is a " + description + ".\n")
	for _, group := range sections {
		fmt.Fprintf(&s, "\n%s:\n", group.title)
		for _, c := range group.commands {
			fmt.Fprintf(&s, "  varve %-12s  %s\n", c.Name(), c.Short)
		}
	}
	s.WriteString(`
Examples:
  varve demo                             a dashboard and an alert to look at
  varve serve                            data in ./data, HTTP on 127.0.0.1:7480
  varve status                           what fires, what is down, and more
  varve query varve_build_info           a node stores its own metrics
  varve serve --storage.path=/var/lib/varve --retention.time=180d
  varve serve --config.file=varve.yml    the same settings in a file
  VARVE_RETENTION_TIME=180d varve serve  the same settings in the environment
  VARVE_URL=https://n1:7480 varve status

Run varve help <command>, or varve <command> --help, for the flags of a command.
`)
	return s.String()
}
