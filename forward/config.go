package forward

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	remoteapi "github.com/prometheus/client_golang/exp/api/remote"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	yamlv2 "go.yaml.in/yaml/v2"
)

// Key is the section of a configuration file that Parse reads.
const Key = "remote_write"

// AllTenants stands for every tenant in Settings.Tenants.
const AllTenants = "*"

// Destination is one entry of the section remote_write, or another region. It is read-only.
type Destination struct {
	// Name identifies its queue: the entry's name, or else its URL without secrets.
	Name   string
	config *config.RemoteWriteConfig
}

// Settings say what is sent, and where.
type Settings struct {
	Destinations []Destination
	// Source is the text of the destinations. Senders start again when it changes.
	Source string
	// Unreadable says that the section has a mistake. Nothing is sent, and all queues stay.
	Unreadable     bool
	ExternalLabels map[string]string
	// Tenants are the names of those whose samples are sent.
	Tenants []string
	// QueueBytesMax bounds what the log keeps for a destination.
	QueueBytesMax uint64
}

// Parse reads a document that has only the section remote_write. Files that it names are sought in dir.
func Parse(text []byte, dir string, names model.ValidationScheme) (all []Destination, err error) {
	defer func() {
		if cause := recover(); cause != nil { // A mistake in the file must not end the server at a reload.
			err = fmt.Errorf("%s cannot be read: look for an empty entry in a list (%v)", Key, cause)
		}
	}()
	var file section
	if err := yamlv2.UnmarshalStrict(text, &file); err != nil {
		if errors.As(err, new(*url.Error)) { // Both the URL and the reason may quote a password.
			err = errors.New(Key + " has a URL that cannot be parsed: check its port, and percent-encode signs such as / # ? % in its password")
		}
		return nil, err
	}
	seen := map[string]int{}
	for _, c := range file.Entries {
		if c == nil {
			return nil, errors.New(Key + " has an empty entry")
		}
		if c.URL.Scheme != "http" && c.URL.Scheme != "https" || c.URL.Host == "" {
			return nil, fmt.Errorf("%s has the url %q: it must begin with http:// or https:// and a host", Key, withoutSecrets(c.URL.URL))
		}
		if err := c.Validate(names); err != nil {
			return nil, err
		}
		c.SetDirectory(dir)
		name := cmp.Or(c.Name, withoutSecrets(c.URL.URL).String())
		if seen[name]++; seen[name] > 1 {
			if c.Name != "" {
				return nil, fmt.Errorf("%s has two entries with the name %q", Key, name)
			}
			name = fmt.Sprintf("%s #%d", name, seen[name])
		}
		all = append(all, Destination{name, c})
	}
	return all, nil
}

type section struct {
	Entries []*config.RemoteWriteConfig `yaml:"remote_write"`
}

// YAML returns the section with all defaults. It hides secrets, and the values of headers.
func YAML(all []Destination) string {
	if len(all) == 0 {
		return ""
	}
	var file section
	for _, d := range all {
		shown := *d.config
		shown.URL = &commonconfig.URL{URL: withoutSecrets(d.url())}
		shown.Headers = map[string]string{}
		for name := range d.config.Headers {
			shown.Headers[name] = "<secret>"
		}
		file.Entries = append(file.Entries, &shown)
	}
	text, err := yamlv2.Marshal(file)
	if err != nil {
		return fmt.Sprintf("# %s cannot be shown: %v\n", Key, err)
	}
	return string(text)
}

// Ignored returns the keys of the entry that have no effect.
func (d Destination) Ignored() (keys []string) {
	c := d.config
	for key, set := range map[string]bool{
		"round_robin_dns": c.RoundRobinDNS, "convert_nhcb_to_classic": c.ConvertNHCBToClassic,
		"failed_request_logging": c.FailedRequestLogging,
	} {
		if set {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Warnings names the tuning that has no effect. Unlike an ignored key, it changes neither what is sent nor where.
func Warnings(all []Destination) (warnings []string) {
	for _, d := range all {
		if d.config.QueueConfig.MinShards > 1 {
			warnings = append(warnings, "min_shards of "+d.Name+" has no effect: Varve sends up to max_shards requests at once")
		}
	}
	return warnings
}

func (d Destination) url() *url.URL { return d.config.URL.URL }

// secretParameter matches a parameter of a query that may hold a login. InfluxDB calls its password p.
var secretParameter = regexp.MustCompile(`(?i)((?:^|&)(?:p|[^&=]*(?:pass|secret|token|key|sig|auth)[^&=]*)=)[^&]*`)

// withoutSecrets returns a URL as it may be shown and stored. A user without a password is a token.
func withoutSecrets(u *url.URL) *url.URL {
	const hidden = "xxxxx"
	shown := *u
	if password, _ := u.User.Password(); password != "" {
		shown.User = url.UserPassword(u.User.Username(), hidden)
	} else if u.User != nil {
		shown.User = url.User(hidden)
	}
	if text := u.Opaque + u.Path; u.Host == "" && strings.Contains(text, "@") { // Without "//" a login is parsed as something else.
		shown = url.URL{Opaque: hidden + text[strings.LastIndex(text, "@"):]}
	}
	shown.RawQuery = secretParameter.ReplaceAllString(u.RawQuery, "${1}"+hidden)
	return &shown
}

// second reports whether the destination takes remote write 2.0.
func (d Destination) second() bool { return d.config.ProtobufMessage == remoteapi.WriteV2MessageType }

func (s *Settings) has(name string) bool {
	return slices.ContainsFunc(s.Destinations, func(d Destination) bool { return d.Name == name })
}

func (s *Settings) sends(tenant string) bool {
	return slices.Contains(s.Tenants, tenant) || slices.Contains(s.Tenants, AllTenants)
}
