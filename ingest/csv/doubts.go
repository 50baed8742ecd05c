package csv

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"

	"github.com/varve-db/varve/internal/terminal"
)

// Doubts are what a user should check before an import.
type Doubts struct {
	// Unique names the labels that differ in every row although the times do too, so each sample becomes a series.
	Unique []string
	// Warnings tell of other columns that may not become what the file means.
	Warnings []string
}

// Undecided is a file that Survey cannot read without a format. It offers the formats that may be meant.
type Undecided struct {
	Reason   string
	Readings []Reading
}

// Reading is a format for a file, with the condition under which it is right.
type Reading struct {
	Condition string
	Columns   []Column
}

// Error gives the reason.
func (u *Undecided) Error() string { return ErrUnknown.Error() + ": " + u.Reason }

// Unwrap returns ErrUnknown.
func (u *Undecided) Unwrap() error { return ErrUnknown }

// withoutMetric explains why no column is a metric. A column may have numbers among too many texts, as the states of
// Home Assistant do.
func (g *Guess) withoutMetric(columns []survey) error {
	best := -1
	for i, c := range g.Columns {
		if s := &columns[i]; c.Kind == Label && s.numbers > 0 && (best < 0 || columns[best].texts == 0 && s.texts > 0) {
			best = i
		}
	}
	if best < 0 {
		return fmt.Errorf("%w: none has numbers", ErrUnknown)
	}
	s := &columns[best]
	if err := g.findDecimal([]*survey{s}); err != nil {
		return err
	}
	reason := fmt.Sprintf("the numbers of column %d are taken for names, and no other column has values", best+1)
	condition := "If they are values"
	if s.texts > 0 {
		reason = fmt.Sprintf("column %d has numbers, but %d of its %d cells are texts, such as %s", best+1, s.texts, s.cells, s.text)
		condition = "To import the numbers, and report the other rows"
	}
	asMetric := slices.Clone(g.Columns)
	asMetric[best] = Column{Kind: Metric, Name: g.Columns[best].Name}
	return &Undecided{reason, []Reading{{condition, asMetric}}}
}

// uniqueRowsMin is from how many rows on a label that never repeats is unlikely to be meant.
const uniqueRowsMin = 5

// places are the headers whose numbers are seldom measurements.
var places = regexp.MustCompile(`(?i)^(device|host|node|machine|station|site|room|channel)$`)

// review warns of the columns that may not become what the file means.
func (g *Guess) review(columns []survey) {
	timesDiffer := false
	for i, c := range g.Columns {
		timesDiffer = timesDiffer || c.Kind == Time && !columns[i].first.recur
	}
	for i, c := range g.Columns {
		s := &columns[i]
		unique := !s.first.recur && s.cells >= max(uniqueRowsMin, g.Rows/2)
		switch {
		case c.Kind == Metric && s.first.recur && places.MatchString(s.header):
			g.warn("column %d becomes a metric: if its numbers name devices, add --label=%[1]d, or their rows merge into one series", i+1)
		case c.Kind == Ignored && s.numbering.repeats():
			g.warn("column %d is ignored as the number of the row, but its numbers repeat: if they name devices, add --label=%[1]d", i+1)
		case c.Kind == Label && s.numbering.mayCountRows():
			g.warn("column %d becomes a label, but its numbers take turns: if they count rows, add --drop-label=%s",
				i+1, terminal.ShellWord(c.Name))
		case c.Kind == Label && c.Name != "__name__" && unique && timesDiffer && !g.wantsLabel(s.header, i):
			g.Doubts.Unique = append(g.Doubts.Unique, c.Name)
		}
		if mostlyPairs := 2*s.pairs > s.cells; mostlyPairs && c.Kind == Label && !g.wantsLabel(s.header, i) {
			g.warn("column %d has two numbers in a cell, such as %q, so it becomes a label, and each value starts a series: "+
				"split it into two columns, or add --drop-label=%s", i+1, s.example, terminal.ShellWord(c.Name))
		}
	}
}

// pair matches two measurements in one cell, as docker stats prints them. Without the spaces, 1/2 may name a port.
var pair = regexp.MustCompile(`^\s*\d[\d.,]*\s?[\pL%]* / \d[\d.,]*\s?[\pL%]*\s*$`)

func isPair(cell []byte) bool { return bytes.Contains(cell, []byte(" / ")) && pair.Match(cell) }

func (g *Guess) warn(format string, args ...any) {
	g.Doubts.Warnings = append(g.Doubts.Warnings, fmt.Sprintf(format, args...))
}
