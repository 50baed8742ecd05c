package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/server/retain"
)

const checkConfigHelp = `Check a configuration without starting anything: settings, scrape jobs, rule files,
the Alertmanager's file with its templates, and the web configuration. It also notes
which users and tokens lack the scope keys.

  varve check-config prometheus.yml
  varve check-config prometheus.yml --config.strict
  varve check-config varve.yml --alertmanager.config.file=alertmanager.yml --web.config.file=web.yml

It accepts the flags and the environment of varve serve. It reads the certificates, credentials
and target files that the jobs name, and opens no connection. It warns of ignored sections,
of jobs that cannot work, and of retention policies that do not fit downsample.widths.
--config.strict turns these warnings into errors. Two others always stay warnings: alerting
rules without an Alertmanager, and rules that look further back than the retention.
With CHECK_CONFIG_MISSING_FILES=warn in the environment, a file that the settings name and
that does not exist is a warning too. A missing template, a repeated key and a second YAML
document are errors. Exits with 1 after an error.
`

func (p *program) checkConfigCommand() *cobra.Command {
	var cmd *cobra.Command
	cmd = newCommand("check-config [FILE...]", "check a configuration and the files that it names", checkConfigHelp, func(_ context.Context, args []string) error {
		var flags []string
		set := config.Flags()
		pid := set.String(flagsOfFlag, "", flagsOfHelp)
		err := set.ParseAll(args, func(f *pflag.Flag, value string) error {
			if f.Name == flagsOfFlag {
				return f.Value.Set(value)
			}
			flags = append(flags, "--"+f.Name+"="+value)
			return nil
		})
		if err != nil {
			return fmt.Errorf("%w%s", flagError(cmd, err), config.PrometheusAdvice(args)) // For pflag.ErrHelp, cobra shows the help.
		}
		if *pid != "" {
			running, err := p.flagsOfServer(*pid)
			if err != nil {
				fmt.Fprintf(p.stdout, "warning: --%s=%s: %v\n", flagsOfFlag, *pid, err)
			}
			if errors.Is(err, errOtherCommand) { // Such as varve prometheus, whose reload must go on.
				return nil
			}
			flags = append(flags, running...)
		}
		return p.checkConfigs(set.Args(), flags)
	})
	cmd.Flags().String(flagsOfFlag, "", flagsOfHelp)
	return withSettings(cmd)
}

