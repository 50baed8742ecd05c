package csv

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// survey is what the cells of a column have in common.
type survey struct {
	cells   int // that are not missing
	example string
	header  string
	series  bool // The header has labels, so the column must be a metric.

	first     firstCells
	numbering *numbering // nil unless the header may stand for the number of a row

	moments []candidate // that fit all cells but the odd ones
	times   int         // cells that are times
	latest  time.Time   // the last of those
	odd     int         // cells that are no times
	// unsure has, for two orders of a date's parts, the first cell that they read as different days.
	unsure map[[2]Dates]*Ambiguity
	clocks clockSurvey

	numbers int    // cells that are numbers
	texts   int    // cells that are not, and stand for none
	text    string // the first of those, with its line
	pairs   int    // texts such as 13.87MiB / 20MiB
	bounds  int    // cells such as <0.1
	// What numbers say of the decimal separator.
	points, commas int
	either         *Ambiguity // the first number that has another value with the other separator

	fractions             bool       // Some number is not whole.
	plain, known, foreign unitSurvey // numbers without a unit, with a known one, and with another word after them
}

// unitSurvey is what some numbers say of their base unit.
type unitSurvey struct {
	cells        int
	unit         string // of the first one
	first, other string // the first one, and the first with another unit, each with its line
}

func (u *unitSurvey) add(line int, cell []byte, unit string) {
	if u.cells++; u.cells == 1 {
		u.unit = unit
		u.first = quote(string(clip(cell))) + " in line " + itoa(line)
	} else if unit != u.unit && u.other == "" {
		u.other = quote(string(clip(cell))) + " in line " + itoa(line)
	}
}

// Ambiguity is a cell that has two meanings, where no other cell of its column says which.
type Ambiguity struct {
	Line     int
	Cell     string
	Readings [2]string
	Orders   [2]Dates // that give the readings of a date; empty for a number
}

// Error says which meanings there are.
func (a *Ambiguity) Error() string {
	return "line " + itoa(a.Line) + ": " + quote(a.Cell) + " may be " + a.Readings[0] + " or " + a.Readings[1] + ", and no line resolves it"
}

// add takes note of a cell.
func (s *survey) add(line int, cell []byte, h *Hints) {
	if Missing(cell) {
		return
	}
	if s.cells++; s.cells == 1 {
		s.example = string(clip(cell))
	}
	s.first.add(cell)
	s.addNumber(line, cell)
	s.clocks.addCell(cell)
	if s.odd >= oddRunMax && s.times == 0 {
		s.odd++
	} else if s.odd <= s.cells/oddShare+1 {
		s.addMoment(line, cell, h)
	}
}

// oddRunMax is after how many tries without a time a column is no longer tried: each try takes all notations.
const oddRunMax = 1000

// oddShare is the part of the cells, one of so many, that may be something else than the
// others, such as a total below the times: those rows are reported and left out.
const oddShare = 3

// These cells stand in for a number.
var (
	formulaError = regexp.MustCompile(`^\s*(#[A-Z/0]+[!?]|#{3,})\s*$`)
	bound        = regexp.MustCompile(`^\s*[<>≤≥]=? ?-?\d[\d.,]*\s*$`)
)

func (s *survey) addNumber(line int, cell []byte) {
	point, isPoint := number(cell, '.')
	comma, isComma := number(cell, ',')
	var q quantity
	if !isPoint && !isComma {
		var ok bool
		if q, ok = quantityOf(cell, s.header); ok {
			point, isPoint = q.value('.')
			comma, isComma = q.value(',')
		}
	}
	if isPoint || isComma {
		s.addUnit(line, cell, q, cmp.Or(point, comma))
	}
	switch {
	case !isPoint && !isComma:
		if bound.Match(cell) {
			s.bounds++
		} else if !formulaError.Match(cell) {
			s.texts++
			if s.texts == 1 {
				s.text = quote(string(clip(cell))) + " in line " + itoa(line)
			}
		}
		if isPair(cell) {
			s.pairs++
		}
		return
	case !isComma:
		s.points++
	case !isPoint:
		s.commas++
	case point != comma && s.either == nil && point == point:
		s.either = &Ambiguity{Line: line, Cell: string(clip(cell)), Readings: [2]string{float(point), float(comma)}}
	}
	s.numbers++
}

