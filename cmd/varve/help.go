package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
)

const (
	// The widths of the list of flags in a pipe, which often ends in a pager, and on a wide terminal.
	helpColumnsPipe, helpColumnsMax = 80, 120
	// flagColumnsMax is the width of a flag with its type, above which its description begins a line.
	flagColumnsMax = 30

	commonTitle = "Common flags"
	ownTitle    = "Flags"
	serverTitle = "The server (also as variables, such as VARVE_URL and VARVE_AUTH_TOKEN_FILE)"
)

// commonSettings come last in the help of a command that takes all settings, where they stay on the screen.
var commonSettings = []string{
	config.FileSetting, "storage.path", "retention.time", "retention.size", "storage.memory",
	"http.listen", "web.config.file", "backup.to", "cluster.join", "log.level",
}

// helpText returns a command's description with its examples, then its subcommands or flags.
// It fits a terminal of so many columns, apart from long examples; 0 stands for a pipe.
func helpText(cmd *cobra.Command, columns int) string {
	var s strings.Builder
	s.WriteString(reflow(strings.TrimSpace(cmd.Long), columns) + "\n")
	switch {
	case cmd.DisableFlagParsing && cmd.HasSubCommands() && cmd.HasParent():
		s.WriteString("\nCommands:\n")
		longest := len(slices.MaxFunc(commandNames(cmd.Commands()), func(a, b string) int { return len(a) - len(b) }))
		for _, child := range cmd.Commands() {
			fmt.Fprintf(&s, "  %s %-*s  %s\n", cmd.CommandPath(), longest, child.Name(), child.Short)
		}
		fmt.Fprintf(&s, "\nRun %s <command> --help for the flags of a command.\n", cmd.CommandPath())
	case cmd.HasParent() || !cmd.HasSubCommands():
		writeFlags(&s, cmd.Flags(), min(cmp.Or(columns, helpColumnsPipe), helpColumnsMax))
	}
	return s.String()
}

// reflow wraps the paragraphs that are too wide. Indented lines are examples, and stay.
func reflow(help string, columns int) string {
	paragraphs := strings.Split(help, "\n\n")
	for i, text := range paragraphs {
		wide := slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool { return len(line) > columns })
		if columns > 0 && wide && !strings.Contains("\n"+text, "\n  ") {
			paragraphs[i] = wrapped(strings.ReplaceAll(text, "\n", " "), columns)
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// wrapped returns a line that is safe to show, broken at so many columns unless that is 0.
func wrapped(line string, columns int) string {
	if columns == 0 {
		return terminal.Text(line)
	}
	return strings.Join(readable.Wrap(terminal.Text(line), columns), "\n")
}

// writeFlags lists each flag once, in sections.
func writeFlags(s *strings.Builder, set *pflag.FlagSet, columns int) {
	var titles []string
	sections := map[string][]*pflag.Flag{}
	add := func(title string, f *pflag.Flag) {
		if sections[title] == nil {
			titles = append(titles, title)
		}
		sections[title] = append(sections[title], f)
	}
	settings := !slices.ContainsFunc(commonSettings, func(name string) bool { return set.Lookup(name) == nil })
	set.SortFlags = false // Commands bind the most used flags first.
	var server []*pflag.Flag
	set.VisitAll(func(f *pflag.Flag) {
		prefix, _, dotted := strings.Cut(f.Name, ".")
		switch {
		case f.Hidden, settings && slices.Contains(commonSettings, f.Name):
		case slices.Contains(config.ClientNames(), f.Name):
			server = append(server, f)
		case settings && dotted:
			add("Flags of "+prefix, f)
		case settings:
			add("Other flags", f)
		default:
			add(ownTitle, f)
		}
	})
	for _, f := range server {
		add(serverTitle, f)
	}
	if settings {
		for _, name := range commonSettings {
			add(commonTitle, set.Lookup(name))
		}
	}
	for _, title := range titles {
		s.WriteString("\n" + wrapped(title+":", columns) + "\n")
		writeSection(s, sections[title], columns)
	}
}

func writeSection(s *strings.Builder, flags []*pflag.Flag, columns int) {
	indent := 0
	for _, f := range flags {
		indent = max(indent, min(len(flagHead(f)), flagColumnsMax)+2)
	}
	for _, f := range flags {
		head, text := flagHead(f), f.Usage
		if len(head) > flagColumnsMax {
			s.WriteString(strings.Join(readable.Wrap(head, columns-6), "\n      ") + "\n")
			head = ""
		}
		if !slices.Contains([]string{"", "false", "0", "[]"}, f.DefValue) {
			text += " (default " + f.DefValue + ")"
		}
		for _, line := range readable.Wrap(text, max(columns-indent, flagColumnsMax)) {
			fmt.Fprintf(s, "%-*s%s\n", indent, head, line)
			head = ""
		}
	}
}

// flagHead returns a flag with the kind of its value, as in "  --timeout duration".
func flagHead(f *pflag.Flag) string {
	head := "  --" + f.Name
	if f.Shorthand != "" {
		head = "  -" + f.Shorthand + ", --" + f.Name
	}
	kind := f.Value.Type()
	plain := map[string]string{
		"bool": "", "string": "text", "stringArray": "text...", "stringSlice": "names",
		"int": "number", "int64": "number", "uint64": "number", "float64": "number", "intSlice": "numbers",
	}
	if word, known := plain[kind]; known {
		kind = word
	}
	return strings.TrimRight(head+" "+kind, " ")
}
