package lifetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	prommodel "github.com/prometheus/common/model"
)

// Times and durations are milliseconds.
const (
	second  int64 = 1000
	minute        = 60 * second
	hour          = 60 * minute
	day           = 24 * hour
	forever       = 100_000 * day
)

// widths has the width of each resolution. 45m does not divide 1h.
var widths = [...]int64{0, 5 * minute, 45 * minute, hour, 6 * hour}

// A resolution is an index into widths.
const (
	raw           = 0
	anyResolution = -1
)

// resolutions is a set of them.
type resolutions uint8

func only(r int) resolutions         { return 1 << r }
func (s resolutions) has(r int) bool { return s&only(r) != 0 }

// selector is a series selector, with the values of the label s that it selects.
type selector struct {
	text string
	ids  string
}

var (
	everything = selector{`{s=~".+"}`, "abcde"}
	selectors  = []selector{
		{`g`, "ab"}, {`{env="dev"}`, "bce"}, {`{__name__=~"billing_.*"}`, "d"}, // policies use these three
		{`g{env="prod"}`, "a"}, {`c_total`, "c"}, everything,
	}
)

func (s selector) selects(id string) bool { return strings.Contains(s.ids, id) }

// policy is a line of retention.policies.
type policy struct {
	tenant     string   // empty: all
	match      selector // zero: all
	resolution int
	keep       int64
}

// settings say what is kept.
type settings struct {
	time     int64
	policies []policy
	widths   resolutions
	months   bool
}

// policy returns the first policy that is about a series in a resolution.
func (s settings) policy(of *series, r int) policy {
	for _, p := range s.policies {
		if (p.tenant == "" || p.tenant == of.tenant) && (p.match.text == "" || p.match.selects(of.id)) &&
			(p.resolution == anyResolution || p.resolution == r) {
			return p
		}
	}
	return policy{resolution: anyResolution, keep: s.time}
}

func (s settings) keep(of *series, r int) int64 { return s.policy(of, r).keep }

// wanted returns the widths that are set, and those that a series' policies name.
func (s settings) wanted(of *series) resolutions {
	set := s.widths
	for r := raw + 1; r < len(widths); r++ {
		if s.policy(of, r).resolution == r {
			set |= only(r)
		}
	}
	return set
}

// named returns the widths that policies name.
func (s settings) named() (set resolutions) {
	for _, p := range s.policies {
		if p.resolution > raw {
			set |= only(p.resolution)
		}
	}
	return set
}

// String returns the settings as lines of a configuration file.
func (s settings) String() string {
	var made, policies []string
	for r, width := range widths {
		if s.widths.has(r) {
			made = append(made, duration(width))
		}
	}
	if len(made) == 0 {
		made = []string{"none"}
	}
	for _, p := range s.policies {
		policies = append(policies, p.String())
	}
	return fmt.Sprintf("downsample.widths: %q\nstorage.month-copies: %t\nretention.time: %s\nretention.policies: [%s]\n",
		strings.Join(made, ","), s.months, duration(s.time%forever), strings.Join(policies, ", "))
}

func (p policy) String() string {
	text := "{"
	if p.tenant != "" {
		text += "tenant: " + p.tenant + ", "
	}
	if p.match.text != "" {
		text += "match: '" + p.match.text + "', "
	}
	if p.resolution == raw {
		text += "resolution: raw, "
	} else if p.resolution > raw {
		text += "resolution: " + duration(widths[p.resolution]) + ", "
	}
	if p.keep == forever {
		return text + "keep: forever}"
	}
	return text + "keep: " + duration(p.keep) + "}"
}

func duration(ms int64) string {
	return prommodel.Duration(time.Duration(ms) * time.Millisecond).String()
}

func moment(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.999") }

// dice draws a life.
type dice struct{ *rand.Rand }

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

// firstSettings are mostly those of the manual: few samples, and windows for long.
func (d dice) firstSettings(tenants []string) settings {
	s := settings{time: pick(d, 3*day, 90*day, 400*day, 400*day, forever), widths: d.widths(), months: d.chance(80)}
	if d.chance(60) {
		s.policies = []policy{{resolution: raw, keep: pick(d, hour, 2*day, 3*day, 10*day)}}
	}
	for range d.IntN(3) {
		s.policies = slices.Insert(s.policies, 0, d.policy(s, tenants))
	}
	return s
}

// changed returns s with one change. Only a restart changes the widths.
func (d dice) changed(s settings, tenants []string, restart bool) settings {
	s.policies = slices.Clone(s.policies)
	n := len(s.policies)
	switch roll := d.IntN(100); {
	case restart && d.chance(60):
		s.widths = d.widths()
	case roll < 15:
		s.time = pick(d, 3*day, 10*day, 90*day, 400*day, forever)
	case roll < 20:
		s.months = !s.months
	case roll < 50 && n > 0:
		p := &s.policies[d.IntN(n)]
		p.keep = d.keep(p.resolution)
	case roll < 70 && n > 0, n > 3:
		i := d.IntN(n)
		s.policies = slices.Delete(s.policies, i, i+1)
	default:
		s.policies = slices.Insert(s.policies, d.IntN(n+1), d.policy(s, tenants))
	}
	return s
}

func (d dice) widths() (set resolutions) {
	for range pick(d, 0, 1, 1, 1, 2, 2, 2, 2) {
		set |= only(pick(d, 1, 1, 1, 2, 3, 3, 3, 4))
	}
	return set
}

func (d dice) policy(s settings, tenants []string) policy {
	p := policy{resolution: pick(d, anyResolution, anyResolution, raw, raw, 1, 3, 3, 4)}
	if p.resolution > raw && !s.widths.has(p.resolution) && d.chance(70) {
		p.resolution = raw // leave some policies for windows that nobody makes
	}
	if len(tenants) > 1 && d.chance(30) {
		p.tenant = pick(d, tenants...)
	}
	if d.chance(50) || p.resolution == anyResolution && p.tenant == "" {
		p.match = pick(d, selectors[:3]...)
	}
	p.keep = d.keep(p.resolution)
	return p
}

func (d dice) keep(resolution int) int64 {
	if resolution > raw {
		return pick(d, 2*day, 10*day, 40*day, 730*day, 730*day, forever)
	}
	return pick(d, hour, 30*hour, 2*day, 3*day, 10*day, 40*day, 400*day, forever)
}
