package fromgrafana

import (
	"cmp"
	"strings"
)

// box is the place of a panel in Grafana's grid.
type box struct{ left, right, top, bottom float64 }

func boxOf(in object) box {
	read := func(name string) float64 { return *cmp.Or(in.number("gridPos", name), new(float64)) }
	return box{read("x"), read("x") + read("w"), read("y"), read("y") + read("h")}
}

func (b box) standsOn(other box) bool {
	return b.bottom == other.top && b.left <= other.left && other.left < b.right
}

// adoptHeadings gives an untitled panel the title of the empty text panel right above it. Authors build tables in this way,
// and the meaning of a number would go with the layout.
func adoptHeadings(drafts []*panelDraft) {
	type heading struct {
		box
		title string
	}
	headings := map[*section][]heading{}
	for _, p := range drafts {
		place, title := boxOf(p.in), oneLine(p.in.text("title"))
		if p.in.text("type") == "text" && strings.TrimSpace(p.in.text("content")+p.in.text("options", "content")) == "" {
			headings[p.section] = append(headings[p.section], heading{place, title})
		}
		for _, h := range headings[p.section] {
			if title == "" && h.standsOn(place) {
				p.in["title"] = h.title
			}
		}
	}
}
