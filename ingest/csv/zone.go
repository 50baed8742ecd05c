package csv

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// headerZone matches a zone other than UTC, as loggers and Windows' perfmon write it above their times.
var headerZone = regexp.MustCompile(`(^|[^A-Za-z])([CEW]ES?T|MES?Z|(AK|A[CEW]|NZ|[ACEMP])[SD]T|[BHIJK]ST|MSK|SAST|SGT|HKT|BRT)($|[^A-Za-z])` +
	`|(UTC|GMT) ?[-+−] ?0?[1-9]|[+-](0[1-9]|1[0-4]):[0-9]{2}|(Standard|Daylight|Summer) Time|\)\(-?[1-9][0-9]*\)$` +
	`|(Africa|America|Asia|Atlantic|Australia|Europe|Indian|Pacific)/[A-Z]`)

// noteZone looks for a zone in a row above the data, where Open-Meteo writes it.
func (g *Guess) noteZone(line int, row []byte) {
	if g.zoneTitle.Line > 0 {
		return
	}
	for _, cell := range splitHeader(bytes.TrimSpace(row), g.Delimiter) {
		if headerZone.Match(cell) && !slices.Contains(g.Headers, string(cell)) {
			g.zoneTitle = Title{line, string(clip(cell))}
			return
		}
	}
}

// checkZone returns ErrZone if only a header or a title names the zone of the times.
func (g *Guess) checkZone(columns []survey) error {
	if slices.ContainsFunc(g.Columns, func(c Column) bool { return c.Kind == Time && !c.moment.local() }) {
		return nil
	}
	for i, c := range g.Columns {
		if c.Kind == Time && headerZone.MatchString(columns[i].header) {
			return fmt.Errorf("%w: column %d has the header %q", ErrZone, i+1, columns[i].header)
		}
	}
	if title := g.zoneTitle; title.Line > 0 {
		return fmt.Errorf("%w: line %d names a time zone in %q", ErrZone, title.Line, title.Text)
	}
	return nil
}

// local reports whether times in this notation name no zone.
func (n notation) local() bool { return n.unit == 0 && !n.named && !strings.Contains(n.layout, "07") }

// InRepeatedHour reports whether the rows' clock shows a time twice, as it does when summer time ends.
func (o *Options) InRepeatedHour(t time.Time) bool {
	if o.Zone == nil || o.Zone == time.UTC {
		return false
	}
	for i := range o.Columns {
		if c := &o.Columns[i]; c.Kind == Time {
			return c.moment.local() && shownTwice(t.In(o.Zone))
		}
	}
	return false
}

func shownTwice(t time.Time) bool {
	start, end := t.ZoneBounds()
	return t.Sub(start) < turnedBack(start) || !end.IsZero() && end.Sub(t) <= turnedBack(end)
}

// turnedBack returns by how much the clock goes back at a time.
func turnedBack(at time.Time) time.Duration {
	_, before := at.Add(-time.Second).Zone()
	_, after := at.Zone()
	return time.Duration(before-after) * time.Second
}
