package config

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/varve-db/varve/retention"
)

const (
	timeMinSetting = "retention.min-time"
	widthsSetting  = "downsample.widths"
)

// unstated marks the settings of what is kept that no flag, variable or file states. Holding may
// raise only these. The zero value says that all are stated.
type unstated struct {
	time, timeMin, grace, policies, widths bool
	// timeDefault is retention.time for a new directory. It differs for an agent and under varve prometheus.
	timeDefault time.Duration
}

// noteUnstated marks the settings that stated denies, once r has its values.
func (r *Retention) noteUnstated(stated func(name string) bool) {
	r.unstated = unstated{
		time: !stated(retentionSetting), timeMin: !stated(timeMinSetting), grace: !stated(GraceSetting),
		policies: !stated(policiesKey), widths: !stated(widthsSetting), timeDefault: r.Time,
	}
}

// Holding returns o for a directory or cluster that keeps its data by kept. A default never shortens
// that: each unstated setting takes the value of kept, if that keeps more than the default.
// The result does not depend on an earlier call, so it follows a cluster whose settings change.
func (o Common) Holding(kept retention.Policy) Common {
	r := &o.Retention
	if r.unstated.time {
		r.Time = r.unstated.timeDefault
		if outlasts(kept.Keep, r.Time) {
			r.Time = kept.Keep
		}
	}
	if r.unstated.timeMin {
		r.TimeMin = kept.KeepMin
		if r.Time != 0 {
			r.TimeMin = min(r.TimeMin, r.Time)
		}
	}
	if r.unstated.grace {
		r.Grace = max(kept.Grace, Defaults().Retention.Grace)
	}
	if r.unstated.policies {
		// A policy that keeps less than retention.time is not held. Otherwise the old file could not undo it.
		longer := slices.DeleteFunc(slices.Clone(kept.Rules), func(rule retention.Rule) bool { return !outlasts(rule.Keep, r.Time) })
		r.Policies = nil
		if len(longer) > 0 {
			r.Policies = &longer
		}
	}
	if r.unstated.widths {
		o.Downsample = Downsample{}
		copy(o.Downsample.Widths[:], kept.Widths)
	}
	return o
}

// outlasts reports whether a retention of a is longer than one of b. Zero is for ever.
func outlasts(a, b time.Duration) bool { return b != 0 && (a == 0 || a > b) }

// Holding returns c with the settings of Common.Holding.
func (c Config) Holding(kept retention.Policy) Config {
	c = c.Obey(c.Common().Holding(kept))
	if c.Scrape.tsdb != nil {
		section := *c.Scrape.tsdb
		section.held = c.Retention.Time != c.Retention.unstated.timeDefault
		c.Scrape.tsdb = &section
		section.explain(&c)
	}
	return c
}

// Stated returns the settings as a JSON object, without those that are left to their default.
func (o Common) Stated() ([]byte, error) {
	values, defaults := o.Values(), Defaults().Common().Values()
	u := o.Retention.unstated
	for name, unstated := range map[string]bool{
		retentionSetting: u.time, timeMinSetting: u.timeMin, GraceSetting: u.grace, policiesKey: u.policies, widthsSetting: u.widths,
	} {
		if unstated && values[name] == defaults[name] {
			delete(values, name)
		}
	}
	return json.Marshal(values)
}

// ParseStated reads what Stated wrote. A setting that is missing is unstated.
func ParseStated(text []byte) (o Common, err error) {
	var values map[string]string
	if err := json.Unmarshal(text, &values); err != nil {
		return o, err
	}
	err = o.UnmarshalJSON(text)
	o.Retention.noteUnstated(func(name string) bool {
		_, stated := values[name]
		return stated
	})
	return o, err
}
