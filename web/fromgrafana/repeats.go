package fromgrafana

import (
	"cmp"
	"slices"
	"strings"

	"github.com/varve-db/varve/web/views"
)

// repeatedSuffix ends the name of a second menu. The web UI knows the menu by it,
// and offers only the values that the first menu has chosen.
const repeatedSuffix = "_repeated"

// settleRepeats shows each repeated panel once, with a menu that takes a single value.
// So the panel equals one of Grafana's copies, and adds up no values that Grafana keeps apart.
func (c *conversion) settleRepeats(drafts []*panelDraft) {
	usedElsewhere := map[string]bool{}
	for _, v := range c.view.Variables {
		for _, name := range referredNames(v.Match + " " + v.Regex) {
			usedElsewhere[name] = true
		}
	}
	repeated := map[string][]*panelDraft{}
	for _, p := range drafts {
		names := referredNames(strings.Join(p.out.Queries, " "))
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if p.in.text("repeat") == name || slices.Contains(p.section.repeats, name) {
				repeated[name] = append(repeated[name], p)
			} else {
				usedElsewhere[name] = true
			}
		}
	}
	for _, v := range c.view.Variables {
		in := c.declared[v.Name]
		lostMenu := v.Kind == views.KindText && (in.flag("multi") || in.flag("includeAll"))
		if !v.Multiple && !lostMenu || len(repeated[v.Name]) == 0 {
			continue
		}
		menu, ok := c.singleMenu(v, usedElsewhere[v.Name])
		for _, p := range repeated[v.Name] {
			if !ok {
				p.changes.addf("It shows all chosen values of %s together. Grafana repeats the panel for each value.", v.Name)
				continue
			}
			notes := &p.redrawings
			if p.out.Layout != "" { // One calm number or table would hide a red one of another value.
				notes = &p.changes
			}
			notes.addf("It shows one value of the menu %q. Grafana repeats the panel for each value.", cmp.Or(menu.Title, menu.Name))
			if menu.Name != v.Name {
				p.renameVariable(v.Name, menu.Name)
			}
		}
	}
}

// singleMenu restricts a variable to one value. If other panels need all its values, it tries to add a second menu instead.
func (c *conversion) singleMenu(v views.Variable, usedElsewhere bool) (menu views.Variable, ok bool) {
	if v.Kind == views.KindText {
		return v, false
	}
	v.Multiple = false
	v.First = false
	v.Hidden = false
	v.All = ""
	v.Values = v.Values[:min(1, len(v.Values))]
	v.Preferred = v.Preferred[:min(1, len(v.Preferred))]
	if !usedElsewhere {
		*c.variable(v.Name) = v
		return v, true
	}
	v.Title = cmp.Or(v.Title, v.Name) + " (repeated panels)"
	v.Name += repeatedSuffix
	if c.declared[v.Name] != nil || len(c.view.Variables) == views.VariablesMax {
		return v, false
	}
	c.view.Variables = append(c.view.Variables, v)
	return v, true
}

func (p *panelDraft) renameVariable(from, to string) {
	rename := func(text string) string {
		return reference.ReplaceAllStringFunc(text, func(found string) string {
			if name, format := splitReference(found); name == from {
				return "${" + to + format + "}"
			}
			return found
		})
	}
	p.ownTitle = cmp.Or(p.ownTitle, p.out.Title)
	p.out.Title = oneLine(rename(p.out.Title))
	if slices.Contains(p.section.repeats, from) {
		p.section.ownTitle = cmp.Or(p.section.ownTitle, p.section.title)
		p.section.title = oneLine(rename(p.section.title))
	}
	for i := range p.out.Queries {
		p.out.Queries[i] = rename(p.out.Queries[i])
		p.out.Styles[i].Name = rename(p.out.Styles[i].Name)
	}
}
