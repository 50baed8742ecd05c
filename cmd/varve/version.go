package main

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/varve-db/varve/server"
)

// version and buildDate are set by the release's linker flags.
var version, buildDate string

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
	if version == "" && info.Main.Version != "(devel)" {
		version = info.Main.Version
	}
	b := server.Build{Version: cmp.Or(version, "development"), BuildDate: date, GoVersion: runtime.Version()}
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			b.Revision = s.Value
		case s.Key == "vcs.time" && b.BuildDate == "":
			b.BuildDate = s.Value
		}
	}
	return b
}

const versionHelp = `Say which program this is.

  varve version

`

func (p *program) versionCommand() *cobra.Command {
	return newCommand("version", "say which program this is", versionHelp, p.version)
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
