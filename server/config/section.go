package config

// section is what one part of the node is told. A new part brings a file with its
// section, which gets a field in Config and its place in sections.
type section interface {
	// settings are bound to the section's fields.
	settings() []Setting
	// validate reports every value that cannot work, and what would. c has the other
	// sections.
	validate(c *Config) error
}

// listed is a section that also has keys of the file which no flag can say: lists and
// mappings, most in the shape that Prometheus's file gives them.
type listed interface {
	section
	keys() []string // dotted
	// read takes what the document of the file at path says under them.
	read(path string, document []byte) error
	// write is the reverse, with secrets hidden.
	write(to *document)
}

// sections are in the order in which their settings are documented.
func (c *Config) sections() []section {
	return []section{
		&c.Storage, &c.Retention, &c.Downsample, &c.Backup, &c.Archive,
		&c.HTTP, &c.Web, &c.Pages, &c.Query, &c.Query.Usage, &c.Ingest, &c.Ingest.HA,
		&c.OTLP, &c.Scrape, &c.Scrape.Forward, &c.Monitors, &c.Rules, &c.Alertmanager, &c.KV, &c.Blobs, &c.Hot, &c.Topics, &c.Redis,
		&c.Etcd, &c.Documents, &c.Mongo, &c.SelfScrape, &c.Tenants, &c.Cluster, &c.Cluster.Region, &c.Log,
	}
}

func (c *Config) settings() []Setting {
	var all []Setting
	for _, s := range c.sections() {
		all = append(all, s.settings()...)
	}
	return all
}

func (c *Config) listed() []listed {
	var all []listed
	for _, s := range c.sections() {
		if l, ok := s.(listed); ok {
			all = append(all, l)
		}
	}
	return all
}
