package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/varve-db/varve/server/config"
)

// This file lets check-config run for a server from another place: a service manager, or a hook of the Helm chart.

const (
	flagsOfFlag = "flags-of"
	flagsOfHelp = "Adds the flags of the running varve serve with this process ID. Linux only."

	// missingFilesWarn is a variable and no flag, because the chart also runs older images, which refuse an unknown flag.
	missingFilesWarn = "CHECK_CONFIG_MISSING_FILES=warn"
)

var errOtherCommand = errors.New("the process does not run varve serve, so its settings are not checked")

// flagsOfServer returns the flags with which a process was started.
func (p *program) flagsOfServer(pid string) ([]string, error) {
	line, err := p.readFile("/proc/" + pid + "/cmdline")
	if err != nil {
		return nil, err
	}
	words := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	if len(words) < 2 || words[1] != "serve" {
		return nil, errOtherCommand
	}
	return words[2:], nil
}

// missingFiles turns errors about files that do not exist into warnings, if the caller has asked for that.
type missingFiles struct {
	onlyWarn bool
	report   io.Writer
}

// excuse returns nil in place of an error that it reports as a warning.
func (m missingFiles) excuse(err error) error {
	if err == nil || !m.excuses(err.Error()) {
		return err
	}
	fmt.Fprintf(m.report, "warning: not checked: %v\n", err)
	return nil
}

// excuses reports whether a message stays a warning. The checks of scrape jobs and of receivers keep only an error's words.
func (m missingFiles) excuses(message string) bool {
	isMissing := strings.Contains(message, syscall.ENOENT.Error()) || strings.Contains(message, fs.ErrNotExist.Error())
	return m.onlyWarn && isMissing
}

// load reads the settings. After a missing file it reads them again, without the two settings that open further files.
func (m missingFiles) load(from config.Sources) (config.Config, error) {
	c, err := config.Load(from)
	if err == nil || m.excuse(err) != nil {
		return c, err
	}
	from.Args = append(slices.Clone(from.Args), "--alertmanager.config.file=", "--config.strict=false")
	return config.Load(from)
}

// ruleFiles returns the patterns of the rule files to check.
func (m missingFiles) ruleFiles(c config.Config) []string {
	patterns := c.RuleFiles()
	if !m.onlyWarn {
		return patterns
	}
	for _, f := range c.RuleParser().Files(patterns) {
		if len(f.Errors) > 0 && m.excuse(fmt.Errorf("%s: %w", f.Path, f.Errors[0])) == nil {
			patterns = slices.DeleteFunc(patterns, func(pattern string) bool { return pattern == f.Path })
		}
	}
	return patterns
}
