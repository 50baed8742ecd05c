package csv

import (
	"bytes"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Doubts are what a user should check before an import.
type Doubts struct {
	// Unique names the labels that differ in every row although the times do too, so each sample becomes a series.
	Unique []string
	// Warnings tell of other columns that may not become what the file means.
	Warnings []string
}

// uniqueRowsMin is from how many rows on a label that never repeats is unlikely to be meant.
const uniqueRowsMin = 5

// places are the headers whose numbers are seldom measurements.
var places = regexp.MustCompile(`(?i)^(device|host|node|machine|station|site|room|channel)$`)

// review warns of the columns that may not become what the file means.
func (g *Guess) review(columns []survey) {
	timesDiffer := false
	hasDevices := false
	for i, c := range g.Columns {
		timesDiffer = timesDiffer || c.Kind == Time && !columns[i].first.recur
		hasDevices = hasDevices || c.Kind == Label && columns[i].numbers > 0 && columns[i].numbering.namesDevices()
	}
	for i, c := range g.Columns {
		s := &columns[i]
		unique := !s.first.recur && s.cells >= max(uniqueRowsMin, g.Rows/2)
		switch {
		case c.Kind == Metric && s.first.recur && places.MatchString(s.header):
			g.warn("column %d becomes a metric: if its numbers name devices, add --label=%[1]d, or their rows merge into one series", i+1)
		case c.Kind == Metric:
			g.reviewUnit(i, hasDevices)
		case c.Kind == Ignored && s.numbering.repeats():
			g.warn("column %d is ignored as the number of the row, but its numbers repeat: if they name devices, add --label=%[1]d", i+1)
		case c.Kind == Label && s.numbering.mayCountRows():
			g.warn("column %d becomes a label, but its numbers take turns: if they count rows, add --drop-label=%s", i+1, c.Name)
		case c.Kind == Label && c.Name != "__name__" && unique && timesDiffer && !g.wantsLabel(s.header, i):
			g.Doubts.Unique = append(g.Doubts.Unique, c.Name)
		}
		if mostlyPairs := 2*s.pairs > s.cells; mostlyPairs && c.Kind == Label && !g.wantsLabel(s.header, i) {
			g.warn("column %d has two numbers in a cell, such as %q, so it becomes a label, and each value starts a series: "+
				"split it into two columns, or add --drop-label=%s", i+1, s.example, c.Name)
		}
	}
}

// pair matches two measurements in one cell, as docker stats prints them. Without the spaces, 1/2 may name a port.
var pair = regexp.MustCompile(`^\s*\d[\d.,]*\s?[\pL%]* / \d[\d.,]*\s?[\pL%]*\s*$`)

func isPair(cell []byte) bool { return bytes.Contains(cell, []byte(" / ")) && pair.Match(cell) }

// reviewUnit looks for a metric whose name ends with a unit from which its values are converted.
// Releases have stored such names, and a file must continue its series. A file with devices has new series anyway.
func (g *Guess) reviewUnit(column int, rename bool) {
	c := &g.Columns[column]
	end := strings.LastIndexByte(c.Name, '_') + 1
	written := c.Name[end:]
	from := scales[written]
	// The word min mostly stands for a minimum.
	if c.unit == nil || from.unit == "" || from.unit != *c.unit || from.factor == 1 || written == "min" {
		return
	}
	base := cmp.Or(map[string]string{"B": "bytes", "s": "seconds"}[from.unit], from.unit)
	better := c.Name[:end] + base
	if rename && !slices.ContainsFunc(g.Columns, func(other Column) bool { return other.Name == better }) {
		c.Name = better
		return
	}
	g.warn("the values of %s are stored in %s, not in %s: --format can name the metric %s", c.Name, base, written, better)
}

func (g *Guess) warn(format string, args ...any) {
	g.Doubts.Warnings = append(g.Doubts.Warnings, fmt.Sprintf(format, args...))
}
