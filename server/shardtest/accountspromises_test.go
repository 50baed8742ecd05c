package shardtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
)

// This file is the oracle of the stories that change settings. It follows RETENTION.md and DOWNSAMPLING.md sample by
// sample, and uses none of Varve's code.

const (
	// A resolution is the length of a downsampled window, or one of these two.
	rawResolution, anyResolution time.Duration = 0, -1

	keptForever = 100 * 365 * aDay
	// teamTenant has the group of the same name. The other groups belong to the default tenant.
	teamTenant = "team"
)

var storyResolutions = []time.Duration{rawResolution, 5 * time.Minute, time.Hour}

// storeSettings are the settings that can delete or hide stored samples.
type storeSettings struct {
	time, minTime, grace time.Duration
	// prometheusTime is written in the section storage.tsdb, in place of retention.time.
	prometheusTime time.Duration
	size           int
	policies       []storePolicy
	widths         []time.Duration
	archivePrefix  string // empty: no archive
	archiveAfter   time.Duration
	fullDisk       bool
	noMonthCopies  bool
	readsRaw       bool
}

// storePolicy applies to all series if its group is empty.
type storePolicy struct {
	group            string
	resolution, keep time.Duration
}

// spell writes a duration, or a setting's word for keptForever.
func spell(d time.Duration, forever string) string {
	if d == keptForever {
		return forever
	}
	return model.Duration(d).String()
}

func resolutionName(resolution time.Duration) string {
	if resolution == rawResolution {
		return "raw"
	}
	return model.Duration(resolution).String()
}

func (p storePolicy) String() string {
	text := "keep: " + spell(p.keep, "forever")
	if p.group == teamTenant {
		text += ", tenant: " + teamTenant
	} else if p.group != "" {
		text += fmt.Sprintf(", match: '{g=%q}'", p.group)
	}
	if p.resolution != anyResolution {
		text += ", resolution: " + resolutionName(p.resolution)
	}
	return "{" + text + "}"
}

// values returns the settings as YAML, by their names.
func (s storeSettings) values() map[string]string {
	var policies, widths []string
	for _, p := range s.policies {
		policies = append(policies, p.String())
	}
	for _, width := range s.widths {
		widths = append(widths, model.Duration(width).String())
	}
	all := map[string]string{
		"retention.size":       fmt.Sprint(s.size>>10, "KiB"),
		"retention.min-time":   model.Duration(s.minTime).String(),
		"retention.grace":      model.Duration(s.grace).String(),
		"retention.policies":   "[" + strings.Join(policies, ", ") + "]",
		"downsample.widths":    "none",
		"storage.month-copies": fmt.Sprint(!s.noMonthCopies),
		"storage.disk-reserve": "0",
	}
	if s.prometheusTime > 0 {
		all["storage.tsdb"] = fmt.Sprintf("{retention: {time: %s}}", model.Duration(s.prometheusTime))
	} else {
		all["retention.time"] = spell(s.time, "0")
	}
	if widths != nil {
		all["downsample.widths"] = strings.Join(widths, ",")
	}
	if s.archivePrefix != "" {
		all["archive.to"] = storyBucketURL + s.archivePrefix
		all["archive.after"] = spell(s.archiveAfter, "never")
	}
	if s.fullDisk {
		all["storage.disk-reserve"] = fmt.Sprint(2 * storyDiskFree)
	}
	if s.readsRaw {
		all["query.max-source-resolution"] = "raw"
	}
	return all
}

// differences names the settings that have another value in next.
func (s storeSettings) differences(next storeSettings) []string {
	before, after := s.values(), next.values()
	both := maps.Clone(before)
	maps.Copy(both, after)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(both)), func(name string) bool { return before[name] == after[name] })
}

// expiry applies the first matching policy, or else retention.time.
func (s storeSettings) expiry(b *booking, resolution time.Duration) time.Time {
	for _, p := range s.policies {
		matches := p.group == "" || p.group == b.group
		if matches && (p.resolution == anyResolution || p.resolution == resolution) {
			return time.UnixMilli(b.time).Add(p.keep)
		}
	}
	return time.UnixMilli(b.time).Add(s.time)
}

