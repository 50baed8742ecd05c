package main

import (
	"runtime/debug"
	"testing"
)

func TestVersionComesFromTheLinkerThenTheModule(t *testing.T) {
	for _, c := range []struct{ linker, module, want string }{
		{"v1.2.0", "v1.1.1-0.20260101000000-0123456789ab", "v1.2.0"},
		{"", "v1.1.0", "v1.1.0"},
		{"", "(devel)", "development"},
		{"", "", "development"},
	} {
		if got := describeBuild(c.linker, "", &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got.Version != c.want {
			t.Errorf("linker %q, module %q: version %q, want %q", c.linker, c.module, got.Version, c.want)
		}
	}
}
