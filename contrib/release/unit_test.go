//go:build linux

package main

import (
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
