package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestDroppedDaysCanBeImportedAgain(t *testing.T) {
	folder := t.TempDir()
	n := startKeeping(t, folder, 365, 0)
	n.writeAges("a", 100, 0)
	n.stop()
	n = startFull(t, folder, func(c *config.Config, _ *Options) {
		c.Retention = config.Retention{Time: 365 * day, Size: 1}
	})
	n.stores(1)
	old := writeRequest(t, "a", noon.Add(-100*day), 1)
	n.write("/api/v1/write", old).want(t, "under the size", 400, "retention.size would drop them again")
	n.stop()

	n = startKeeping(t, folder, 365, 0)
	n.write("/api/v1/write", writeRequest(t, "a", noon.Add(-400*day), 1)).want(t, "expired", 400, "the oldest that is kept is 2029-01-02")
	n.write("/api/v1/write", old).want(t, "the first try", 204, "")
	n.writeAges("a", 200)
	n.stop()
	startKeeping(t, folder, 365, 0).counts("a", 21)
}

func TestDryRunOnAFullDisk(t *testing.T) {
	folder := t.TempDir()
	n := startKeeping(t, folder, 90, 0)
	n.writeAges("a", 3, 0)
	n.stop()
	n = startFull(t, folder, func(c *config.Config, _ *Options) { c.Storage.DiskReserve = config.AutoSize{Bytes: 1 << 60} })
	n.do("POST", "/api/v1/admin/retention/dry_run", "[{keep: 1d}]").
		want(t, "dry run", 200, "dropped at once, and that cannot be undone. It does not free enough")
	n.get("/api/v1/status/health").want(t, "status", 200, "A shorter retention cannot free that much")
}

func TestReadersOfMoreThanAPolicyKeepsAreNamed(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		c.Web.EnableAdminAPI, c.Rules.EnableAPI = true, true
		c.Retention.Policies = parsePolicies(t, "[{match: a, keep: 2d}]")
	})
	n.writeAges("a", 1, 0)
	n.answered(202, "POST", "/config/v1/rules/slo", "name: g\nrules:\n- {alert: Burn, expr: 'increase(a[6d] offset 1d) > 0'}\n")
	const short = "the rule looks back 1w in a, but retention policy 1 keeps only "
	n.answers(short+"2d", func() answer { return n.get("/api/v1/rules") })
	const dryRun = "/api/v1/admin/retention/dry_run"
	n.do("POST", dryRun, "[{match: a, keep: 3d}]").want(t, "dry run", 200, `\"Burn\": `+short+"3d")
	if got := n.do("POST", dryRun, "[{match: a, keep: 7d}]"); strings.Contains(got.body, "Burn") {
		t.Errorf("a policy that is long enough: %s", got.body)
	}
	const note = `"infos":["the query looks further back in a than it is kept: retention policy 1 keeps only 2d"]`
	for text, want := range map[string]bool{"sum_over_time(a[7d])": true, "sum_over_time(a[2d])": false, "sum_over_time(b[1y])": false} {
		if got := n.query(text, noon); strings.Contains(got.body, note) != want || strings.Contains(got.body, "infos") != want {
			t.Errorf("%s: %s", text, got.body)
		}
	}
	n.get(fmt.Sprint("/api/v1/query_why?query=a&time=", noon.Add(-72*time.Hour).Unix())).want(t, "why", 200, note)
	n.get("/api/v1/status/usage").want(t, "usage", 200, `"keep":"2d"`)
}