// keeps reports whether the settings keep a sample in a resolution. If its windows do not exist, finer data has to
// stay in their place, but only for a resolution that the settings name.
func (s storeSettings) keeps(p *promise, resolution time.Duration) bool {
	inPolicy := slices.ContainsFunc(s.policies, func(one storePolicy) bool {
		ofOtherTenant := one.group == teamTenant && p.group != teamTenant
		return one.resolution == resolution && !ofOtherTenant
	})
	named := inPolicy || slices.Contains(s.widths, resolution)
	return (named || p.stored[resolution]) && time.Now().Before(s.expiry(p.booking, resolution))
}

// promise says in which resolutions a store has to be able to return a sample. The store may have more.
type promise struct {
	*booking
	owed map[time.Duration]bool
	// stored has the resolutions that certainly exist as such.
	stored map[time.Duration]bool
}

func (p *promise) day() time.Time { return time.UnixMilli(p.time).UTC().Truncate(aDay) }

// promises has a promise for each sample, and the settings that count.
type promises struct {
	all     []*promise
	current storeSettings
	// earlier has the settings whose grace runs.
	earlier []replacedSettings
}

type replacedSettings struct {
	storeSettings
	at time.Time
}

func (ps *promises) add(b *booking) {
	raw := map[time.Duration]bool{rawResolution: true}
	ps.all = append(ps.all, &promise{booking: b, owed: raw, stored: maps.Clone(raw)})
}

// binding returns the current settings, and those whose grace runs.
func (ps *promises) binding() []storeSettings {
	all := []storeSettings{ps.current}
	for _, s := range ps.earlier {
		all = append(all, s.storeSettings)
	}
	return all
}

func (ps *promises) change(next storeSettings) {
	ps.earlier = append(ps.earlier, replacedSettings{ps.current, time.Now()})
	ps.current = next
	ps.update()
}

// update follows the clock and the settings. A sample is owed in a coarser resolution before it expires in a finer one.
func (ps *promises) update() {
	ps.earlier = slices.DeleteFunc(ps.earlier, func(s replacedSettings) bool {
		return ps.current.fullDisk || time.Since(s.at) >= ps.current.grace
	})
	binding := ps.binding()
	for _, p := range ps.all {
		if ps.current.archivePrefix != "" && time.Since(p.day().Add(aDay)) >= ps.current.archiveAfter {
			p.archived = true
		}
		hasSource := false
		for _, resolution := range storyResolutions {
			hasSource = hasSource || p.owed[resolution]
			if hasSource && ps.current.keeps(p, resolution) {
				p.owed[resolution] = true
			}
			if !slices.ContainsFunc(binding, func(s storeSettings) bool { return s.keeps(p, resolution) }) {
				delete(p.owed, resolution)
				delete(p.stored, resolution)
			}
		}
	}
}

// noteDownsampling says that all past days on the disks have their windows. Archived days get no new ones.
func (ps *promises) noteDownsampling() {
	for _, p := range ps.all {
		downsampled := !p.archived && time.Since(p.day()) > aDay
		for _, width := range ps.current.widths {
			if downsampled && p.owed[width] && ps.current.keeps(p, width) {
				p.stored[width] = true
			}
		}
	}
}

// readable reports whether a query in a resolution has to return a sample.
func (ps *promises) readable(p *promise, resolution time.Duration) bool {
	return slices.ContainsFunc(storyResolutions, func(source time.Duration) bool {
		return source <= resolution && p.owed[source] && ps.current.keeps(p, source)
	})
}

// expect tells the ledger what a query in a resolution has to return, and what it must not.
func (ps *promises) expect(resolution time.Duration) {
	for _, p := range ps.all {
		p.excuse = ""
		if !ps.readable(p, resolution) {
			p.excuse = "it has expired once"
		}
		p.expires = ps.current.expiry(p.booking, rawResolution)
		for _, source := range storyResolutions {
			if at := ps.current.expiry(p.booking, source); resolution != rawResolution && at.After(p.expires) {
				p.expires = at
			}
		}
	}
}
