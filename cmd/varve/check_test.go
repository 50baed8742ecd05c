package main

import (
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckCommand(t *testing.T) {
	for _, c := range []struct {
		args  []string
		usage bool
		want  string
	}{
		{[]string{"--storage.path=" + filepath.Join(t.TempDir(), "none")}, false, "open data folder"},
		{[]string{"x"}, true, `unexpected argument "x"`},
		{[]string{"--nonsense"}, true, "unknown flag"},
	} {
		p := program{stdout: io.Discard, stderr: io.Discard}
		err := execute(t.Context(), p.checkCommand(), c.args, io.Discard)
		if err == nil || errors.Is(err, errUsage) != c.usage || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %s", c.args, err, c.want)
		}
	}
}
