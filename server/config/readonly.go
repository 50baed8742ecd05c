package config

// ReadOnlySetting has a node serve a folder without changing it.
const ReadOnlySetting = "read-only"

// ForReading returns the settings that count under ReadOnlySetting: those of listeners, queries and the log. The node is
// alone, fetches and sends nothing, and hides or evicts nothing that is stored. So the settings of a member may stay.
func (c Config) ForReading() Config {
	r := Defaults()
	r.Storage, r.HTTP, r.Web, r.Pages, r.Query, r.Tenants, r.Log = c.Storage, c.HTTP, c.Web, c.Pages, c.Query, c.Tenants, c.Log
	keeping := r.Redis
	r.KeyValue = c.KeyValue
	r.Redis.Durability, r.Redis.Eviction, r.Redis.Overrides = keeping.Durability, keeping.Eviction, keeping.Overrides
	r.Storage.DiskReserve = AutoSize{}
	r.Retention.Time = 0
	r.SelfScrape.Interval = 0
	r.Query.Usage.Record = false
	return r
}

// Layout returns the shared settings that say where keys lie.
func (s Shared) Layout() Shared {
	layout := Shared{}
	for _, name := range []string{"documents.database", "redis.databases", "topics.database"} {
		if value, ok := s[name]; ok {
			layout[name] = value
		}
	}
	return layout
}
