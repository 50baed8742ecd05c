package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/series"
)

// Config is everything a node is told. Load fills it from flags, environment,
// a file and the defaults; its sections say how each field is
// called there and what it means.
type Config struct {
	File       string // the configuration file that was read, if any
	Blank      bool   // nothing is written in File
	Storage    Storage
	Retention  Retention
	Downsample Downsample
	Backup     Backup
	Archive    Archive
	HTTP       HTTP
	Web        Web
	Pages      Pages
	Query      Query
	Ingest     Ingest
	OTLP       OTLP
	Scrape     Scrape
	Monitors   Monitors
	Rules      Rules
	SelfScrape SelfScrape
	Tenants    Tenants
	Cluster    Cluster
	Log        Log

	Alertmanager Alertmanager
	KeyValue
}

// KeyValue has the sections for keys, topics and documents, and for their protocols.
type KeyValue struct {
	KV        KV
	Redis     Redis
	Blobs     Blobs
	Hot       Hot
	Topics    Topics
	Etcd      Etcd
	Documents Documents
	Mongo     Mongo
}

// AutoSize is a number of bytes, or left to the node to find.
type AutoSize struct {
	Auto  bool
	Bytes uint64
}

// OrZero returns the bytes, and 0 for auto.
func (s AutoSize) OrZero() uint64 {
	if s.Auto {
		return 0
	}
	return s.Bytes
}

// SeenBy returns what a tenant may see. Sections name targets and other tenants, and paths
// are of the machine: they are the default one's.
func (c Config) SeenBy(id series.TenantID) Config {
	if id != series.DefaultTenant {
		c.Scrape.Forward.file = nil
		c.Scrape = Scrape{StartTimestamps: c.Scrape.StartTimestamps, Forward: c.Scrape.Forward}
		c.Retention.Policies, c.Tenants.Limits = nil, nil
		c.Alertmanager.File, c.Alertmanager.Loaded, c.Alertmanager.omitted = "", nil, nil
		c.File, c.Storage.Path, c.Web.ConfigFile = "", "", ""
		c.Backup.To, c.Archive.To = "", ""
		c.Cluster.Region.Tenants = ""
		c.Monitors = Monitors{}
	}
	return c
}

// YAML returns every setting as a configuration file would say it, and the
// file's other sections with secrets hidden.
func (c Config) YAML() string {
	d := document{nested: map[string]any{}}
	for _, s := range c.settings() {
		d.put(s.Name, s.value.String())
	}
	return c.finish(&d)
}

// Sections is YAML without the settings.
func (c Config) Sections() string {
	return strings.TrimPrefix(c.finish(&document{nested: map[string]any{}}), "{}\n")
}

// finish adds the sections to a document, and returns its text.
func (c Config) finish(d *document) string {
	for _, l := range c.listed() {
		l.write(d)
	}
	text, err := yaml.Marshal(d.nested)
	if err != nil {
		panic(fmt.Sprintf("nested maps of texts are always YAML: %v", err))
	}
	return string(text) + d.rest.String()
}

// document is a configuration file that is being written.
type document struct {
	nested map[string]any
	rest   strings.Builder // follows it
}

// put enters a value by its dotted name.
func (d *document) put(name string, value any) {
	at := d.nested
	path := strings.Split(name, ".")
	for _, p := range path[:len(path)-1] {
		next, ok := at[p].(map[string]any)
		if !ok {
			next = map[string]any{}
			at[p] = next
		}
		at = next
	}
	at[path[len(path)-1]] = value
}

// Values returns every setting as text, by name.
func (c Config) Values() map[string]string {
	values := map[string]string{FileSetting: c.File}
	for _, s := range c.settings() {
		values[s.Name] = s.value.String()
	}
	return values
}
