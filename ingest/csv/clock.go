package csv

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A time of day never becomes a label beside a column of days: all samples would land at midnight, each in a series of
// its own. findClock reads the column if it can. If a column only looks like times of day, Survey stops.

var (
	// clockHeaders are the usual headers of a column with times of day.
	clockHeaders = regexp.MustCompile(`(?i)^((local|start|log|utc)[ _]?)?` +
		`(time( of day)?|timestamp|clock|(uhr)?zeit|heure|h?ora|tijd|tid|klo|(kellon)?aika|czas|godzina|čas|saat|время|时间|時間|時刻|시간)` +
		`([ _]utc| ?[(\[].*)?$`)
	// nameHeaders are the headers of columns whose cells may look like times, and are names.
	nameHeaders = regexp.MustCompile(`(?i)(^|[^a-z])(ports?|slot|interface|address|ratio|version|firmware|release|build)($|[^a-z])`)
	// clockLike matches times of day in the notations of many countries, and intervals that begin with one.
	clockLike = regexp.MustCompile(`(?i)^(t|'|klo?\.?|[ap]m|[^\x00-\x7f]{1,3})? ?([01]?\d|2[0-4])(` +
		`(:[0-5]\d(:[0-6]\d([.,:]\d+)?)?|\.[0-5]\d\.[0-5]\d(,\d+)?| ?h ?[0-5]\d)($|[^\d:.])` +
		`|(\.[0-5]\d)?\pZ?([ap]\.? ?m\b|uhr\b|[时時시])` +
		`|\.[0-5]\d ?[-–] ?[0-2]?\d\.[0-5]\d$)`)
	// unpadded matches cells such as 10:9:58, which some loggers write. So are the names of ports written.
	// HWiNFO leaves out the zeros too, but it writes a fraction of a second.
	unpadded = regexp.MustCompile(`^\d+:(\d:\d+|\d+:\d)$`)
	// numberLike matches times of day that are written as numbers, such as 0900, 130000 and 13.00.
	numberLike = regexp.MustCompile(`^(([01]\d|2[0-3])([0-5]\d){1,2}|([01]?\d|2[0-3])\.[0-5]\d)$`)
)

// clockCellsMax is how many of a column's first cells are compared with clockLike.
const clockCellsMax = 200

// clockSurvey is what the cells of a column say about times of day.
type clockSurvey struct {
	seen, alike int // of the first cells, and how many of them match clockLike
	numbers     int // how many of them match numberLike
	halves      int // and how many are AM or PM

	unpadded   int  // times of day that lack their zeros
	unlikePort bool // One of those has a part of two digits, or is a full hour.

	afterMidnight bool // Some time is not at the beginning of its day.
	offsetChanges int  // how often a time without seconds is in another zone than the time before it
}

func (c *clockSurvey) addCell(cell []byte) {
	if c.seen < clockCellsMax {
		c.seen++
		if clockLike.Match(cell) {
			c.alike++
		}
		if numberLike.Match(cell) {
			c.numbers++
		}
		if _, isHalf := halfNotation.parse(cell, time.UTC); isHalf {
			c.halves++
		}
	}
}

// addTime takes a cell that is the time t in a notation. Before is the column's previous time.
func (c *clockSurvey) addTime(cell []byte, in candidate, t, before time.Time) {
	hour, minute, second := t.Clock()
	// Where summer time skips midnight, a date alone has another hour too.
	c.afterMidnight = c.afterMidnight || in.hasClock() && hour+minute+second > 0
	if in.clock && unpadded.Match(cell) {
		c.unpadded++
		c.unlikePort = c.unlikePort || len(cell) > len("0:1:2") || hour > 0 && minute+second == 0
	}
	_, offset := t.Zone()
	_, offsetBefore := before.Zone()
	if strings.HasSuffix(in.layout, minutesWithOffset) && offset < 0 && offset != offsetBefore {
		c.offsetChanges++
	}
}

