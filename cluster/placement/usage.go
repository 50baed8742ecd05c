package placement

import (
	"cmp"
	"slices"
)

const (
	// TenantsLargest is how many tenants a Usage names whatever their layout.
	TenantsLargest = 5
	// tenantsMax bounds the tenants of a Usage. Smaller ones count as spread over all slots.
	tenantsMax = 1000
)

// Day is the partitions of all tenants that cover one span of time, in Unix milliseconds.
type Day struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	Bytes int64 `json:"bytes"`
	// WholeBytes is the part of Bytes that the whole tenants of the Usage have. Partitions are those of all others.
	WholeBytes int64 `json:"wholeBytes,omitempty"`
	Partitions int   `json:"partitions,omitempty"`
}

// TenantUsage is what a node has of one tenant. Bytes and Partitions come only with the days.
type TenantUsage struct {
	Name       string `json:"name"`
	Whole      bool   `json:"whole,omitempty"`
	Series     int64  `json:"series"`
	Bytes      int64  `json:"bytes,omitempty"`
	Partitions int    `json:"partitions,omitempty"`
}

// KeyUsage is what a node has of one keyspace or database.
type KeyUsage struct {
	Name
	Bytes int64 `json:"bytes"`
}

// Usage is what a node has, and what it has room for. A maximum of 0 is not known.
type Usage struct {
	Series    int64 `json:"series"` // in memory
	SeriesMax int64 `json:"seriesMax"`
	Bytes     int64 `json:"bytes"`    // of samples on disk
	DiskUsed  int64 `json:"diskUsed"` // by anything
	DiskTotal int64 `json:"diskTotal"`
	Days      []Day `json:"days,omitempty"` // the newest first

	// KeyBytes are those of all keys and documents on disk.
	KeyBytes int64 `json:"keyBytes,omitempty"`
	// RedisBytes is the memory of the Redis Cluster database, which only a leader has.
	RedisBytes    int64 `json:"redisBytes,omitempty"`
	RedisBytesMax int64 `json:"redisBytesMax,omitempty"`
	// Keys are those that a plan has asked for.
	Keys []KeyUsage `json:"keys,omitempty"`
	// Tenants are the largest and the whole ones, by descending series.
	Tenants []TenantUsage `json:"tenants,omitempty"`
}

// DiskRoom returns the bytes that a plan may add to the node's disk. It is negative above the limit.
func (u Usage) DiskRoom() int64 { return u.DiskTotal/100*fullPercent - u.DiskUsed }

// Partition is one tenant's day, at one resolution.
type Partition struct {
	Tenant            string
	Start, End, Bytes int64
}

// UsageOf sums up a node's series by tenant, and its partitions.
func (m *Map) UsageOf(series map[string]int64, partitions []Partition) (u Usage) {
	tenants := map[string]TenantUsage{}
	for name, count := range series {
		tenants[name] = TenantUsage{Series: count}
		u.Series += count
	}
	merged := map[Partition]int64{} // All resolutions move together.
	for _, p := range partitions {
		merged[Partition{Tenant: p.Tenant, Start: p.Start, End: p.End}] += p.Bytes
	}
	for p, bytes := range merged {
		t := tenants[p.Tenant]
		t.Bytes += bytes
		t.Partitions++
		tenants[p.Tenant] = t
		u.Bytes += bytes
	}
	u.Tenants = m.notable(tenants)
	u.Days = sumDays(merged, u.Tenants)
	return u
}

// notable returns the tenants that a Usage names.
func (m *Map) notable(tenants map[string]TenantUsage) (listed []TenantUsage) {
	all := make([]TenantUsage, 0, len(tenants))
	for name, t := range tenants {
		t.Name = name
		t.Whole = m.Layout(name).Whole
		all = append(all, t)
	}
	slices.SortFunc(all, func(a, b TenantUsage) int {
		return cmp.Or(cmp.Compare(b.Series, a.Series), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	})
	for i, t := range all {
		if (i < TenantsLargest || t.Whole) && len(listed) < tenantsMax {
			listed = append(listed, t)
		}
	}
	return listed
}

func sumDays(partitions map[Partition]int64, tenants []TenantUsage) (days []Day) {
	whole := map[string]bool{}
	for _, t := range tenants {
		whole[t.Name] = t.Whole
	}
	places := map[Day]int{}
	for p, bytes := range partitions {
		span := Day{Start: p.Start, End: p.End}
		if _, known := places[span]; !known {
			places[span] = len(days)
			days = append(days, span)
		}
		day := &days[places[span]]
		day.Bytes += bytes
		if whole[p.Tenant] {
			day.WholeBytes += bytes
		} else {
			day.Partitions++
		}
	}
	slices.SortFunc(days, func(a, b Day) int { return cmp.Or(cmp.Compare(b.Start, a.Start), cmp.Compare(b.End, a.End)) })
	return days
}

// census says how many series the slots have.
type census struct {
	density float64          // of split tenants, in each slot
	whole   map[string]int64 // by tenant
}

// takeCensus takes the lowest density, since a shard keeps series in memory for a while after their slots have left.
func (p *Planner) takeCensus(m *Map) census {
	c := census{whole: map[string]int64{}}
	for n, u := range p.Usage {
		for _, t := range u.Tenants {
			if t.Whole {
				u.Series -= t.Series
				c.whole[t.Name] = max(c.whole[t.Name], t.Series)
			}
		}
		if slots := m.owned(n).Len(); slots > 0 && u.Series > 0 {
			if density := float64(u.Series) / float64(slots); c.density == 0 || density < c.density {
				c.density = density
			}
		}
	}
	return c
}

// series returns the series that some slots have under a map.
func (c census) series(m *Map, slots Set) int64 {
	sum := c.density * float64(slots.Len())
	for tenant, series := range c.whole {
		sum += float64(series) * m.fraction(tenant, &slots)
	}
	return int64(sum)
}

// fraction returns how much of a tenant lies in some slots.
func (m *Map) fraction(tenant string, slots *Set) float64 {
	switch {
	case !m.Layout(tenant).Whole:
		return float64(slots.Len()) / Slots
	case slots.Has(WholeSlot(tenant)):
		return 1
	}
	return 0
}
