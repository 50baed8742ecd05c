package server

import (
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/query/reads"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
)

// This is the way of the button Download policy, with its shortest period and the default grace. Each start moves the clock.
func TestThePolicyOfADayOfReadsActsAfterItsGrace(t *testing.T) {
	folder := t.TempDir()
	start := func(after time.Duration, policies *retention.Rules) *testNode {
		n := startFull(t, folder, func(c *config.Config, o *Options) {
			c.Web.EnableAdminAPI = true
			c.Retention.Time = 365 * day
			c.Retention.Policies = policies
			clock := running()
			o.Now = func() time.Time { return clock().Add(after) }
		})
		// Retention does not believe a clock that is days ahead of all samples.
		n.write("/api/v1/write", writeRequest(t, "fresh", noon.Add(after-time.Minute), 1)).want(t, "a fresh sample", 204, "")
		n.writeAges("fresh")
		return n
	}
	usage := func(n *testNode) (report reads.Report) {
		n.get("/api/v1/status/usage?since=1d").data(t, &report)
		return report
	}
	n := start(0, nil)
	n.writeAges("unread", 10, 1, 0)
	n.writeAges("read", 10, 1, 0)
	n.counts("read", 30)
	usage(n) // A node stores the start of its record within a minute, or for a report.
	n.get("/api/v1/status/tsdb/blocks").want(t, "the tenants of the partitions", 200, `"tenants":{"0":"anonymous"}`)
	n.stop()

	n = start(23*time.Hour, nil)
	if early := usage(n); early.Policy != "" || !strings.Contains(strings.Join(early.Obstacles, " "), "recording began") {
		t.Errorf("after 23 hours: %+v", early)
	}
	n.stop()

	n = start(25*time.Hour, nil)
	report := usage(n)
	n.stop()
	_, list, found := strings.Cut(report.Policy, "  policies:\n")
	if !found || !strings.Contains(list, "|unread\\") || strings.Contains(list, "|read\\") {
		t.Fatalf("after 25 hours: %+v", report)
	}
	policies := parsePolicies(t, list)

	// Queries follow the policy at once, but the old day stays on the disk for a day.
	n = start(26*time.Hour, policies)
	n.get(retentionStatusPath).want(t, "the grace", 200, `"until":"2030-01-04T14:0`)
	n.counts("unread", 10)
	n.stop()
	n = start(49*time.Hour, nil)
	n.counts("unread", 30)
	n.stop()

	start(50*time.Hour, policies).stop()
	start(62*time.Hour, policies).stop()
	n = start(75*time.Hour, policies)
	n.get(retentionStatusPath).want(t, "after the grace", 200, `"grace":[]`)
	n.counts("unread", 0)
	n.counts("read", 30)
}
