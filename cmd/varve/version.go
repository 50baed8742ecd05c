package main

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/server"
)

// version and buildDate are set by the release's linker flags.
var version, buildDate string

// released is the last release. A checkout need not have git's tags, so the source says it.
//
//go:embed released.txt
var released string

func build() server.Build {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = new(debug.BuildInfo)
	}
	return describeBuild(version, buildDate, info)
}

// describeBuild completes the linker's version and date with what the go command recorded.
// go install passes no linker flags, but records the version of the module.
func describeBuild(version, date string, info *debug.BuildInfo) server.Build {
	b := server.Build{Version: cmp.Or(version, info.Main.Version), BuildDate: date, GoVersion: runtime.Version()}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			b.Revision = s.Value
		case s.Key == "vcs.time" && b.BuildDate == "":
			b.BuildDate = s.Value
		}
	}
	if m := untagged.FindStringSubmatch(b.Version); m != nil {
		b.Version = developmentVersion(b.BuildDate, cmp.Or(m[1], m[2]), m[3] != "")
	}
	return b
}

// untagged matches what git describe and the go command say without a tag. It captures the commit,
// and the mark of uncommitted changes.
var untagged = regexp.MustCompile(`^(?:|development|\(devel\)|([0-9a-f]{7,64})|v0\.0\.0-\d{14}-([0-9a-f]{12}))([-+]dirty)?$`)

// developmentVersion returns a pre-release of the version after the last release, as contrib/release
// names its packages. The date and the commit may be unknown.
func developmentVersion(date, commit string, dirty bool) string {
	dot := strings.LastIndexByte(released, '.')
	patch, _ := strconv.Atoi(strings.TrimSpace(released[dot+1:])) // A test checks the file.
	version := fmt.Sprintf("%s.%d-dev", released[:dot], patch+1)
	if at, err := time.Parse(time.RFC3339, date); err == nil {
		version += at.UTC().Format(".20060102150405")
	}
	if commit != "" {
		version += ".g" + commit
	}
	if dirty {
		version += ".dirty"
	}
	return version
}

const versionHelp = `Print the version.

  varve version

`

func (p *program) versionCommand() *cobra.Command {
	return newCommand("version", "print the version", versionHelp, p.version)
}

func (p *program) version(context.Context, []string) error {
	b := build()
	_, err := fmt.Fprintf(p.stdout, "varve %s (revision %s, %s, %s/%s)\n", b.Version, orUnknown(b.Revision), b.GoVersion, runtime.GOOS, runtime.GOARCH)
	return err
}

func orUnknown(s string) string {
	if s == "" {
		return "unknown"
	}
	return s
}