// minutesWithOffset ends a layout that also fits an interval such as 10:00-11:00.
const minutesWithOffset = "15:04Z07:00"

// isClock reports whether the column surely has times of day, in a known notation.
func (s *survey) isClock() bool {
	return s.isTime(true) && (s.clocks.unpadded*oddShare <= s.cells || clockHeaders.MatchString(s.header))
}

// mayBeClock reports whether the column looks like times of day.
func (s *survey) mayBeClock() bool {
	switch {
	case s.cells == 0:
		return false
	case s.isTime(true):
		return s.isClock() || s.clocks.unlikePort && !s.hasNames()
	case s.hasNames() && !strings.Contains(s.example, ":"): // The version 2.10.15 is no time, but the slot 10:00-11:00 is.
		return false
	case s.isTime(false) && s.moments[0].unit == 0 && s.moments[0].hasClock() && s.clocks.afterMidnight:
		return true
	}
	namedAsClock := clockHeaders.MatchString(s.header) && !s.isNumber() && strings.ContainsAny(s.example, "0123456789")
	return namedAsClock || 2*s.clocks.alike >= s.clocks.seen
}

// mayBeClockAsNumber reports whether a column of numbers may have times of day. With one row a day, a time such as 12.34
// is rather a duration.
func (s *survey) mayBeClockAsNumber(daysRecur bool) bool {
	allFit := s.cells > 0 && s.clocks.numbers == s.clocks.seen
	return allFit && clockHeaders.MatchString(s.header) && (daysRecur || !strings.Contains(s.example, "."))
}

// halfNotation reads AM as the hour 0, and PM as the hour 12.
var halfNotation = notationOf("PM")

func (c Column) isHalf() bool { return c.Kind == Time && c.moment.layout == halfNotation.layout }

// findHalves reads a column of AM and PM that directly follows the times. As a label it would leave afternoons in the morning.
func (g *Guess) findHalves(columns []survey) {
	for i := len(columns) - 1; i > 0; i-- {
		if g.Columns[i].Kind == Time {
			return
		}
		s, before := &columns[i], g.Columns[i-1]
		allHalves := s.cells > 0 && s.clocks.halves == s.clocks.seen
		if allHalves && before.Kind == Time && before.moment.hasClock() && before.moment.local() && !g.wantsLabel(s.header, i) {
			g.Columns[i] = Column{Kind: Time, Name: "custom:" + halfNotation.layout, moment: halfNotation}
			return
		}
	}
}

// hasNames reports whether the header says that the cells are names, whatever they look like.
func (s *survey) hasNames() bool {
	return nameHeaders.MatchString(s.header) && !timeWords.MatchString(s.header)
}

// hasClock reports whether the notation tells the time of day.
func (n notation) hasClock() bool {
	return n.unit > 0 || strings.Contains(n.layout, "15") || strings.Contains(n.layout, "3:")
}

// findClock finds the column with the times of day for a column of days. It returns a column that may have them in a
// notation that is not sure, or -1.
func (g *Guess) findClock(columns []survey, day int) (unsure int) {
	if columns[day].clocks.afterMidnight {
		return -1
	}
	clock := -1
	unsure = -1
	for i := range columns {
		s := &columns[i]
		switch {
		case i == day || g.wantsLabel(s.header, i):
		// Spreadsheets write days as times at midnight. But those may also be the times that are meant.
		case s.isClock() && !g.Columns[day].moment.hasClock():
			if clock < 0 || clockHeaders.MatchString(s.header) && !clockHeaders.MatchString(columns[clock].header) {
				clock = i
			}
		case unsure < 0 && (s.mayBeClock() || s.mayBeClockAsNumber(columns[day].first.recur)):
			unsure = i
		}
	}
	if clock < 0 {
		return unsure
	}
	g.Columns[clock] = columns[clock].timeColumn()
	return -1
}

