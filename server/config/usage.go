package config

const usageSetting = "usage.record"

// Usage is the record of which metrics are read.
type Usage struct {
	Record bool
}

func (u *Usage) settings() []Setting {
	return []Setting{
		{Name: usageSetting, Default: "true", value: boolValue{&u.Record},
			Help: "Record which metrics are read, for varve usage. The default is false for an agent and for varve prometheus."},
	}
}

func (*Usage) validate(*Config) error { return nil }
