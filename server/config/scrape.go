package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/ingest/scrape"
)

// Scrape is what the node fetches itself, and by which rules it changes
// what comes in through any door.
type Scrape struct {
	StartTimestamps                                bool
	SynthesizeStarts, PreferProtobuf, ExtraMetrics bool
	// LateWindow is how old a sample may be that is older than its series' newest.
	LateWindow time.Duration
	// Strict refuses a configuration of which a part would be left out.
	Strict bool
	// AutoReload follows the files without being asked.
	AutoReload AutoReload
	// Forward is a section of its own, with settings and keys.
	Forward Forward
	// Jobs and Relabel stand in the file, in sections that are no settings.
	Jobs    scrape.Config
	Relabel relabel.Rules
	omitted *omissions
	tsdb    *tsdbSection // nil: the file has none
	places  *omissions   // of all jobs and sets of Alertmanagers, without reasons

	placeholders string // a warning in each line, which keeps Config comparable
	asPrometheus bool   // An ignored part of a file is only a warning.
}

func (s *Scrape) settings() []Setting {
	return []Setting{
		{Name: "scrape.start-timestamps", Default: "false", Help: "Store the start times of counters with their samples, if scraped targets report them. OpenMetrics's _created series are then dropped.",
			value: boolValue{&s.StartTimestamps}},
		{Name: "scrape.synthesize-start-timestamps", Default: "false", value: boolValue{&s.SynthesizeStarts},
			Help: "Let a scraped counter without a start timestamp count from its first scrape. The first sample is not stored, and is subtracted from the later ones."},
		{Name: "scrape.prefer-protobuf", Default: "false", value: boolValue{&s.PreferProtobuf},
			Help: "Ask targets for protobuf first, unless the file sets scrape_protocols. Many targets report start timestamps only in protobuf."},
		{Name: "scrape.extra-metrics", Default: "false", value: boolValue{&s.ExtraMetrics},
			Help: "The default of extra_scrape_metrics in the file."},
		{Name: lateWindowSetting, Default: "0", Live: true, Help: "Maximum age of a scraped sample that is out of order; 0 refuses all such samples. Prometheus's storage.tsdb.out_of_order_time_window sets it too.",
			value: durationValue{&s.LateWindow}},
		{Name: "config.strict", Default: "false", Help: "Refuse to start or reload if a part of the configuration would be left out: a section that only Prometheus has, a kind of discovery that this build lacks, a broken rule file.",
			Live: true, value: boolValue{&s.Strict}},
		{Name: autoReloadSetting, Default: "false", value: boolValue{&s.AutoReload.On},
			Help: "Reload when the configuration file, its rule files, its scrape_config_files or the Alertmanager's files change."},
		{Name: autoReloadIntervalSetting, Default: "30s", value: durationValue{&s.AutoReload.Interval},
			Help: "How often config.auto-reload reads the files."},
	}
}

func (s *Scrape) validate(c *Config) error {
	errs := []error{within(autoReloadIntervalSetting, s.AutoReload.Interval, time.Second, 24*time.Hour)}
	for _, o := range c.Omitted() {
		if isTSDB(o) && s.tsdb != nil && s.tsdb.held {
			continue // the file was judged when it was loaded; a folder's history is not its fault
		}
		errs = append(errs, check(!s.Strict, "%s; config.strict forbids leaving it out", o))
	}
	return errors.Join(errs...)
}

func (s *Scrape) keys() []string {
	return slices.AppendSeq(slices.Concat(scrape.Keys(), otlpKeyNames(), []string{relabel.Key}), maps.Keys(foreignSections))
}

func (s *Scrape) read(path string, document []byte) error {
	scrapeErr := s.readJobs(path, document)
	text, relabelErr := only(path, document, relabel.Key)
	if text != nil {
		s.Relabel, relabelErr = relabel.Parse(text)
	}
	return errors.Join(scrapeErr, atLines(path, relabelErr))
}

// readJobs reads Prometheus's sections, less the parts that are left out.
func (s *Scrape) readJobs(path string, document []byte) error {
	text, err := s.prune(path, document)
	if err != nil {
		return err
	}
	if text, err = only(path, text, scrape.Keys()...); text == nil {
		return err
	}
	s.Jobs, err = scrape.Parse(text, filepath.Dir(path), s.readJobFile)
	if s.asPrometheus {
		s.Jobs.WarnOfIgnored()
	}
	var included *scrape.FileError
	if errors.As(err, &included) {
		return atLines(included.Path, included.Err)
	}
	return atLines(path, err)
}

// readJobFile returns one of the scrape_config_files, less the parts that are left out.
func (s *Scrape) readJobFile(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if text, err = s.readAll(path, text); err != nil {
		return nil, err
	}
	return s.prune(path, text)
}

func (s *Scrape) write(to *document) {
	to.rest.WriteString(s.Jobs.YAML() + s.Relabel.YAML())
}

var (
	atLine       = regexp.MustCompile(`^(?:yaml: )?line (\d+): (.*)`)
	unknownField = regexp.MustCompile(`field (\S+) (not found|already set) in type .*`)
)

// atLines says errors of the YAML package as the other errors of a file are said.
func atLines(path string, err error) error {
	if err == nil {
		return nil
	}
	var all []error
	for line := range strings.SplitSeq(err.Error(), "\n") {
		line = strings.TrimSpace(line)
		switch m := atLine.FindStringSubmatch(line); {
		case m != nil:
			text := unknownField.ReplaceAllStringFunc(m[2], func(s string) string {
				f := unknownField.FindStringSubmatch(s)
				if f[2] == "not found" {
					return fmt.Sprintf("unknown field %q%s", f[1], vmagentKeys[f[1]])
				}
				return fmt.Sprintf("field %q is set twice", f[1])
			})
			all = append(all, fmt.Errorf("%s:%s: %s", path, m[1], text))
		case line != "" && line != "yaml: unmarshal errors:":
			all = append(all, fmt.Errorf("%s: %s", path, strings.TrimPrefix(line, "yaml: ")))
		}
	}
	return errors.Join(all...)
}
