package views

import (
	"errors"
	"slices"
)

// Release 0.6.0 takes a row beyond these limits for damage, and would repair its whole store.
const (
	olderPanelsMax  = 50
	olderQueriesMax = 10
)

const placeholderTitle = "This dashboard needs a newer release of Varve. Do not save or rename it here."

// storedView hides the panels that an older release would refuse or misread. That release sees one placeholder.
type storedView struct {
	NewerPanels    *[]Panel `json:"newer_panels,omitempty"`     // hidden from 0.6.0; summarize expects it first
	PanelsAfter070 []Panel  `json:"panels_after_0_7,omitempty"` // hidden from 0.7.0 too
	View
}

func toStored(v View) storedView {
	stored := storedView{View: v}
	prefers := slices.ContainsFunc(v.Variables, func(v Variable) bool { return len(v.Preferred) > 0 })
	switch {
	case prefers, slices.ContainsFunc(v.Panels, isPanelAfter070):
		stored.PanelsAfter070 = v.Panels
		stored.NewerPanels = new([]Panel) // This null tells summarize, also that of 0.7.0, of the placeholder.
	case len(v.Panels) > olderPanelsMax, slices.ContainsFunc(v.Panels, isNewerPanel), slices.ContainsFunc(v.Variables, isNewerVariable):
		stored.NewerPanels = &v.Panels
	default:
		return stored
	}
	stored.Panels = []Panel{{Title: placeholderTitle, Queries: []string{"NaN"}, Show: "table"}}
	return stored
}

func (s storedView) view() View {
	switch {
	case s.PanelsAfter070 != nil:
		s.Panels = s.PanelsAfter070
	case s.NewerPanels != nil:
		s.Panels = *s.NewerPanels
	}
	return s.View
}

// isPanelAfter070 reports whether release 0.7.0 would show another number or level. It may ignore widths, colours and the like.
func isPanelAfter070(p Panel) bool {
	ownInterval := p.MinInterval != "" || p.IntervalFactor > 1
	leavesStack := slices.ContainsFunc(p.Series, func(r SeriesRule) bool { return r.Mirror || r.Hidden })
	for _, s := range p.Styles {
		newMapping := slices.ContainsFunc(s.Mappings, func(m Mapping) bool { return m.Level != "" || m.Value != nil })
		if newMapping || s.Reduce == "last" || len(s.Steps) > 0 {
			return true
		}
		ownInterval = ownInterval || s.MinStep != ""
		leavesStack = leavesStack || s.Mirror
	}
	return ownInterval || leavesStack && p.Drawing == "stacked"
}

func isNewerPanel(p Panel) bool {
	showsOtherValue := slices.ContainsFunc(p.Styles, func(s Style) bool { return s.Reduce != "" || s.Text != "" })
	return len(p.Queries) > olderQueriesMax || p.Note != "" || showsOtherValue
}

func isNewerVariable(v Variable) bool {
	offersLabel := v.Kind == "" || v.Kind == KindLabel
	return !offersLabel || v.Regex != "" || v.All != ""
}

// checkNoPlaceholder keeps a client that has read a view from an older node from erasing its panels.
func (v *View) checkNoPlaceholder() error {
	if slices.ContainsFunc(v.Panels, func(p Panel) bool { return p.Title == placeholderTitle }) {
		return errors.New("it was read from a node of an older release, and lacks its panels; edit it on an upgraded node")
	}
	return nil
}
