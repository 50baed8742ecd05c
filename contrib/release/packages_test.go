//go:build linux

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// TestDebFromInstallToPurge runs dpkg and the package's scripts on a scratch root, and the
// unit's command line from there.
func TestDebFromInstallToPurge(t *testing.T) {
	t.Parallel()
	root, deb := t.TempDir(), artifact(t, hostName+".deb")
	for _, name := range []string{"/var/lib/dpkg/status", "/etc/passwd", "/etc/group"} {
		write(t, root+name, "")
	}
	dpkg := func(action, subject string) string {
		return command(t, "dpkg", "--root="+root, "--log="+root+"/dpkg.log", "--force-not-root,script-chrootless,depends", "--path-include=*", action, subject)
	}
	dpkg("--install", deb)
	wantAll(t, dpkg("--status", "varve"), "install ok installed", "Version: 1.2.0~rc.1-1", "Depends: passwd, procps")
	wantAll(t, read(t, root+"/etc/passwd"), "varve:", ":/var/lib/varve:")
	wantAll(t, command(t, "gzip", "-dc", root+"/usr/share/man/man1/varve.1.gz"), "varve serve")
	wantAll(t, read(t, root+"/usr/share/bash-completion/completions/varve"), "__complete")
	wantAll(t, read(t, root+"/usr/share/doc/varve/web/grafana/dashboards/varve.json"), "panels")

	unit := read(t, root+"/usr/lib/systemd/system/varve.service")
	execStart := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindStringSubmatch(unit)
	if execStart == nil || strings.Contains(unit, "DynamicUser") {
		t.Fatalf("the unit is:\n%s", unit)
	}
	line := below(root, strings.Fields(execStart[1]))
	n := start(t, nil, line...)
	n.writeSample()
	n.stop()

	const edited = "retention: {time: 1y}\n"
	write(t, root+"/etc/varve/varve.yml", edited)
	wantPrivate := func() {
		t.Helper()
		wantAll(t, command(t, "stat", "-c", "%A", root+"/etc/varve"), "drwxr-x---")
	}
	wantPrivate()
	if os.Geteuid() == 0 { // An earlier package has left the directory open to all.
		command(t, "chown", "0:0", root+"/etc/varve")
		command(t, "chmod", "755", root+"/etc/varve")
	}
	dpkg("--install", deb) // It takes the steps of an upgrade.
	wantPrivate()
	wantAll(t, read(t, root+"/etc/varve/varve.yml"), edited)
	n = start(t, nil, line...)
	n.wantSample()
	n.stop()

	dpkg("--purge", "varve")
	for path, want := range map[string]bool{"/usr/bin/varve": false, "/etc/varve": false, "/var/lib/varve/store": true} {
		if _, err := os.Stat(root + path); (err == nil) != want {
			t.Errorf("%s after the purge: %v, want it to exist: %t", path, err, want)
		}
	}
}

func TestRPMIsReadByRPM(t *testing.T) {
	file, database := artifact(t, hostName+".rpm"), "--dbpath="+t.TempDir()
	wantAll(t, command(t, "rpm", database, "--checksig", file), "digests OK")
	wantAll(t, command(t, "rpm", database, "-qp", "--qf", "%{VERSION}\n[%{FILENAMES} %{FILEMODES:perms} %{FILEFLAGS:fflags}\n]%{POSTIN}", file),
		"1.2.0~rc.1\n", "/usr/bin/varve -rwxr-xr-x", "/etc/varve drwxr-x---", "/etc/varve/varve.yml -rw-r--r-- cn",
		"/usr/lib/systemd/system/varve.service", "/usr/share/zsh/site-functions/_varve", "useradd")
}
