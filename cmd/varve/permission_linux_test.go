package main

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/varve-db/varve/internal/terminal"
)

func TestARefusedFolderNamesBothUsers(t *testing.T) {
	folder := t.TempDir()
	other := os.Geteuid() + 1
	facts := fmt.Sprintf("%s belongs to user %d, and Varve runs as user %d: ", folder, os.Geteuid(), other)
	refused := func(path string) error {
		return fmt.Errorf("open the store: %w", &fs.PathError{Op: "mkdir", Path: path, Err: fs.ErrPermission})
	}
	for _, c := range []struct{ data, path, env, want string }{
		{folder, folder + "/store", "", "or run"},
		{folder, folder + "/store", "IN_VARVE_IMAGE=1", "busybox"},
		{folder + "/a/b", folder + "/a", "", "can reach it, and run"},
	} {
		p := program{env: []string{c.env}}
		got := p.ownerAdvice(refused(c.path), c.data, other, 7)
		if !strings.HasPrefix(got, facts) || !strings.Contains(got, fmt.Sprintf("%s chown -R %d:7 %s", c.want, other, terminal.ShellWord(c.data))) {
			t.Errorf("%+v: %s", c, got)
		}
	}
	var p program
	for name, got := range map[string]string{
		"the own folder": p.ownerAdvice(refused(folder), folder, os.Geteuid(), 7),
		"another file":   p.ownerAdvice(refused(folder+".key"), folder, other, 7),
		"a port":         p.ownerAdvice(os.NewSyscallError("bind", fs.ErrPermission), folder, other, 7),
		"another error":  p.ownerAdvice(&fs.PathError{Path: folder, Err: fs.ErrExist}, folder, other, 7),
	} {
		if got != "" {
			t.Errorf("%s: %s", name, got)
		}
	}
}
