package views

import (
	"fmt"
	"slices"
	"strings"
)

// units are those of web/ui/src/shared/format.ts.
var units = strings.Fields("short none bytes seconds milliseconds percent ratio persecond bytespersecond state date ago")

// unitWarning names the first units that the web UI does not know. Such a view is valid, as it always was.
func (v *View) unitWarning() string {
	const namedMax = 5
	var unknown []string
	for i, p := range v.Panels {
		for _, style := range append([]Style{{Unit: p.Unit}}, p.Styles...) {
			if !isUnit(style.Unit) && len(unknown) < namedMax {
				unknown = append(unknown, fmt.Sprintf("%.40q in panel %d", style.Unit, i+1))
			}
		}
	}
	if len(unknown) == 0 {
		return ""
	}
	return fmt.Sprintf("an unknown unit shows plain numbers: %s; the units are %s, si:SYMBOL and suffix:TEXT",
		strings.Join(slices.Compact(unknown), ", "), strings.Join(units, ", "))
}

func isUnit(unit string) bool {
	isCustom := strings.HasPrefix(unit, "si:") || strings.HasPrefix(unit, "suffix:")
	return unit == "" || isCustom || slices.Contains(units, unit)
}
