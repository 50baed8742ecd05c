package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

const manHelp = `Write a man page for each command into a directory.

  varve man /usr/local/share/man/man1
`

func (p *program) manCommand() *cobra.Command {
	return newCommand("man DIRECTORY", "write the man pages of these commands", manHelp, p.writeManPages)
}

func (p *program) writeManPages(_ context.Context, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: varve man needs one directory", errUsage)
	}
	if err := os.MkdirAll(args[0], 0o755); err != nil {
		return err
	}
	root := p.rootCommand()
	walk(root, func(cmd *cobra.Command) {
		cmd.DisableAutoGenTag = true
		cmd.Long = helpAsMarkdown(cmd.Long)
		cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = markdownEscaper.Replace(f.Usage) })
	})
	b := build()
	header := doc.GenManHeader{Section: "1", Source: "Varve " + b.Version, Manual: "Varve Manual"}
	if date, err := time.Parse(time.RFC3339, b.BuildDate); err == nil {
		header.Date = &date
	}
	return doc.GenManTree(root, &header, args[0])
}

var markdownEscaper = strings.NewReplacer("_", `\_`, "*", `\*`, "<", `\<`, "[", `\[`)

// helpAsMarkdown turns the indented lines of a help text into code blocks and escapes the
// rest, because cobra reads descriptions as Markdown.
func helpAsMarkdown(help string) string {
	var s strings.Builder
	inCode := false
	for line := range strings.Lines(help) {
		isCode := strings.HasPrefix(line, "  ")
		if isCode != inCode {
			s.WriteString("\n")
		}
		if inCode = isCode; isCode {
			s.WriteString("    " + line)
		} else {
			s.WriteString(markdownEscaper.Replace(line))
		}
	}
	return s.String()
}