// checkConfigs checks each file together with the flags, or the flags alone.
func (p *program) checkConfigs(files, flags []string) error {
	const fileFlag = "--" + config.FileSetting + "="
	switch {
	case len(files)+len(flags) == 0 && !p.has(config.EnvName(config.FileSetting)):
		return fmt.Errorf("%w: name a file, as in varve check-config prometheus.yml", errUsage)
	case len(files) == 0:
		return p.checkConfig(flags)
	case slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, fileFlag) }):
		return fmt.Errorf("%w: unexpected argument %q beside --config.file", errUsage, files[0])
	}
	var errs []error
	for _, file := range files {
		err := p.checkConfig(append(slices.Clone(flags), fileFlag+file))
		if err != nil {
			err = cmp.Or(checkKind(file, kindSettings), err)
		}
		if err != nil && !strings.Contains(err.Error(), file) {
			err = fmt.Errorf("%s: %w", file, err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (p *program) checkConfig(flags []string) error {
	var report strings.Builder
	missing := missingFiles{onlyWarn: slices.Contains(p.env, missingFilesWarn), report: &report}
	c, err := missing.load(config.Sources{Args: flags, Env: p.env, ReadFile: p.readFile})
	if err != nil {
		return err
	}
	omittedErr := checkOmitted(&report, c, missing)
	idle := slices.Concat(c.Backup.Warnings(), c.Archive.Warnings(), c.Scrape.Forward.Warnings())
	for _, warning := range slices.Concat(c.RetentionWarnings(), idle, secretWarnings(c)) {
		fmt.Fprintf(&report, "warning: %s\n", warning)
	}
	for _, warning := range slices.Concat(retain.RulesCutShort(c), retain.RulesInArchive(c), c.Placeholders()) {
		fmt.Fprintf(&report, "warning: %s\n", warning)
	}
	if c.AlertsUnheard() {
		fmt.Fprintf(&report, "warning: %s\n", config.UnheardWarning)
	}
	scrapeErr := checkScraping(&report, c, missing)
	_, rulesErr := offline.RuleFiles{Syntax: c.RuleParser()}.Check(&report, missing.ruleFiles(c))
	gate, webErr := auth.Open(c.Web.ConfigFile, auth.Options{Log: slog.New(slog.DiscardHandler), Now: time.Now})
	if webErr != nil && missing.excuse(webErr) == nil {
		c.Web.ConfigFile, webErr = "", nil // It is neither valid nor wrong.
	}
	var storeErr error
	if p.inImage() {
		storeErr = checkLeftStore(config.ImageFolder, c.Storage.Path, flags)
	}
	if err = errors.Join(omittedErr, c.StrictRetention(), scrapeErr, rulesErr, webErr, storeErr); err == nil {
		report.WriteString(describeValid(c))
		for _, entry := range gate.WithoutKeys() {
			fmt.Fprintf(&report, "note: %s: %s lacks the scope keys, so it cannot use keys, documents or topics\n", c.Web.ConfigFile, entry)
		}
	}
	_, writeErr := io.WriteString(p.stdout, terminal.Lines(report.String()))
	return errors.Join(err, writeErr)
}

// checkOmitted warns of the parts that are left out, and returns as errors those that cannot be intended.
func checkOmitted(report io.Writer, c config.Config, missing missingFiles) error {
	var errs []error
	for _, omitted := range c.Omitted() {
		if omitted.FailsCheck && !missing.excuses(omitted.Reason) {
			errs = append(errs, errors.New(omitted.String()))
		} else {
			fmt.Fprintf(report, "warning: %s\n", omitted)
		}
	}
	return errors.Join(errs...)
}

// checkScraping warns of jobs that would scrape nothing. With config.strict it returns
// as errors what cannot be intended.
func checkScraping(report io.Writer, c config.Config, missing missingFiles) error {
	faults, doubts := c.CheckScraping()
	var errs []error
	var warnings []config.Omission
	for _, fault := range faults {
		if (c.Scrape.Strict || fault.FailsCheck) && !missing.excuses(fault.Reason) {
			errs = append(errs, errors.New(fault.String()))
		} else {
			warnings = append(warnings, fault)
		}
	}
	for _, warning := range append(warnings, doubts...) {
		fmt.Fprintf(report, "warning: %s\n", warning)
	}
	return errors.Join(errs...)
}

func describeValid(c config.Config) string {
	var s strings.Builder
	for _, file := range []string{c.Alertmanager.File, c.Web.ConfigFile} {
		if file != "" {
			fmt.Fprintf(&s, "%s: ok\n", file)
		}
	}
	fmt.Fprintf(&s, "%s: ok (scrape jobs: %d)\n", cmp.Or(c.File, "settings"), len(c.Scrape.Jobs.JobNames()))
	return s.String()
}

// secretWarnings names the ports for other nodes that a start would refuse to open.
func secretWarnings(c config.Config) (all []string) {
	check := func(section string, used bool, listen, files string) {
		host, _, _ := net.SplitHostPort(listen) // The settings are valid.
		if ip := net.ParseIP(host); used && files == "" && (host == "" || ip != nil && !ip.IsLoopback()) {
			all = append(all, fmt.Sprintf("the server does not start with %s.listen=%s unless you set %[1]s.secret-file", section, listen))
		}
	}
	cluster, region := c.Cluster, c.Cluster.Region
	check("cluster", cluster.On(), cluster.Listen, cluster.SecretFile+cluster.CertFile)
	check("region", region.Name != "", region.Listen, region.SecretFile+region.CertFile)
	return all
}
