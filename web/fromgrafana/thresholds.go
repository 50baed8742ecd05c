package fromgrafana

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// shownThresholds returns the thresholds of a panel if they colour its numbers. Most panels have unused ones.
func (p *panelDraft) shownThresholds() object {
	if p.out.Layout != numbers {
		return nil
	}
	if !p.isOld() {
		if p.in.text("options", "colorMode") == "none" || cmp.Or(p.defaults().text("color", "mode"), "thresholds") != "thresholds" {
			return nil
		}
		return p.defaults().child("thresholds")
	}
	if !p.in.flag("colorValue") && !p.in.flag("colorBackground") && !p.in.flag("gauge", "show") {
		return nil
	}
	colours := p.in.texts("colors")
	var steps []any
	for i, value := range strings.Split(","+oneLine(p.in.text("thresholds")), ",") {
		steps = append(steps, map[string]any{"value": value, "color": itemAt(colours, i)})
	}
	return object{"steps": steps}
}

// convertThresholds marks the values in the red steps at either end.
func (q *queryDraft) convertThresholds(thresholds object) {
	const stepsMax = 20
	q.style.Above = nil
	q.style.Below = nil
	if thresholds.text("mode") == "percentage" || len(asList(thresholds["steps"])) > stepsMax {
		return
	}
	steps := thresholds.children("steps")
	first := slices.IndexFunc(steps, func(step object) bool { return !isRed(step) })
	// Grafana gives each new panel a red step at 80, whatever it shows.
	isPreset := len(steps) == 2 && steps[1].text("value") == "80" && q.unit != "percent"
	if first < 0 || isPreset {
		return
	}
	if first > 0 {
		q.style.Below = steps[first].number("value")
	}
	for i := len(steps) - 1; isRed(steps[i]); i-- {
		q.style.Above = steps[i].number("value")
	}
	// A step includes its value, and a limit does not. That matters for counts, such as red from one error on.
	if above := q.style.Above; above != nil && *above > 0 && lookUpUnit(q.unit).name == "short" {
		*above = math.Nextafter(*above, 0)
	}
}

func isRed(step object) bool {
	colour := strings.ReplaceAll(oneLine(step.text("color")), " ", "")
	for _, format := range []string{"#%02x%02x%02x", "rgba(%d,%d,%d", "rgb(%d,%d,%d"} {
		var red, green, blue int
		if _, err := fmt.Sscanf(colour, format, &red, &green, &blue); err == nil {
			return red > 120 && red > 2*max(green, blue) && green < 100
		}
	}
	return strings.HasSuffix(colour, "red")
}
