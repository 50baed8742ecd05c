package config

import (
	"errors"
	"fmt"
)

var (
	// ErrBlank keeps a file that is being written from putting all settings back,
	// retention among them: it is cut first.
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
	wanted = wanted.Holding(c.Retention.Time)
	c.Blank = wanted.Blank
	c.Scrape.Jobs, c.Scrape.Relabel, c.Scrape.omitted = wanted.Scrape.Jobs, wanted.Scrape.Relabel, wanted.Scrape.omitted
	c.Scrape.places, c.Scrape.tsdb = wanted.Scrape.places, wanted.Scrape.tsdb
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
	return c, changes, c.Validate()
}
