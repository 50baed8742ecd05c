package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/tenant"
)

const (
	agentSetting      = "agent"
	forwardKey        = "forward"
	forwardTenantsKey = "forward.tenants"
)

// agentDefaults replace the defaults of some settings on an agent.
var agentDefaults = map[string]string{WidthSetting: "2h", retentionSetting: "2h", "rules.enable-api": "false", usageSetting: "false"}

// Forward says where samples are sent.
type Forward struct {
	Agent         bool
	QueueBytesMax AutoSize
	// Earlier says that a release without forwarding began the store. The node sets it.
	Earlier bool
	file    *forwardFile // nil: the file has neither remote_write nor forward.tenants
}

// forwardFile is what the file says in its sections remote_write and forward.
type forwardFile struct {
	destinations []forward.Destination
	source       string
	place        Omission // of remote_write
	mistake      error    // in remote_write
	wanted       bool     // The file has the section forward.
	tenants      []string
}

func (f *Forward) settings() []Setting {
	return []Setting{
		{Name: agentSetting, Default: "false", value: boolValue{&f.Agent},
			Help: "Only collect and forward samples: no rules, no key-value routes, and by default partitions and a retention of 2h. " +
				"The data directory must have been created in agent mode."},
		{Name: "forward.max-queue-bytes", Default: "auto", Live: true, value: autoSizeValue{&f.QueueBytesMax},
			Help: "Disk space for samples that wait for the destinations of remote_write. Above it, the oldest queued samples are dropped. " +
				"auto is a tenth of the disk."},
	}
}

// validate takes a mistake in remote_write for an error only if the node was asked to forward. Other files
// may have had it for years, while the section was left out.
func (f *Forward) validate(c *Config) error {
	var mistake error
	if f.asked() && f.file != nil {
		mistake = f.file.mistake
	}
	const queueBytesMin = 1 << 20
	keys := c.Redis.On() || c.Etcd.On() || c.Mongo.Listen != ""
	return errors.Join(mistake,
		check(f.QueueBytesMax.Auto || f.QueueBytesMax.Bytes >= queueBytesMin,
			"forward.max-queue-bytes is %s: use at least 1MiB, or auto", FormatSize(f.QueueBytesMax.Bytes)),
		check(!f.Agent || len(c.RuleFiles()) == 0 && !c.Rules.EnableAPI,
			"an agent evaluates no rules: remove rule_files, rules.host-alerts, rules.service-alerts, rules.kubernetes-alerts, rules.own-alerts and rules.enable-api, or agent"),
		check(!f.Agent || !keys, "an agent serves no keys: remove redis.listen, etcd.listen and mongo.listen, or agent"),
	)
}

func (f *Forward) asked() bool { return f.Agent || f.file != nil && f.file.wanted }

func (f *Forward) keys() []string { return []string{forward.Key, forwardTenantsKey} }

// read leaves remote_write to readDestinations, which needs the global section.
func (f *Forward) read(path string, document []byte) error {
	var root yaml.Node
	if yaml.Unmarshal(document, &root) != nil || len(root.Content) == 0 {
		return nil // parseYAML says what is wrong
	}
	f.file = &forwardFile{tenants: []string{tenant.Default}}
	cutKeys(root.Content[0], func(key, _ *yaml.Node) bool {
		f.file.wanted = f.file.wanted || key.Value == forwardKey || strings.HasPrefix(key.Value, forwardKey+".")
		if key.Value == forward.Key {
			f.file.place = Omission{Name: forward.Key, File: path, Line: key.Line}
		}
		return false
	})
	n := findKey(root.Content[0], forwardTenantsKey)
	if n == nil {
		if f.file.place.Line == 0 {
			f.file = nil
		}
		return nil
	}
	f.file.tenants = []string{n.Value}
	if n.Kind != yaml.ScalarNode && n.Decode(&f.file.tenants) != nil || len(f.file.tenants) == 0 {
		return fmt.Errorf("%s:%d: %s must be a list of tenants, or '*'", path, n.Line, forwardTenantsKey)
	}
	for _, name := range f.file.tenants {
		if err := tenant.CheckName(name); err != nil && name != forward.AllTenants {
			return fmt.Errorf("%s:%d: %s: %w", path, n.Line, forwardTenantsKey, err)
		}
	}
	return nil
}

