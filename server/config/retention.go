package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"go.yaml.in/yaml/v3"

	"github.com/varve-db/varve/retention"
)

// Retention is how long samples are kept. Zero means no bound.
type Retention struct {
	Time time.Duration
	Size uint64 // bytes
	// TimeMin is the age up to which nothing goes for its size.
	TimeMin time.Duration
	// Grace is how long data stays on disk that only earlier settings keep; 0: not at all.
	Grace time.Duration
	// Policies stand in the file only; nil: there are none.
	Policies *retention.Rules

	unstated unstated
}

// GraceSetting is the name of Retention.Grace.
const GraceSetting = "retention.grace"

const graceDefault = "1d"

// Policy returns the settings as retention takes them.
func (o Common) Policy() retention.Policy {
	r := o.Retention
	p := retention.Policy{Keep: r.Time, BytesMax: r.Size, KeepMin: r.TimeMin, Grace: r.Grace, Widths: o.Downsample.List()}
	if r.Policies != nil {
		p.Rules = *r.Policies
	}
	return p
}

// RetentionWarnings names the policies that cannot keep what they say, with their lines, and the Slips.
func (c Config) RetentionWarnings() (all []string) {
	for _, f := range c.Common().Flaws() {
		all = append(all, fmt.Sprintf("%s:%d: %s", c.File, f.Line, f.Text))
	}
	return append(all, c.Slips()...)
}

// StrictRetention returns an error for each policy about windows that nobody makes, if config.strict
// is set. Only check-config asks: a server starts with such a policy.
func (c Config) StrictRetention() error {
	var errs []error
	for _, f := range c.Common().Flaws() {
		errs = append(errs, check(!c.Scrape.Strict || !f.Unmade, "%s:%d: %s; config.strict forbids such a policy", c.File, f.Line, f.Text))
	}
	return errors.Join(errs...)
}

func (r *Retention) settings() []Setting {
	return []Setting{
		{Name: "retention.time", Default: "90d", Live: true, Help: "Retention of series that match no policy; 0 keeps them for ever. If it is not set, a data directory keeps the longer retention that it had.",
			value: durationValue{&r.Time}},
		{Name: "retention.size", Default: "0", Live: true, Help: "Disk space for all compacted samples. Above it, the oldest partitions are dropped. An unusually large drop waits for retention.grace. 0 sets no bound. A number below 1MiB needs a unit.",
			value: retentionSizeValue{sizeValue{&r.Size}}},
		{Name: timeMinSetting, Default: "0", Live: true, Help: "Age up to which nothing is dropped for retention.size.",
			value: durationValue{&r.TimeMin}},
		{Name: GraceSetting, Default: graceDefault, Live: true, Help: "How long data stays on disk after retention is shortened, or before an unusually large drop for retention.size. Raise the retention within that time to keep the data. 0 drops it at once, and makes retention.size a hard bound.",
			value: durationValue{&r.Grace}},
	}
}

// policiesKey is the one key among the settings of the file that has a list:
//
//	retention:
//	  time: 90d
//	  policies:
//	    - {tenant: team-a, match: ['{env="dev"}'], keep: 7d}
const policiesKey = "retention.policies"

func (r *Retention) keys() []string { return []string{policiesKey} }

func (r *Retention) read(path string, document []byte) error {
	var root yaml.Node
	if yaml.Unmarshal(document, &root) != nil || len(root.Content) == 0 {
		return nil // parseYAML says what is wrong
	}
	n := findKey(root.Content[0], policiesKey)
	if n == nil || n.Tag == "!!null" { // Only [] states that there are no policies.
		return nil
	}
	list, err := retention.Parse(path, n)
	r.Policies = &list
	return err
}

func (r *Retention) write(to *document) {
	if r.Policies == nil {
		return
	}
	var list any
	if err := yaml.Unmarshal([]byte(r.Policies.YAML("")), &list); err != nil {
		panic(fmt.Sprintf("what rules write is YAML: %v", err))
	}
	to.put(policiesKey, list)
}

// findKey finds the value of a dotted key, which may be nested.
func findKey(n *yaml.Node, name string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i].Value, n.Content[i+1]
		if key == name {
			return value
		}
		if rest, ok := strings.CutPrefix(name, key+"."); ok {
			if found := findKey(value, rest); found != nil {
				return found
			}
		}
	}
	return nil
}

func (r *Retention) validate(c *Config) error {
	width := c.Storage.PartitionWidth
	return errors.Join(
		check(r.Time == 0 || r.Time >= width,
			"retention.time is %s, shorter than one partition (storage.partition-width=%s): keep at least as long, or make partitions narrower",
			model.Duration(r.Time), model.Duration(width)),
		check(r.Time == 0 || r.TimeMin <= r.Time, "retention.min-time is %s, longer than retention.time (%s) keeps anything",
			model.Duration(r.TimeMin), model.Duration(r.Time)),
	)
}
