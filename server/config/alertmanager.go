package config

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/alertmanager"
)

// Alertmanager configures the embedded Alertmanager.
type Alertmanager struct {
	File        string // empty: it is off
	Retention   time.Duration
	AlertsMax   int
	SilencesMax int
	// Loaded is what File says; nil without one.
	Loaded  *alertmanager.Config
	omitted *omissions
}

func (a *Alertmanager) settings() []Setting {
	return []Setting{
		{Name: "alertmanager.config.file", Default: "", Help: "An alertmanager.yml with routes and receivers. It enables the embedded Alertmanager, and is read again at a reload.",
			value: textValue{&a.File}},
		{Name: "alertmanager.retention", Default: "5d", Help: "How long expired silences and the notification log are kept. It must exceed the longest repeat_interval.",
			value: durationValue{&a.Retention}},
		{Name: "alertmanager.max-alerts", Default: "50000", Help: "Maximum number of alerts in the embedded Alertmanager for one tenant, at 2 KiB each on average. It refuses further ones.",
			value: countValue{&a.AlertsMax}},
		{Name: "alertmanager.max-silences", Default: "10000", Help: "Maximum number of silences per tenant, including expired ones.",
			value: countValue{&a.SilencesMax}},
	}
}

// alertsMax keeps the log entry of the largest group below the size of a cluster's log entry.
const alertsMax = 250_000

func (a *Alertmanager) validate(*Config) error {
	return errors.Join(
		within("alertmanager.retention", a.Retention, time.Hour, 10*365*24*time.Hour),
		check(a.AlertsMax > 0 && a.AlertsMax <= alertsMax, "alertmanager.max-alerts is %d: use 1 to %d", a.AlertsMax, alertsMax),
		check(a.SilencesMax > 0, "alertmanager.max-silences is %d: use at least 1", a.SilencesMax),
	)
}

// foreignAlertmanagerSections are the keys of Alertmanager's file that Varve leaves out.
var foreignAlertmanagerSections = map[string]string{
	"tracing":        "Varve sends no traces",
	"event_recorder": "the embedded Alertmanager records no events",
}

// load reads File, once the settings are filled.
func (a *Alertmanager) load(readFile func(path string) ([]byte, error), readAll func(string, []byte) ([]byte, error)) error {
	if a.File == "" {
		return nil
	}
	text, err := readFile(a.File)
	if err != nil {
		return fmt.Errorf("read alertmanager.config.file: %w", err)
	}
	if text, err = readAll(a.File, text); err != nil {
		return err
	}
	var parsed yaml.Node
	if yaml.Unmarshal(text, &parsed) == nil && len(parsed.Content) > 0 { // else Parse says what is wrong
		a.omitted = a.omitted.with(a.File, cutSections(parsed.Content[0], "", foreignAlertmanagerSections))
		if text, err = expand(a.File, parsed.Content[0]); err != nil {
			return err
		}
	}
	if a.Loaded, err = alertmanager.Parse(text, filepath.Dir(a.File)); err != nil {
		return atLines(a.File, err)
	}
	var found []Omission
	for _, f := range a.Loaded.TemplateFaults() {
		found = append(found, Omission{Name: "templates", Line: f.Line, Reason: f.Text, FailsCheck: true})
	}
	a.omitted = a.omitted.with(a.File, found)
	return nil
}

// follow takes over the content of the file. Another file needs a restart.
func (a *Alertmanager) follow(wanted Alertmanager) {
	if wanted.File == a.File {
		a.Loaded, a.omitted = wanted.Loaded, wanted.omitted
	}
}

// UnheardWarning is what to say if AlertsUnheard holds.
const UnheardWarning = "alerting rules notify nobody: set alertmanager.config.file, or name an Alertmanager in the section alerting"

// HasAlertmanager reports whether the embedded Alertmanager or an external one is configured.
func (c Config) HasAlertmanager() bool {
	return c.Alertmanager.Loaded != nil || len(c.Scrape.Jobs.Alerting().AlertmanagerConfigs) > 0
}

// AlertsUnheard reports whether the rule files have an alerting rule, and no Alertmanager is configured.
func (c Config) AlertsUnheard() bool {
	if c.HasAlertmanager() {
		return false
	}
	for _, f := range c.RuleParser().Files(c.RuleFiles()) {
		for _, g := range f.Groups {
			for _, r := range g.Rules {
				if r.Alert != "" {
					return true
				}
			}
		}
	}
	return false
}
