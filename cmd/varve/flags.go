package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
)

// duration is a flag that takes what the settings of varve serve take: 30s, 1h30m, 90d.
type duration struct{ to *time.Duration }

func (duration) Type() string { return "duration" }

// String returns "" for 0, by which the help shows no default.
func (d duration) String() string {
	if d.to == nil || *d.to == 0 {
		return ""
	}
	return model.Duration(*d.to).String()
}

// Set implements pflag.Value.
func (d duration) Set(text string) (err error) {
	*d.to, err = terminal.ParseUnits(text)
	return err
}

func bindDuration(set *pflag.FlagSet, to *time.Duration, name string, otherwise time.Duration, usage string) {
	*to = otherwise
	set.Var(duration{to}, name, usage)
}

// refuseEmptyBounds is the PreRunE of a command that deletes samples. An empty --start or --end, as from a script's
// unset variable, would stand for all time.
func refuseEmptyBounds(cmd *cobra.Command, _ []string) error {
	for _, name := range []string{"start", "end"} {
		if f := cmd.Flags().Lookup(name); f.Changed && f.Value.String() == "" {
			return fmt.Errorf("%w: --%s is empty, so nothing is changed: give it a value, or leave it out", errUsage, name)
		}
	}
	return nil
}

// flagError turns an error in the flags into one of usage that says what may have been meant.
func flagError(cmd *cobra.Command, err error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return usage(err)
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	name := unknown.GetSpecifiedName()
	if letters := unknown.GetSpecifiedShortnames(); letters != "" { // -start=-1h
		if name, _, _ = strings.Cut(letters, "="); len(name) < 3 {
			return usage(fmt.Errorf("%w; write -- before an argument that begins with -", err))
		}
	}
	return usage(fmt.Errorf("%w%s; %s --help lists the flags", err, config.Suggest("--"+name, names), cmd.CommandPath()))
}

// unexpected is the error of an argument where a command takes none, or one too many.
func unexpected(cmd *cobra.Command, argument string) error {
	set := cmd.Flags()
	advice := fmt.Sprintf("%s --help lists the flags", cmd.CommandPath())
	if _, _, err := net.SplitHostPort(argument); set.Lookup("url") != nil && (err == nil || strings.Contains(argument, "://")) {
		advice = "write --url=" + withoutLogin(argument) + " to name the server"
	} else if set.Lookup("match") != nil {
		advice = "write --match=" + terminal.ShellWord(argument) + " to select series"
	}
	return fmt.Errorf("%w: unexpected argument %q; %s", errUsage, withoutLogin(argument), advice)
}

// usage marks a flag's error as one of usage.
func usage(err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok { // its text repeats the value, in which a password may be
		return fmt.Errorf("%w: --%s=%s: %w", errUsage, invalid.GetFlag().Name, withoutLogin(invalid.GetValue()), invalid.Unwrap())
	}
	return fmt.Errorf("%w: %w", errUsage, err)
}

// writeAsText writes a report for a person, in which texts of others may be.
func writeAsText(w io.Writer, write func(io.Writer) error) error {
	var report strings.Builder
	if err := write(&report); err != nil {
		return err
	}
	_, err := io.WriteString(w, terminal.Lines(report.String()))
	return err
}
