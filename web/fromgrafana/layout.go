package fromgrafana

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const sharedBytesMax = 1 << 20 // of the copies of panels and queries in one file

// section is a row of Grafana. The panels above the first row have one without a title.
type section struct {
	title     string
	ownTitle  string // for the report, if title names a second menu
	collapsed bool
	repeats   []string // names of variables
	isOld     bool     // It is from the list "rows", whose panels have no position.
}

func newSection(row object) *section {
	return &section{
		title:     cmp.Or(oneLine(row.text("title")), "Row"),
		collapsed: row.flag("collapsed") || row.flag("collapse"),
		repeats:   row.texts("repeat"),
	}
}

// next returns the section of the following row. A row that hides its title continues s, unless that would collapse the row.
func (s *section) next(row object, hidesTitle bool) *section {
	next := newSection(row)
	if hidesTitle && !next.collapsed && !s.collapsed {
		next.title = ""
	}
	return next
}

// listPanels returns the panels in reading order.
func listPanels(board object) (all []*panelDraft) {
	current := &section{}
	add := func(panels ...object) {
		for _, in := range panels {
			if !isRepetition(in) && !isSpacer(in) {
				all = append(all, &panelDraft{in: in, section: current})
			}
		}
	}
	for _, in := range byPosition(board.children("panels")) {
		if in.text("type") != "row" {
			add(in)
		} else if !isRepetition(in) {
			current = current.next(in, in.flag(untitledRow))
			add(byPosition(in.children("panels"))...)
		}
	}
	for _, row := range slices.DeleteFunc(board.children("rows"), isRepetition) {
		current = current.next(row, !row.flag("showTitle"))
		current.isOld = true
		add(row.children("panels")...)
	}
	return all
}

// isRepetition reports whether this is a copy of a repeated panel or row. Old releases of Grafana saved these copies.
func isRepetition(in object) bool { return in.flag("repeatPanelId") || in.flag("repeatRowId") }

func isSpacer(in object) bool {
	return in.text("type") == "text" && strings.TrimSpace(in.text("title")+in.text("content")+in.text("options", "content")) == ""
}

// byPosition sorts panels by line and column. It keeps the order of the file if a panel has no position.
func byPosition(panels []object) []object {
	type placedPanel struct {
		x, y float64
		in   object
	}
	var placed []placedPanel
	for _, in := range panels {
		y := in.number("gridPos", "y")
		if y == nil {
			return panels
		}
		placed = append(placed, placedPanel{*cmp.Or(in.number("gridPos", "x"), new(float64)), *y, in})
	}
	slices.SortStableFunc(placed, func(a, b placedPanel) int { return cmp.Or(cmp.Compare(a.y, b.y), cmp.Compare(a.x, b.x)) })
	for i, p := range placed {
		panels[i] = p.in
	}
	return panels
}

// resolveShared fills in the library panels that an export includes, and the queries that a panel takes from another.
func resolveShared(board object, drafts []*panelDraft) error {
	library := map[string]object{}
	for _, element := range board.children("__elements") { // Grafana 8 wrote a list.
		library[element.text("uid")] = element.child("model")
	}
	for uid, element := range board.child("__elements") {
		library[uid] = asObject(element).child("model")
	}
	byID := map[string]object{}
	for _, p := range drafts {
		byID[p.in.text("id")] = p.in
	}
	delete(library, "")
	delete(byID, "")
	sharedBytes := 0
	for _, p := range drafts {
		shared := library[p.in.text("libraryPanel", "uid")]
		target := itemAt(p.in.children("targets"), 0)
		lender := byID[target.text("panelId")]
		if lender != nil && sourceName(querySource(p.in, target)) == "-- Dashboard --" && !target.flag("withTransforms") {
			shared = object{"targets": lender["targets"], "datasource": lender["datasource"], "interval": lender["interval"]}
		}
		sharedBytes += encodedBytes(shared)
		if sharedBytes > sharedBytesMax {
			return fmt.Errorf("the copies of library panels and shared queries have more than %d MiB", sharedBytesMax>>20)
		}
		maps.Copy(p.in, shared)
	}
	return nil
}
