package main

import (
	"fmt"
	"strings"
)

const ruleTotal = "total-lines"

// totals bounds the lines of a package. Its tests and the packages below it do not count.
var totals = map[string]int{"server": 11_200}

// checkTotals keeps protocols out of the assembly.
func checkTotals(mod module, limits map[string]int) (found []finding) {
	for dir, limit := range limits {
		lines := 0
		for _, p := range mod.packages {
			for _, f := range p.files {
				if !f.test && p.dir == dir {
					lines += strings.Count(f.text, "\n")
				}
			}
		}
		if lines > limit {
			detail := fmt.Sprintf("%d lines, at most %d: give the work a package of a lower layer", lines, limit)
			found = append(found, finding{dir, ruleTotal, dir, detail})
		}
	}
	return found
}
