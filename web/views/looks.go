package views

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Limits of a panel's look.
const (
	WidthMax          = 24 // a whole line
	DecimalsMax       = 15
	IntervalFactorMax = 10
)

// The levels of a value.
const (
	Normal  = "normal"
	Warning = "warning"
	Bad     = "bad"
)

// Step gives a level to the values from its inclusive bound up to the next step.
type Step struct {
	From  *float64 `json:"from,omitempty"`
	Level string   `json:"level"`
}

// Column is a label, the values of a query, or the place of all labels that no other column names.
type Column struct {
	Label string `json:"label,omitempty"`
	Query *int   `json:"query,omitempty"` // by its place, from 0; its style has the heading
	Rest  bool   `json:"rest,omitempty"`  // With a Label, that label is sorted among the rest.
	Link  *Link  `json:"link,omitempty"`

	// These apply to a label.
	Hidden   bool      `json:"hidden,omitempty"`
	Name     string    `json:"name,omitempty"`
	Mappings []Mapping `json:"mappings,omitempty"`
}

// Link is the view that the cells of a column open, with the range and the menus of their own view.
type Link struct {
	Dashboard string `json:"dashboard,omitempty"` // the name of a view
	UID       string `json:"uid,omitempty"`       // or its UID in Grafana, since it may be imported later
	// Variables chooses values in that view. A value is a $variable of this view, or a text with the row's {{labels}}.
	Variables map[string]string `json:"variables,omitempty"`
}

// Sort orders the rows of a table by a label, or by the values of a query.
type Sort struct {
	Label      string `json:"label,omitempty"`
	Query      *int   `json:"query,omitempty"` // by its place, from 0
	Descending bool   `json:"descending,omitempty"`
}

// SeriesRule applies to the series of a graph that have one of its names in the legend. A later rule wins.
type SeriesRule struct {
	Names  []string `json:"names"` // with * for any text, and ? for any character
	Colour string   `json:"colour,omitempty"`
	Mirror bool     `json:"mirror,omitempty"`
	Hidden bool     `json:"hidden,omitempty"`
}

var hexColour = regexp.MustCompile(`^#[0-9a-fA-F]{6}$`)

func (v *View) checkLooks() error {
	for i, p := range v.Panels {
		if err := p.checkLook(); err != nil {
			return fmt.Errorf("panel %d: %w", i+1, err)
		}
	}
	return nil
}

func (p Panel) checkLook() (err error) {
	switch {
	case p.Width < 0 || p.Width > WidthMax:
		return fmt.Errorf("width is not 1 to %d", WidthMax)
	case p.IntervalFactor < 0 || p.IntervalFactor > IntervalFactorMax:
		return fmt.Errorf("interval_factor is not 1 to %d", IntervalFactorMax)
	}
	for _, figure := range p.Legend {
		if !slices.Contains(reducers, figure) {
			return fmt.Errorf("legend may have only %s", strings.Join(reducers, ", "))
		}
	}
	for _, style := range p.Styles {
		err = cmp.Or(err, style.check())
	}
	for _, column := range p.Columns {
		err = cmp.Or(err, column.check(len(p.Queries)))
	}
	if p.Sort != nil {
		err = cmp.Or(err, p.Sort.check(len(p.Queries)))
	}
	for _, rule := range p.Series {
		if len(rule.Names) == 0 {
			return errors.New("an entry of series has no names")
		}
		err = cmp.Or(err, checkColour(rule.Colour))
	}
	return err
}

func (s Style) check() (err error) {
	if s.Decimals != nil && (*s.Decimals < 0 || *s.Decimals > DecimalsMax) {
		return fmt.Errorf("decimals is not 0 to %d", DecimalsMax)
	}
	for _, step := range s.Steps {
		err = cmp.Or(err, checkLevel(step.Level))
	}
	return cmp.Or(err, checkMappings(s.Mappings), checkColour(s.Colour))
}

func (c Column) check(queries int) error {
	switch hasLabels := c.Label != "" || c.Rest; {
	case hasLabels == (c.Query != nil):
		return errors.New("a column needs either query, or label or rest")
	case c.Query != nil && (*c.Query < 0 || *c.Query >= queries):
		return fmt.Errorf("query of a column is not 0 to %d", queries-1)
	case c.Link != nil && (c.Link.Dashboard == "") == (c.Link.UID == ""):
		return errors.New("the link of a column needs either dashboard or uid")
	}
	return checkMappings(c.Mappings)
}

func (s Sort) check(queries int) error {
	switch {
	case (s.Label != "") == (s.Query != nil):
		return errors.New("sort needs either query or label")
	case s.Query != nil && (*s.Query < 0 || *s.Query >= queries):
		return fmt.Errorf("query of sort is not 0 to %d", queries-1)
	}
	return nil
}

func checkMappings(all []Mapping) (err error) {
	for _, m := range all {
		err = cmp.Or(err, checkLevel(cmp.Or(m.Level, Normal)))
	}
	return err
}

func checkLevel(level string) error {
	if level != Normal && level != Warning && level != Bad {
		return fmt.Errorf("level %.40q is not normal, warning or bad", level)
	}
	return nil
}

func checkColour(colour string) error {
	if colour != "" && !hexColour.MatchString(colour) {
		return fmt.Errorf("colour %.40q does not have the form #rrggbb", colour)
	}
	return nil
}
