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

// varve check-config validates a configuration, as promtool check config does. This file serves two callers that do not
// have all of the server's settings at hand:
//
//   - systemd checks before a reload. It passes --flags-of with the server's process ID, so that the check also sees the
//     server's command-line flags.
//   - The Helm chart checks in a Job before an install or upgrade. Some Secrets and volumes are not mounted there, so the
//     Job asks that a missing file be only a warning.

const (
	flagsOfFlag = "flags-of"
	flagsOfHelp = "Adds the flags of the running varve serve with this process ID. Linux only."

	// missingFilesWarn is the environment variable that makes missing files warnings. It is not a flag, because the
	// chart also runs older images, which refuse an unknown flag.
	missingFilesWarn = "CHECK_CONFIG_MISSING_FILES=warn"
)

var errOtherCommand = errors.New("the process does not run varve serve, so its settings are not checked")

// flagsOfServer returns the arguments after "varve serve" of a running process. /proc separates them by zero bytes.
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

// excuse prints a warning and returns nil if err is about a missing file and onlyWarn is set. Otherwise it returns err.
func (m missingFiles) excuse(err error) error {
	if err == nil || !m.excuses(err.Error()) {
		return err
	}
	fmt.Fprintf(m.report, "warning: not checked: %v\n", err)
	return nil
}

// excuses reports whether an error message should be only a warning. It compares text and cannot use errors.Is, because
// the checks of scrape jobs and of receivers keep only the text of an error.
func (m missingFiles) excuses(message string) bool {
	isMissing := strings.Contains(message, syscall.ENOENT.Error()) || strings.Contains(message, fs.ErrNotExist.Error())
	return m.onlyWarn && isMissing
}

// load reads the configuration. If a missing file is excused, it tries again with the two settings turned off that open
// further files. So the rest of the configuration is still checked.
func (m missingFiles) load(from config.Sources) (config.Config, error) {
	c, err := config.Load(from)
	if err == nil || m.excuse(err) != nil {
		return c, err
	}
	from.Args = append(slices.Clone(from.Args), "--alertmanager.config.file=", "--config.strict=false")
	return config.Load(from)
}

// ruleFiles returns the patterns of the rule files to check. With onlyWarn, it warns of each missing file and leaves it
// out.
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
