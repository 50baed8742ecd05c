package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
)

// newCommand returns a command without flags. use is its name and then its arguments, as
// in "remove NODE"; a name alone takes none. help has an example a line, indented.
func newCommand(use, summary, help string, run func(ctx context.Context, args []string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: summary, Long: help, Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), args) },
	}
	if use == cmd.Name() {
		cmd.Args, cmd.ValidArgsFunction = noArguments, cobra.NoFileCompletions
	}
	return cmd
}

// promtoolChecks has Varve's commands for those of promtool check.
var promtoolChecks = map[string]string{"config": "check-config", "rules": "rules check"}

func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && cmd.CommandPath() == "varve check" && promtoolChecks[args[0]] != "" {
		return fmt.Errorf("%w: unexpected argument %q (did you mean varve %s?)", errUsage, args[0], promtoolChecks[args[0]])
	}
	if len(args) > 0 {
		return unexpected(cmd, args[0])
	}
	return nil
}

// newGroup returns a command that only leads to its subcommands.
func newGroup(name, summary, help string, children ...*cobra.Command) *cobra.Command {
	group := &cobra.Command{Use: name, Short: summary, Long: help, Args: cobra.ArbitraryArgs}
	// A misspelt subcommand is the error to report, not the flags that follow it.
	group.DisableFlagParsing = true
	group.RunE = func(cmd *cobra.Command, args []string) error {
		known := strings.Join(commandNames(children), ", ")
		if last := strings.LastIndex(known, ", "); last >= 0 {
			known = known[:last] + " and" + known[last+1:]
		}
		switch {
		case len(args) == 0:
			return fmt.Errorf("%w: %s knows %s: say which", errUsage, name, known)
		case isHelp(args[0]):
			return cmd.Help()
		}
		return fmt.Errorf("%w: %s knows %s, not %q%s", errUsage, name, known, withoutLogin(args[0]), suggestCommand(cmd, args[0]))
	}
	group.AddCommand(children...)
	return group
}

// otherWords are what other programs call some commands.
var otherWords = map[string][]string{
	"serve": {"run", "start"}, "docs": {"documents"}, "status": {"info"},
	"scan": {"list", "ls", "keys"}, "put": {"set"}, "delete": {"rm"}, "spaces": {"keyspaces"}, "declare": {"create"},
	"collections": {"list", "ls"}, "find": {"get", "query"},
	"list": {"ls", "describe", "groups", "lag"}, "publish": {"send", "produce"}, "tail": {"read", "consume", "subscribe", "watch"},
}

// suggestCommand is config.Suggest for a word that names no command of a group. It also
// knows the words of other programs, and the commands one level down.
func suggestCommand(group *cobra.Command, word string) string {
	names := commandNames(group.Commands())
	var meant []string
	for _, name := range names {
		if slices.Contains(otherWords[name], word) {
			meant = append(meant, name)
		}
	}
	for _, child := range group.Commands() {
		if slices.Contains(commandNames(child.Commands()), word) {
			meant = append(meant, child.Name()+" "+word)
		}
	}
	if len(meant) > 0 {
		return " (did you mean " + strings.Join(meant, " or ") + "?)"
	}
	return config.Suggest(word, names)
}

func commandNames(commands []*cobra.Command) []string {
	var names []string
	for _, cmd := range commands {
		names = append(names, cmd.Name())
	}
	return names
}

func isHelp(word string) bool {
	word = strings.TrimLeft(word, "-")
	return word == "help" || word == "h"
}

// execute runs the command below root that args name. The caller reports the error.
func execute(ctx context.Context, root *cobra.Command, args []string, stdout io.Writer) error {
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(flagError)
	columns := 0
	if out, ok := terminal.Unescaped(stdout).(*os.File); ok && terminal.SizeOf(out, os.Getenv).Terminal {
		columns = terminal.SizeOf(out, os.Getenv).Columns
	}
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { cmd.Print(helpText(cmd, columns)) })
	root.SetOut(stdout)
	root.SetArgs(append([]string{}, args...)) // With nil, cobra reads os.Args.
	return root.ExecuteContext(ctx)
}

// walk visits a command and all below it.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, child := range cmd.Commands() {
		walk(child, visit)
	}
}