func (s *survey) timeColumn() Column {
	return Column{Kind: Time, Name: s.moments[0].text, moment: s.moments[0].notation}
}

// rareClocks are offered for a column that looks like times of day.
var rareClocks = []string{
	"15:04" + intervalEnd, "15:04:05" + intervalEnd, "3:04 PM" + intervalEnd, "15.04" + intervalEnd,
	"15:04", "15:04:05", "15:4", "15.04.05", "15.04", "1504", "150405",
	"15-04-05", "15h04", "15 h 04", "3 PM", "3PM", "3.04 PM", "3.04.05 PM",
	"15:04Z07:00", "15:04:05 Z07:00", "15:04:05 -0700", "15:04:05-0700", "T15:04:05", "'15:04", "'15:04:05",
	"15:04 Uhr", "15.04 Uhr", "15 Uhr", "15:04 h", "kl. 15.04.05", "klo 15.04.05",
}

// askAboutClock returns both readings of a column that has become a label, and looks like times of day.
func (g *Guess) askAboutClock(s *survey, column int) error {
	asTime := slices.Clone(g.Columns)
	condition := "If they are times of day"
	known := slices.IndexFunc(rareClocks, func(layout string) bool {
		_, ok := notationOf(layout).parse([]byte(s.example), time.UTC)
		return ok
	})
	switch {
	case s.isTime(true) || s.isTime(false):
		asTime[column] = s.timeColumn()
	case known >= 0:
		asTime[column] = Column{Kind: Time, Name: "custom:" + rareClocks[known]}
	default:
		asTime[column] = Column{Kind: Time, Name: "custom:15:04:05"}
		condition += ", replace 15:04:05 by that time as the file would write it"
	}
	return &Undecided{
		Reason:   fmt.Sprintf("the times are whole days, but column %d has cells such as %q", column+1, s.example),
		Readings: []Reading{{condition, asTime}, {"If they are names", g.Columns}},
	}
}

// askAboutIntervals returns both readings of times whose offsets change from row to row, as the ends of intervals do.
func (g *Guess) askAboutIntervals(columns []survey) error {
	for i, c := range g.Columns {
		if s := &columns[i]; c.Kind == Time && s.clocks.offsetChanges > max(1, s.times/oddShare) {
			asInterval := slices.Clone(g.Columns)
			asInterval[i].Name = strings.TrimSuffix(c.Name, "Z07:00") + intervalEnd
			return &Undecided{
				Reason:   fmt.Sprintf("column %d has cells such as %q", i+1, s.example),
				Readings: []Reading{{"If they are intervals", asInterval}, {"If they end with their offset from UTC", g.Columns}},
			}
		}
	}
	return nil
}

// intervalEnd ends the layout of cells such as 10:00-11:00, whose start is read.
const intervalEnd = "-*"

// startOfInterval returns what stands before the last dash of a cell.
func startOfInterval(cell []byte) []byte {
	if at := bytes.LastIndexAny(cell, "-–—~"); at >= 0 {
		return bytes.TrimSpace(cell[:at])
	}
	return cell
}

var meridiem = regexp.MustCompile(`(?i)(\pZ?)([ap])\.?\pZ?m\.?$`)

// withPlainMeridiem rewrites the end of a time such as 1:00 p.m. as package time reads it. JavaScript writes lower-case
// letters, dots and narrow spaces, depending on the country.
func withPlainMeridiem(cell []byte) []byte {
	if trimmed := bytes.TrimSuffix(cell, []byte(".")); len(trimmed) == 0 || trimmed[len(trimmed)-1]|0x20 != 'm' {
		return cell
	}
	at := meridiem.FindSubmatchIndex(cell)
	if at == nil {
		return cell
	}
	plain := slices.Clone(cell[:at[0]])
	if at[3] > at[2] {
		plain = append(plain, ' ')
	}
	return append(plain, cell[at[4]]&^0x20, 'M')
}
