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

// storedView hides the panels that release 0.6.0 would refuse or misread. That release sees one placeholder.
type storedView struct {
	NewerPanels []Panel `json:"newer_panels,omitempty"` // summarize expects it first
	View
}

func toStored(v View) storedView {
	stored := storedView{View: v}
	if len(v.Panels) > olderPanelsMax || slices.ContainsFunc(v.Panels, isNewerPanel) || slices.ContainsFunc(v.Variables, isNewerVariable) {
		stored.NewerPanels = v.Panels
		stored.Panels = []Panel{{Title: placeholderTitle, Queries: []string{"NaN"}, Show: "table"}}
	}
	return stored
}

func (s storedView) view() View {
	if s.NewerPanels != nil {
		s.Panels = s.NewerPanels
	}
	return s.View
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