func (c *Config) readDestinations(document []byte) error {
	text, err := only(c.File, document, forward.Key)
	if text != nil {
		file := c.Scrape.Forward.file
		file.source = strings.TrimSpace(string(text))
		file.destinations, file.mistake = forward.Parse(text, filepath.Dir(c.File), c.Scrape.Jobs.NameValidation())
		file.mistake = atLines(c.File, file.mistake)
	}
	return err
}

func (f *Forward) write(to *document) {
	if f.file == nil {
		return
	}
	if !slices.Equal(f.file.tenants, []string{tenant.Default}) {
		to.put(forwardTenantsKey, f.file.tenants)
	}
	to.rest.WriteString(forward.YAML(f.sent()))
}

// sent returns the destinations that get samples.
func (f *Forward) sent() []forward.Destination {
	if f.file == nil || f.Earlier && !f.asked() {
		return nil
	}
	return f.file.destinations
}

func (f *Forward) omitted() (all []Omission) {
	if f.file == nil {
		return nil
	}
	add := func(reason string) {
		o := f.file.place
		o.Reason = reason
		all = append(all, o)
	}
	switch {
	case f.file.mistake != nil && !f.asked():
		add("these receivers get no samples, because the section cannot be read: " + f.file.mistake.Error())
	case len(f.sent()) < len(f.file.destinations):
		add("these receivers get no samples, because a release that did not forward began this store: add the section forward: {} to send")
	}
	for _, d := range f.sent() {
		for _, key := range d.Ignored() {
			add(fmt.Sprintf("Varve has no %s, and sends to %s without it", key, d.Name))
		}
	}
	return all
}

// Warnings names the settings that have no effect.
func (f *Forward) Warnings() []string {
	if f.Agent && len(f.sent()) == 0 {
		return []string{"the agent has no remote_write, so it forwards nothing, and its samples end with its retention"}
	}
	return forward.Warnings(f.sent())
}

// ForwardWarnings says why samples are not sent as the configuration suggests.
func (c Config) ForwardWarnings() (all []string) {
	if len(c.Scrape.Forward.sent()) == 0 { // Tuning without effect does not concern the status.
		all = c.Scrape.Forward.Warnings()
	}
	for _, o := range c.Scrape.Forward.omitted() {
		all = append(all, o.String())
	}
	return all
}

// follow takes the file of a reload. A mistake must not stop destinations that get samples.
func (f *Forward) follow(wanted Forward) error {
	if wanted.file != nil && wanted.file.mistake != nil && len(f.sent()) > 0 {
		return wanted.file.mistake
	}
	f.file = wanted.file
	return nil
}

// Forwarding returns the settings in force. Disk is the size of the folder's disk.
func (c Config) Forwarding(disk uint64) forward.Settings {
	const queueShare, unknownDisk = 10, 100 << 30
	f := &c.Scrape.Forward
	s := forward.Settings{Destinations: f.sent(), QueueBytesMax: f.QueueBytesMax.Bytes, Unreadable: f.file != nil && f.file.mistake != nil}
	disk = cmp.Or(disk, unknownDisk)
	if f.QueueBytesMax.Auto {
		s.QueueBytesMax = disk / queueShare
	}
	if len(s.Destinations) > 0 {
		s.Source = f.file.source
		s.Tenants = f.file.tenants
		s.ExternalLabels = c.Scrape.Jobs.ExternalLabels()
	}
	for _, peer := range slices.Sorted(maps.Keys(c.Cluster.Region.Addresses())) {
		s.Destinations = append(slices.Clip(s.Destinations), forward.Region(peer))
	}
	return s
}

// defaultOf returns the default of a setting, given the text of the setting agent.
func defaultOf(s Setting, agent string) string {
	var on bool
	if text, has := agentDefaults[s.Name]; has && (boolValue{&on}).Set(agent) == nil && on {
		return text
	}
	return s.Default
}