func (s *survey) addUnit(line int, cell []byte, q quantity, v float64) {
	s.fractions = s.fractions || v != math.Trunc(v)
	switch {
	case q.foreign:
		s.foreign.add(line, cell, q.unit)
	case q.unit != "":
		s.known.add(line, cell, q.unit)
	case !unitless(v):
		s.plain.add(line, cell, "")
	}
}

// baseUnit returns the unit of a column of numbers, or an error if it has several.
func (s *survey) baseUnit() (string, error) {
	u, other := s.known, s.plain.first
	if s.inForeignUnit() {
		u, other = s.foreign, cmp.Or(s.known.first, s.plain.first)
	}
	if other = cmp.Or(u.other, other); u.cells > 0 && other != "" {
		return "", fmt.Errorf("%w: %s and %s", ErrUnits, u.first, other)
	}
	return u.unit, nil
}

// inForeignUnit reports whether a column measures in a unit that is not known. 12 Main Street does not.
func (s *survey) inForeignUnit() bool {
	return (s.fractions || s.series) && s.foreign.cells*oddShare > s.numbers
}

func (s *survey) addMoment(line int, cell []byte, h *Hints) {
	var left []candidate
	var readings []time.Time
	for _, c := range s.moments {
		if c.rival && len(left) == 0 {
			continue
		}
		t, ok := c.parse(cell, h.Zone)
		if !ok || c.unit > 0 && !plausible(t) {
			continue
		}
		for i, other := range left {
			if orders := [2]Dates{other.order, c.order}; other.order != c.order && s.unsure[orders] == nil && !t.Equal(readings[i]) {
				s.noteAmbiguity(orders, line, cell, [2]time.Time{readings[i], t})
			}
		}
		if t.After(c.latest) {
			c.latest = t
		}
		left = append(left, c)
		readings = append(readings, t)
	}
	if len(left) == 0 {
		s.odd++
		return
	}
	s.moments = left
	s.clocks.addTime(cell, left[0], readings[0], s.latest)
	s.latest = readings[0]
	s.times++
}

func (s *survey) noteAmbiguity(orders [2]Dates, line int, cell []byte, readings [2]time.Time) {
	if s.unsure == nil {
		s.unsure = map[[2]Dates]*Ambiguity{}
	}
	days := [2]string{readings[0].Format(time.DateOnly), readings[1].Format(time.DateOnly)}
	s.unsure[orders] = &Ambiguity{Line: line, Cell: string(clip(cell)), Readings: days, Orders: orders}
}

// isTime reports whether the column has times, of day alone if clock is set.
func (s *survey) isTime(clock bool) bool {
	return s.cells > 0 && s.odd*oddShare <= s.cells && s.moments[0].clock == clock
}

// isNumber reports whether the column has values.
func (s *survey) isNumber() bool {
	numbers, texts := s.numbers, s.texts
	if !s.inForeignUnit() {
		numbers -= s.foreign.cells
		texts += s.foreign.cells
	}
	if !s.fractions { // <18, 18 and >18 are classes.
		texts += s.bounds
	}
	return numbers > 0 && texts*(oddShare-1) <= numbers
}

// settled returns the ambiguity that is left of the column's dates, or else a doubt that is worth only a warning.
// A year of two digits can nearly always be read as a day, so that alone must not stop each such file. But files
// hold recent data: a year in front is as likely as the usual order if it gives later dates that are not in the future.
func (s *survey) settled(now time.Time) (ambiguity, doubt *Ambiguity) {
	usual := s.moments[0]
	for _, c := range s.moments[1:] {
		unsure := s.unsure[[2]Dates{usual.order, c.order}]
		inFuture := c.latest.After(now.AddDate(0, 0, 1))
		switch {
		case unsure == nil:
		case !c.rival:
			return unsure, nil
		case inFuture || strings.Contains(usual.layout, "2006"):
		case c.order == YearFirst && c.latest.After(usual.latest):
			return unsure, nil
		default:
			doubt = cmp.Or(doubt, unsure)
		}
	}
	return nil, doubt
}
