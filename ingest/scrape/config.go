package scrape

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/alecthomas/units"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/model/labels"
	yamlv2 "go.yaml.in/yaml/v2"
)

// Config is what a configuration file says about scraping, and the sections on
// rules and alerting, which share its global section. The zero value scrapes
// nothing. It is read-only once it has been handed on.
type Config struct{ loaded *loadedFile }

type loadedFile struct {
	*config.Config               // its jobs include those of jobFiles
	jobFiles       []string      // scrape_config_files
	ownJobs        int           // how many jobs, from the first, the main file has
	late           time.Duration // see AcceptLate
	warnOfIgnored  bool          // see WarnOfIgnored
}

// Keys lists the top-level keys of a configuration file that Parse reads.
func Keys() []string {
	return []string{"global", "alerting", "rule_files", "scrape_config_files", "scrape_configs"}
}

// FileError is an error in one of the scrape_config_files.
type FileError struct {
	Path string
	Err  error
}

// Error names the file.
func (e *FileError) Error() string { return e.Path + ": " + e.Err.Error() }

// Unwrap returns Err.
func (e *FileError) Unwrap() error { return e.Err }

// Parse reads the sections that Keys lists. Files that they name are sought in
// dir. It reads the scrape_config_files with readFile; nil is os.ReadFile. Its
// errors are those of the YAML package, with line numbers of text, or a FileError.
func Parse(text []byte, dir string, readFile func(path string) ([]byte, error)) (Config, error) {
	if readFile == nil {
		readFile = os.ReadFile
	}
	loaded, err := load(text)
	if err != nil {
		return Config{}, explainAddress(text, err)
	}
	if slices.Contains(loaded.AlertingConfig.AlertmanagerConfigs, nil) {
		return Config{}, errors.New("alerting.alertmanagers has an empty entry")
	}
	loaded.SetDirectory(dir)
	c := Config{&loadedFile{Config: loaded, jobFiles: loaded.ScrapeConfigFiles, ownJobs: len(loaded.ScrapeConfigs)}}
	loaded.ScrapeConfigFiles = nil // or the scraper would read them again, unchecked
	for _, pattern := range c.loaded.jobFiles {
		paths, err := filepath.Glob(pattern)
		if err != nil {
			return Config{}, fmt.Errorf("scrape_config_files: %q: %w", pattern, err)
		}
		for _, path := range paths {
			content, err := readFile(path)
			if err != nil {
				return Config{}, err
			}
			if err := c.include(content, filepath.Dir(path)); err != nil {
				return Config{}, &FileError{path, explainAddress(content, err)}
			}
		}
	}
	return c, nil
}

// load turns a panic of the library into an error: a mistake in the file must not end the
// server at a reload.
func load(text []byte) (file *config.Config, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the file cannot be read: look for an empty entry in a list (%v)", cause)
		}
	}()
	return config.Load(string(text), slog.New(slog.DiscardHandler))
}

// include adds the jobs of one of the scrape_config_files.
func (c Config) include(text []byte, dir string) error {
	var file config.ScrapeConfigs
	if err := yamlv2.UnmarshalStrict(text, &file); err != nil {
		return err
	}
	for _, job := range file.ScrapeConfigs {
		if err := job.Validate(c.loaded.GlobalConfig); err != nil {
			return err
		}
		if slices.ContainsFunc(c.loaded.ScrapeConfigs, func(other *config.ScrapeConfig) bool { return other.JobName == job.JobName }) {
			return fmt.Errorf("found multiple scrape configs with job name %q", job.JobName)
		}
		job.SetDirectory(dir)
		c.loaded.ScrapeConfigs = append(c.loaded.ScrapeConfigs, job)
	}
	return nil
}

// orDefault returns the loaded file, or Prometheus's defaults for the zero value.
func (c Config) orDefault() *config.Config {
	if c.loaded == nil {
		return &config.DefaultConfig
	}
	return c.loaded.Config
}

// JobNames returns the names of all jobs in the order of their files.
func (c Config) JobNames() (names []string) {
	for _, job := range c.orDefault().ScrapeConfigs {
		names = append(names, job.JobName)
	}
	return names
}

// Global returns the section global, whose defaults added jobs take too.
func (c Config) Global() *config.GlobalConfig { return &c.orDefault().GlobalConfig }

// RuleFiles returns the patterns of rule_files, joined to the file's folder.
func (c Config) RuleFiles() []string { return c.orDefault().RuleFiles }

// EvaluationInterval returns the interval of rule groups that name none.
func (c Config) EvaluationInterval() time.Duration {
	return time.Duration(c.orDefault().GlobalConfig.EvaluationInterval)
}

