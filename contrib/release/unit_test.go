//go:build linux

package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestPackagedServiceNeedsNoBackupDisk(t *testing.T) {
	command(t, "systemd-analyze", "--version")
	const mount = `var-lib-varve\x2dbackups.mount`
	// dependencies returns how systemd ties a unit to the disk of the backups.
	dependencies := func(unit string) string {
		folder := t.TempDir()
		write(t, folder+"/varve.service", regexp.MustCompile(`/usr/(local/)?bin/varve`).ReplaceAllString(unit, "/bin/true"))
		write(t, folder+"/"+mount, "[Mount]\nWhat=/dev/disk/by-label/backups\nWhere=/var/lib/varve-backups\nOptions=nofail\n")
		verify := exec.Command("systemd-analyze", "verify", "--man=no", folder+"/"+mount, folder+"/varve.service")
		verify.Env = []string{"SYSTEMD_LOG_LEVEL=debug"} // Only then does it print the units.
		out, err := verify.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		var kinds []string
		for _, found := range regexp.MustCompile(`(?m)^\s+(\w+): `+regexp.QuoteMeta(mount)+` \(origin`).FindAllSubmatch(out, -1) {
			kinds = append(kinds, string(found[1]))
		}
		return strings.Join(kinds, " ")
	}
	byHand := read(t, repository+"/contrib/varve.service")
	wantAll(t, dependencies(byHand), "Requires") // The backups of a dynamic user lie in /var/lib/private, and stay there.
	packaged := packagedUnit.Replace(byHand)
	if got := dependencies(packaged); !strings.Contains(got, "After") || strings.Contains(got, "Requires") {
		t.Errorf("the service has the dependencies %q on the disk, want only an order", got)
	}
	wantAll(t, packaged, "\nReadWritePaths=-/var/lib/varve-backups\n")
}

// packagedService runs the packaged unit's server below a new root. It returns a function that moves a script there.
func packagedService(t *testing.T, moreFlags ...string) (root string, n *node, moved func(script string) string) {
	root = t.TempDir()
	write(t, root+"/etc/varve/varve.yml", "")
	varve := artifact(t, hostName+"/varve")
	n = start(t, nil, append([]string{varve, "serve", "--storage.path=" + root + "/data", "--config.file=" + root + "/etc/varve/varve.yml"}, moreFlags...)...)
	n.waitUntilReady()
	return root, n, strings.NewReplacer("/usr/bin/varve", varve, "/etc/varve", root+"/etc/varve", "/run/systemd/system", root).Replace
}

func TestReloadOfTheServiceFailsForAWrongSetting(t *testing.T) {
	t.Parallel()
	root, n, moved := packagedService(t, "--region.name=eu", "--region.listen="+freeAddress(t))
	var script string
	for _, line := range regexp.MustCompile(`(?m)^ExecReload=(.*\n)`).FindAllStringSubmatch(packagedUnit.Replace(read(t, repository+"/contrib/varve.service")), -1) {
		script += strings.Replace(moved(line[1]), "/bin/kill", "kill", 1)
	}
	reload := func(settings string) (string, error) {
		write(t, root+"/etc/varve/varve.yml", settings)
		out, err := exec.Command("sh", "-ec", fmt.Sprintf("MAINPID=%d\n%s", n.pid, script)).CombinedOutput()
		return string(out), err
	}
	if out, err := reload("retention: {tiem: 1y}"); err == nil || !strings.Contains(out, "retention.tiem") {
		t.Errorf("got %v: %s", err, out)
	}
	// This file is valid only with the flags that a drop-in has added.
	if out, err := reload("{retention: {time: 1y}, region: {peers: 'us=127.0.0.1:1'}}"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	n.waitFor("/api/v1/status/flags", `"retention.time":"1y"`)
}

func TestUpgradeOfThePackageRestartsOnlyWithValidSettings(t *testing.T) {
	t.Parallel()
	root, n, moved := packagedService(t)
	standIns := fmt.Sprintf(`getent() { true; }; chgrp() { true; }; chroot() { shift 2; "$@"; }
		systemctl() { if [ "$1" = show ]; then echo %d; else echo "systemctl $1"; fi; }
		`, n.pid)
	for _, c := range []struct{ settings, variables, mistake string }{
		{"retention: {tiem: 1y}", "", "retention.tiem"},
		{"", "VARVE_RETENTION_TIME=long", "VARVE_RETENTION_TIME"},
		{"retention: {time: 1y}", "# keys\n\nNOTE=two words $(exit 1)\r\nVARVE_RETENTION_TIME=\"2y\"\r\n", ""},
	} {
		write(t, root+"/etc/varve/varve.yml", c.settings)
		write(t, root+"/etc/varve/varve.env", c.variables)
		script := exec.Command("sh", "-c", standIns+moved(read(t, "scripts/postinstall")))
		script.Env = []string{"PATH=" + os.Getenv("PATH")}
		out, err := script.CombinedOutput()
		restarts := strings.Contains(string(out), "systemctl try-restart")
		if err != nil || restarts != (c.mistake == "") || !strings.Contains(string(out), c.mistake) {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
	}
}
