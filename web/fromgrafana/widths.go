package fromgrafana

import (
	"math"

	"github.com/varve-db/varve/web/views"
)

// width returns 0 for a panel without a size. Old rows count in twelfths.
func (p *panelDraft) width() int {
	const widthMin = 2
	place := boxOf(p.in)
	width := place.right - place.left
	if span := p.in.number("span"); span != nil && (width <= 0 || p.section.isOld) {
		width = 2 * *span
	}
	if width <= 0 {
		return 0
	}
	return int(min(max(width, widthMin), views.WidthMax))
}

// keepLines widens the panels of a line if the next panel would slip into its gap. Panels flow here, and have no place of their own.
func keepLines(drafts []*panelDraft, panels []views.Panel) {
	start, used := 0, 0
	for i, p := range drafts {
		first := boxOf(drafts[start].in)
		isBelow := first.bottom > first.top && boxOf(p.in).top >= first.bottom && !p.section.isOld
		wraps := used+p.out.Width > views.WidthMax || p.out.Width == 0 || p.out.Section != ""
		if wraps || isBelow || p.section != drafts[start].section {
			if !wraps && used > 0 {
				fillLine(panels[start:i], used)
			}
			start = i
			used = 0
		}
		used += p.out.Width
	}
}

func fillLine(line []views.Panel, used int) {
	before, left := 0, 0
	for i := range line {
		before += line[i].Width
		right := int(math.Round(float64(before*views.WidthMax) / float64(used)))
		line[i].Width = right - left
		left = right
	}
}