// RuleQueryOffset returns the query offset of rule groups that name none.
func (c Config) RuleQueryOffset() time.Duration {
	return time.Duration(c.orDefault().GlobalConfig.RuleQueryOffset)
}

// NameValidation returns which metric and label names are valid.
func (c Config) NameValidation() model.ValidationScheme {
	return c.orDefault().GlobalConfig.MetricNameValidationScheme
}

// Alerting returns the section alerting.
func (c Config) Alerting() config.AlertingConfig { return c.orDefault().AlertingConfig }

// LimitBodies bounds the bodies of the jobs that have no body_size_limit.
func (c Config) LimitBodies(bytes uint64) {
	if c.loaded == nil {
		return
	}
	limit := units.Base2Bytes(bytes)
	if c.loaded.GlobalConfig.BodySizeLimit == 0 {
		c.loaded.GlobalConfig.BodySizeLimit = limit
	}
	for _, job := range c.loaded.ScrapeConfigs {
		if job.BodySizeLimit == 0 {
			job.BodySizeLimit = limit
		}
	}
}

// AcceptLate lets a scraped sample be older than its series' newest, if it is no older
// than window: Prometheus's out_of_order_time_window.
func (c Config) AcceptLate(window time.Duration) {
	if c.loaded != nil {
		c.loaded.late = window
	}
}

// WarnOfIgnored lets an ignored part of a target file be no failure of its job, as in Prometheus. The log names the part.
func (c Config) WarnOfIgnored() {
	if c.loaded != nil {
		c.loaded.warnOfIgnored = true
	}
}

func (c Config) lateWindow() time.Duration {
	if c.loaded == nil {
		return 0
	}
	return c.loaded.late
}

// ExternalLabels returns the labels that go with what is given away.
func (c Config) ExternalLabels() map[string]string {
	if c.loaded == nil || c.loaded.GlobalConfig.ExternalLabels.IsEmpty() {
		return nil
	}
	all := map[string]string{}
	c.loaded.GlobalConfig.ExternalLabels.Range(func(l labels.Label) { all[l.Name] = l.Value })
	return all
}

// YAML returns the sections with all defaults, and secrets hidden; nothing for
// the zero value.
func (c Config) YAML() string {
	if c.loaded == nil {
		return ""
	}
	text, err := yamlv2.Marshal(struct {
		Global   config.GlobalConfig    `yaml:"global"`
		Alerting config.AlertingConfig  `yaml:"alerting,omitempty"`
		Rules    []string               `yaml:"rule_files,omitempty"`
		Files    []string               `yaml:"scrape_config_files,omitempty"`
		Jobs     []*config.ScrapeConfig `yaml:"scrape_configs,omitempty"`
	}{c.loaded.GlobalConfig, c.loaded.AlertingConfig, c.loaded.RuleFiles, c.loaded.jobFiles, c.loaded.ScrapeConfigs[:c.loaded.ownJobs]})
	if err != nil {
		return fmt.Sprintf("# the scrape configuration cannot be shown: %v\n", err)
	}
	return inAddress.ReplaceAllString(string(text), "${1}xxxxx@")
}

// Content describes the sections and all jobs, also those of other files, to compare two
// configurations. It leaves out the names of rule files, and secrets but those in addresses.
func (c Config) Content() string {
	loaded := c.orDefault()
	text, err := yamlv2.Marshal([]any{loaded.GlobalConfig, loaded.AlertingConfig, loaded.ScrapeConfigs})
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// inAddress finds passwords in addresses, which end at the last @ before the path: names
// may be those of mailboxes. Prometheus hides those of its own fields.
var inAddress = regexp.MustCompile(`(://[^\s:/?#]*:)[^\s/?#]+@`)

// scrapes reports whether there is any job, or may be in files.
func (c Config) scrapes() bool {
	return c.loaded != nil && len(c.loaded.ScrapeConfigs)+len(c.loaded.jobFiles) > 0
}

// discoveries returns how each job finds its targets.
func (c Config) discoveries(errs *discoveryErrors) (map[string]discovery.Configs, error) {
	jobs, err := c.loaded.GetScrapeConfigs()
	if err != nil {
		return nil, err
	}
	all := map[string]discovery.Configs{}
	for _, job := range jobs {
		all[job.JobName] = errs.watch(job.ServiceDiscoveryConfigs)
	}
	return all, nil
}

// none is a loaded configuration without jobs.
func none() (Config, error) { return Parse(nil, "", nil) }
