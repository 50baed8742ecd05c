package views

// storedView reads a row. Releases up to 0.9.0 put some dashboards' panels into one of two further fields, and a
// placeholder into View.Panels.
type storedView struct {
	NewerPanels    []Panel `json:"newer_panels"`
	PanelsAfter070 []Panel `json:"panels_after_0_7"`
	View
}

func (s storedView) view() View {
	switch {
	case s.PanelsAfter070 != nil:
		s.Panels = s.PanelsAfter070
	case s.NewerPanels != nil:
		s.Panels = s.NewerPanels
	}
	return s.View
}
