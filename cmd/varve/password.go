package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/server/auth"
)

const passwordHelp = `Print a user's entries for the web configuration: the bcrypt hash of a password, and the
SCRAM-SHA-256 verifier with which MongoDB's clients log in. The user gets all scopes:
remove those that it does not need.

  varve password alice
  varve password alice --password-file=alice.txt > web.yml

Without a file it prompts at the terminal, or reads the standard input.

`

const userEntries = `basic_auth_users:
  %[1]q: %[2]s
users:
  %[1]q:
    scopes: [read, write, admin, keys]
    scram_sha256: %[3]s
`

// passwordInputMax bounds what is read from the standard input. bcrypt takes 72 bytes.
const passwordInputMax = 4 << 10

func (p *program) passwordCommand() *cobra.Command {
	var file string
	cmd := newCommand("password USER", "print a user's entries for the web configuration", passwordHelp, func(_ context.Context, args []string) error {
		if len(args) != 1 || args[0] == "" || strings.Contains(args[0], ":") {
			return fmt.Errorf("%w: name one user, without a colon; the password is no argument", errUsage)
		}
		password, err := p.readPassword(file)
		if err != nil {
			return err
		}
		hash, verifier, err := auth.HashPassword(password)
		if err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		_, err = fmt.Fprintf(p.stdout, userEntries, args[0], hash, verifier)
		return err
	})
	cmd.Flags().StringVar(&file, "password-file", "", "file with the password in one line")
	return cmd
}

func (p *program) readPassword(file string) (string, error) {
	var text []byte
	var err error
	switch {
	case file != "":
		text, err = p.readFile(file)
	case term.IsTerminal(int(os.Stdin.Fd())):
		return p.askPassword()
	default:
		text, err = io.ReadAll(io.LimitReader(os.Stdin, passwordInputMax))
	}
	if err == nil {
		text, err = intake.Whole(text)
	}
	if err != nil {
		return "", fmt.Errorf("read the password: %w", err)
	}
	if text = bytes.TrimSpace(text); bytes.ContainsAny(text, "\r\n") {
		return "", fmt.Errorf("%w: the password has more than one line", errUsage)
	}
	return string(text), nil
}

func (p *program) askPassword() (string, error) {
	var typed [2][]byte
	for i, prompt := range []string{"Password: ", "Again: "} {
		fmt.Fprint(p.stderr, prompt)
		var err error
		typed[i], err = term.ReadPassword(int(os.Stdin.Fd()))
		fmt.Fprintln(p.stderr)
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
	}
	if !bytes.Equal(typed[0], typed[1]) {
		return "", fmt.Errorf("%w: the two passwords differ", errUsage)
	}
	return string(typed[0]), nil
}
