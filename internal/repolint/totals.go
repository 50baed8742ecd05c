package main

import (
	"fmt"
	"strings"
)

const ruleTotal = "total-lines"

// totals bounds the lines of a package, or with /... of all below it. Tests do not count. The limits only shrink.
var totals = map[string]int{"server": 10_900, "server/...": 27_500}

// checkTotals keeps protocols out of the assembly.
func checkTotals(mod module, limits map[string]int) (found []finding) {
	for pattern, limit := range limits {
		dir, below := strings.CutSuffix(pattern, "/...")
		lines := 0
		for _, p := range mod.packages {
			for _, f := range p.files {
				if !f.test && (p.dir == dir || below && within(p.dir, dir)) {
					lines += strings.Count(f.text, "\n")
				}
			}
		}
		if lines > limit {
			detail := fmt.Sprintf("%d lines, at most %d: give the work a package of a lower layer", lines, limit)
			found = append(found, finding{dir, ruleTotal, pattern, detail})
		}
	}
	return found
}
