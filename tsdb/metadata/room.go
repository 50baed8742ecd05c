package metadata

import "github.com/varve-db/varve/series"

const (
	// entryBytes is about what a metric takes in a map, without its texts.
	entryBytes = 140
	// tenantShare is the part of what the pinned holders have left that one tenant's metadata may take.
	// Metadata stays as long as its samples, so a flood of names must not get much.
	tenantShare = 4
)

func bytesOf(m series.Metadata) int64 {
	return int64(entryBytes + len(m.Metric) + len(m.Unit) + len(m.Help))
}

// fitsLocked reports whether a tenant's metadata may grow by so many bytes. The first refusal is logged.
func (t *Table) fitsLocked(tenant series.TenantID, more int64) bool {
	all, free := t.holder.Bytes()+more, t.pool.PinnedFree()-more
	if all <= t.pool.Part(1) || all <= free && t.bytes[tenant]+more <= free/tenantShare {
		return true
	}
	if !t.warned.Swap(true) {
		t.log.Warn("metadata of further metrics is left out, because it fills its share of storage.memory-limit",
			"tenant_id", tenant, "metrics", len(t.tenants[tenant]), "bytes", t.bytes[tenant])
	}
	return false
}

func (t *Table) chargeLocked(tenant series.TenantID, n int64) {
	t.bytes[tenant] += n
	t.holder.Add(n)
}
