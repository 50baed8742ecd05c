package rules

import (
	"time"

	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// Phase returns the interval of a group, and what the times of its results leave when divided by that interval.
// Both are milliseconds.
func Phase(tenant series.TenantID, group *status.Group) (every, phase int64) {
	duration := func(seconds float64) time.Duration {
		return time.Duration(seconds * float64(time.Second)).Round(time.Millisecond)
	}
	interval := max(duration(group.Interval), time.Millisecond)
	offset := duration(group.QueryOffset)
	g := Group{id: rows.GroupID{Tenant: tenant, Source: group.File, Name: group.Name}}
	result := g.slot(time.Unix(0, 0).Add(offset+interval), interval).Add(-offset)
	return interval.Milliseconds(), result.UnixMilli() % interval.Milliseconds()
}
