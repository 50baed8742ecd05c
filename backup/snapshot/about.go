package snapshot

import (
	"cmp"
	"maps"
	"math"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// AboutRunning describes the store of a running database.
func AboutRunning(l backup.Lineage, host string, db *tsdb.DB) backup.About {
	parts, _ := db.Partitions() // The figures only help a person to choose.
	a := about(l, host, parts, db.SeriesByTenant())
	const nobody = math.MaxInt32 // The times are those of all tenants, and this tenant has no series to count.
	if s := db.Stats(nobody, 1); s.MinTime <= s.MaxTime {
		a.Cover(time.UnixMilli(s.MinTime), time.UnixMilli(s.MaxTime))
	}
	return a
}

// AboutStopped describes a store by its partitions.
func AboutStopped(l backup.Lineage, host string, parts []tsdb.Partition) backup.About {
	a := about(l, host, parts, nil)
	a.Stopped = true
	return a
}

func about(l backup.Lineage, host string, parts []tsdb.Partition, inMemory map[series.TenantID]int) backup.About {
	a := backup.About{Store: l, Host: host}
	most := map[series.TenantID]int{}
	maps.Copy(most, inMemory)
	for _, p := range parts {
		most[p.Tenant] = max(most[p.Tenant], int(p.Series)/cmp.Or(p.Generations, 1)) // Each generation counts its series again.
		a.Cover(time.UnixMilli(p.Start), time.UnixMilli(p.End-1))
	}
	for _, n := range most {
		a.Series += uint64(n)
	}
	return a
}
