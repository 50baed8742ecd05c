package scrape

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/notifier"
	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/internal/filesd"
)

// Finding is a reason why a job would scrape nothing or too little, or why a set of
// Alertmanagers would get no alerts.
type Finding struct {
	Job  string // empty for a set of Alertmanagers
	Set  int    // its index in alerting.alertmanagers
	Text string
	// Doubt marks what may be intended, such as a target file that is written later.
	Doubt bool
	// Ignored marks a part of a file that is not read, which nobody intends.
	Ignored bool
}

// invalidTargetsMax bounds the findings about single targets of one job.
const invalidTargetsMax = 10

// Check reads the files that the configuration names, and relabels the targets that
// they and the configuration list. It starts no discovery and opens no connection.
func (c Config) Check() (all []Finding) {
	for _, job := range c.orDefault().ScrapeConfigs {
		k := checker{owner: Finding{Job: job.JobName}, keeps: func(g *targetgroup.Group) (bool, error) { return keepsTarget(job, g) }}
		k.client("", job.HTTPClientConfig)
		if path := job.ScrapeFailureLogFile; path != "" {
			_, err := os.Stat(filepath.Dir(path))
			k.fail("scrape_failure_log_file", err)
		}
		k.discoveries(job.ServiceDiscoveryConfigs)
		all = append(all, k.found...)
	}
	for i, set := range c.Alerting().AlertmanagerConfigs {
		k := checker{owner: Finding{Set: i}, keeps: func(g *targetgroup.Group) (bool, error) {
			kept, _, err := notifier.AlertmanagerFromGroup(g, set)
			return len(kept) > 0, err
		}}
		k.client("", set.HTTPClientConfig)
		k.discoveries(set.ServiceDiscoveryConfigs)
		all = append(all, k.found...)
	}
	return all
}

// keepsTarget reports whether a job scrapes the one target of a group.
func keepsTarget(job *config.ScrapeConfig, g *targetgroup.Group) (bool, error) {
	ls, err := scrape.PopulateLabels(labels.NewBuilder(labels.EmptyLabels()), job, g.Targets[0], g.Labels)
	if err != nil || ls.IsEmpty() {
		return false, err
	}
	err = checkURL(scrape.NewTarget(ls, job, g.Targets[0], g.Labels).URL().String())
	return err == nil, err
}

// checker collects the findings about one job or set of Alertmanagers.
type checker struct {
	owner Finding
	keeps func(one *targetgroup.Group) (bool, error)
	found []Finding

	kept, dropped, invalid int // targets
}

func (k *checker) add(doubt bool, format string, args ...any) {
	f := k.owner
	f.Text, f.Doubt = fmt.Sprintf(format, args...), doubt
	k.found = append(k.found, f)
}

func (k *checker) fail(field string, err error) {
	if err != nil {
		k.add(false, "%s: %s", field, adviseAddress(err.Error()))
	}
}

func (k *checker) readable(field, path string) {
	if path == "" {
		return
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		k.add(true, "%s: %s is a folder", field, path) // promtool passes it
		return
	}
	_, err := os.ReadFile(path)
	k.fail(field, err)
}

// client checks the files of an HTTP client. It would read most of them only at its
// first request.
func (k *checker) client(prefix string, c commonconfig.HTTPClientConfig) {
	k.tls(prefix, c.TLSConfig)
	if a := c.Authorization; a != nil {
		k.readable(prefix+"authorization.credentials_file or bearer_token_file", a.CredentialsFile)
	}
	k.readable(prefix+"bearer_token_file", c.BearerTokenFile)
	if a := c.BasicAuth; a != nil {
		k.readable(prefix+"basic_auth.username_file", a.UsernameFile)
		k.readable(prefix+"basic_auth.password_file", a.PasswordFile)
	}
	if a := c.OAuth2; a != nil {
		k.readable(prefix+"oauth2.client_secret_file", a.ClientSecretFile)
		k.readable(prefix+"oauth2.client_certificate_key_file", a.ClientCertificateKeyFile)
		k.tls(prefix+"oauth2.", a.TLSConfig)
	}
	if c.HTTPHeaders != nil {
		for _, name := range slices.Sorted(maps.Keys(c.HTTPHeaders.Headers)) {
			for _, path := range c.HTTPHeaders.Headers[name].Files {
				k.readable(prefix+"http_headers."+name, path)
			}
		}
	}
}

func (k *checker) tls(prefix string, c commonconfig.TLSConfig) {
	_, err := commonconfig.NewTLSConfig(&c)
	k.fail(prefix+"tls_config", err)
}

func (k *checker) discoveries(configs discovery.Configs) {
	listed := true // all targets are known without a discovery
	for _, c := range configs {
		switch c := c.(type) {
		case discovery.StaticConfig:
			k.targets("static_configs", c)
		case *file.SDConfig:
			for _, pattern := range c.Files {
				k.targetFiles(pattern)
			}
		default:
			listed = false
			k.otherDiscovery(c)
		}
	}
	if k.invalid > invalidTargetsMax {
		k.add(false, "further invalid targets: %d", k.invalid-invalidTargetsMax)
	}
	switch {
	case !listed || k.kept > 0:
	case k.dropped > 0:
		k.add(true, "relabel_configs keep none of its targets and drop %d", k.dropped)
	case len(k.found) == 0:
		k.add(true, "it has no targets")
	}
}

// otherDiscovery checks the files that a kind of discovery names. Kinds share no
// interface for them, only the names of their fields.
func (k *checker) otherDiscovery(c discovery.Config) {
	fields := reflect.Indirect(reflect.ValueOf(c))
	if fields.Kind() != reflect.Struct {
		return
	}
	prefix := c.Name() + "_sd_configs: "
	for field, v := range fields.Fields() {
		if !field.IsExported() {
			continue
		}
		switch v := v.Interface().(type) {
		case commonconfig.HTTPClientConfig:
			k.client(prefix, v)
		case commonconfig.TLSConfig:
			k.tls(prefix, v)
		case string:
			if field.Name == "KubeConfig" {
				k.readable(prefix+"kubeconfig_file", v)
			}
		}
	}
}

func (k *checker) targetFiles(pattern string) {
	paths, err := filepath.Glob(pattern)
	k.fail("file_sd_configs: "+pattern, err)
	if err == nil && len(paths) == 0 {
		k.add(true, "file_sd_configs: no file matches %s", pattern)
	}
	for _, path := range paths {
		groups, err := filesd.Read(path)
		k.fail("file_sd_configs", err)
		if filesd.Partial(err) {
			k.found[len(k.found)-1].Ignored = true
		}
		if err == nil || filesd.Partial(err) {
			k.targets(path, groups)
		}
	}
}

func (k *checker) targets(where string, groups []*targetgroup.Group) {
	for _, g := range groups {
		for _, target := range g.Targets {
			kept, err := k.keeps(&targetgroup.Group{Targets: []model.LabelSet{target}, Labels: g.Labels})
			switch {
			case err != nil:
				if k.invalid++; k.invalid <= invalidTargetsMax {
					k.fail(fmt.Sprintf("%s: target %q", where, target[model.AddressLabel]), err)
				}
			case kept:
				k.kept++
			default:
				k.dropped++
			}
		}
	}
}
