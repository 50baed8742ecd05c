package config

import (
	"errors"
	"fmt"
	"os"
	"time"
)

const autoReloadSetting, autoReloadIntervalSetting = "config.auto-reload", "config.auto-reload-interval"

// AutoReload says whether and how often a node looks for changes of its files.
type AutoReload struct {
	On       bool
	Interval time.Duration
}

// Fingerprint differs when a setting, a section or a file that they name differs. It reads the files.
func (c Config) Fingerprint() string {
	return Digest(fmt.Sprint(c.Values(), c.Common().Values(), c.Compared(), c.RuleFileNames(), c.Omitted(), c.fileDigests()))
}

// fileDigests covers the secrets that the sections hide. It has the configuration file and each file with a job, by path.
func (c Config) fileDigests() map[string]string {
	digests := map[string]string{c.File: ""}
	for _, place := range c.Scrape.places.all() {
		digests[place.File] = ""
	}
	for path := range digests {
		text, _ := os.ReadFile(path) // Load reports a file that cannot be read.
		digests[path] = Digest(string(text))
	}
	return digests
}

var (
	// ErrBlank keeps a file that is being written from putting all settings back: it is cut first.
	ErrBlank = errors.New("the file is empty, which would put all settings back: write {} if that is meant")
	// ErrUnlimited keeps a file that was cut from lifting the limits of all tenants.
	ErrUnlimited = errors.New("the section limits is missing, which would lift all limits: write limits: {} if that is meant")
)

// Change is a setting that a reload finds with another value.
type Change struct {
	Setting
	Before, Wanted string
}

// Follow returns c with what a running node takes over from wanted, and all settings
// that differ. Those that are not Live keep their value.
func (c Config) Follow(wanted Config) (Config, []Change, error) {
	if wanted.Blank && !c.Blank {
		return c, nil, fmt.Errorf("%s: %w", wanted.File, ErrBlank)
	}
	if wanted.Tenants.Limits == nil && c.Tenants.Limits != nil {
		return c, nil, fmt.Errorf("%s: %w", wanted.File, ErrUnlimited)
	}
	if err := c.Scrape.Forward.follow(wanted.Scrape.Forward); err != nil {
		return c, nil, err
	}
	wanted = wanted.Holding(c.Common().Policy())
	c.Blank = wanted.Blank
	c.Storage.overruled = wanted.Storage.overruled
	c.Scrape.Jobs, c.Scrape.Relabel, c.Scrape.omitted = wanted.Scrape.Jobs, wanted.Scrape.Relabel, wanted.Scrape.omitted
	c.Scrape.places, c.Scrape.tsdb = wanted.Scrape.places, wanted.Scrape.tsdb
	c.Scrape.placeholders = wanted.Scrape.placeholders
	c.Tenants.Limits, c.Retention.Policies = wanted.Tenants.Limits, wanted.Retention.Policies
	c.Alertmanager.follow(wanted.Alertmanager)
	var changes []Change
	after := wanted.Values()
	for _, s := range c.settings() {
		change := Change{s, s.value.String(), after[s.Name]}
		if change.Before == change.Wanted {
			continue
		}
		if s.Live {
			if err := s.value.Set(change.Wanted); err != nil {
				return c, changes, fmt.Errorf("%s: %w", s.Name, err)
			}
		}
		changes = append(changes, change)
	}
	c.Retention.unstated = wanted.Retention.unstated
	return c, changes, c.Validate()
}
