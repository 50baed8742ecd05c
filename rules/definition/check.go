package definition

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"
)

// FileReport is what CheckFiles found in one file. Warnings are about valid rules that may not
// do what their author expects. Notes are warnings that fail no strict check.
type FileReport struct {
	Path            string
	Groups, Rules   int
	Errors          []error
	Warnings, Notes []string
}

// CheckFiles checks the rule files that match the patterns, as one set.
func (p Parser) CheckFiles(patterns []string) []FileReport {
	files := p.Files(patterns)
	l := linter{recorded: map[string][]place{}, seen: map[string]bool{}}
	replaced := Replaced{}
	for _, f := range files {
		replaced.Note(f.Groups...)
		for _, g := range f.Groups {
			for i, r := range g.Rules {
				if r.Record != "" && !isBuiltin(g.Source) { // The built-in recordings are meant for other groups.
					l.recorded[r.Record] = append(l.recorded[r.Record], place{g.Source, g.Name, i, g.CatchesUp()})
				}
			}
		}
	}
	reports := make([]FileReport, len(files))
	for i, f := range files {
		report := FileReport{Path: f.Path, Groups: len(f.Groups), Errors: f.faults(), Warnings: f.Warnings}
		for _, g := range f.Groups {
			g = *replaced.Trim(&g)
			if err := g.CheckReplacement(); err != nil {
				report.Warnings = append(report.Warnings, err.Error())
			}
			report.Rules += len(g.Rules)
			for j := range g.Rules {
				rule := fmt.Sprintf("group %q, rule %d, %q: ", g.Name, j+1, g.RuleName(j))
				for _, warning := range l.warnings(g, j) {
					report.Warnings = append(report.Warnings, rule+warning)
				}
				if g.Inputs[j].DiffersAsQuery {
					report.Notes = append(report.Notes, rule+DiffersAsQuery)
				}
				for _, note := range p.miscounts(g, j) {
					if g.CatchesUp() {
						report.Warnings = append(report.Warnings, rule+note)
					} else {
						report.Notes = append(report.Notes, rule+note)
					}
				}
			}
		}
		reports[i] = report
	}
	return reports
}

// RuleName returns the name of rule i.
func (g Group) RuleName(i int) string { return cmp.Or(g.Rules[i].Alert, g.Rules[i].Record) }

// RuleLabels returns the labels of rule i, with those of the group.
func (g Group) RuleLabels(i int) labels.Labels {
	return promrules.FromMaps(g.Labels, g.Rules[i].Labels)
}

// place is where a rule stands.
type place struct {
	source, group string
	index         int
	lags          bool // Its group has catch_up.
}

type linter struct {
	recorded map[string][]place // by metric
	seen     map[string]bool    // by name and labels
}

var valueInTemplate = regexp.MustCompile(`\{\{[^}]*(\$value|\.Value)\b`)

func (l linter) warnings(g Group, i int) (warnings []string) {
	identity := g.RuleName(i) + g.RuleLabels(i).String()
	if l.seen[identity] {
		warnings = append(warnings, "an earlier rule has the same name and labels, so their results may collide")
	}
	l.seen[identity] = true
	g.RuleLabels(i).Range(func(label labels.Label) {
		if g.Rules[i].Alert != "" && valueInTemplate.MatchString(label.Value) {
			warnings = append(warnings, fmt.Sprintf("label %q depends on the value, and each change starts a new alert: use an annotation", label.Name))
		}
	})
	for _, p := range l.recorded[g.Rules[i].Record] {
		if g.CatchesUp() && (p.source != g.Source || p.group != g.Name) {
			warnings = append(warnings, fmt.Sprintf("group %q records the same metric: with catch_up, both rules must be in one group", p.group))
		}
	}
	for _, metric := range g.Inputs[i].Metrics {
		places := l.recorded[metric]
		own := slices.IndexFunc(places, func(p place) bool { return p.source == g.Source && p.group == g.Name })
		switch {
		case own >= 0 && places[own].index > i:
			warnings = append(warnings, fmt.Sprintf("a later rule records %s, so this rule reads the previous round's value", metric))
		case own < 0 && len(places) > 0 && places[0].lags && g.CatchesUp():
			warnings = append(warnings,
				fmt.Sprintf("group %q records %s: with catch_up, both rules must be in one group", places[0].group, metric))
		case own < 0 && len(places) > 0 && places[0].lags:
			warnings = append(warnings,
				fmt.Sprintf("group %q records %s with catch_up, so it is absent while that group lags", places[0].group, metric))
		case own < 0 && len(places) > 0:
			warnings = append(warnings, fmt.Sprintf("group %q records %s, so its value may be one interval old", places[0].group, metric))
		}
	}
	return warnings
}
