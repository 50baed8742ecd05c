package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const completionHelp = `Print a shell completion script for varve's commands and flags.

  varve completion bash > /etc/bash_completion.d/varve
  varve completion zsh > ~/.zfunc/_varve           with ~/.zfunc in fpath
  varve completion fish > ~/.config/fish/completions/varve.fish
  varve completion powershell | Out-String | Invoke-Expression

The script for bash needs the package bash-completion.
`

var shells = []string{"bash", "zsh", "fish", "powershell"}

// completionCommand writes a script that asks the program for its commands and flags.
func (p *program) completionCommand(root *cobra.Command) *cobra.Command {
	cmd := newCommand("completion SHELL", "print a shell completion script", completionHelp, func(_ context.Context, args []string) error {
		switch strings.Join(args, " ") {
		case "bash":
			return root.GenBashCompletionV2(p.stdout, true)
		case "zsh":
			return root.GenZshCompletion(p.stdout)
		case "fish":
			return root.GenFishCompletion(p.stdout, true)
		case "powershell":
			return root.GenPowerShellCompletionWithDesc(p.stdout)
		}
		return fmt.Errorf("%w: varve completion needs one shell: %s", errUsage, strings.Join(shells, ", "))
	})
	cmd.ValidArgs = shells
	return cmd
}
