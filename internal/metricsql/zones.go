package metricsql

import (
	"fmt"
	"time"
)

// A rule is rewritten once for all times, so it gets the changes of its zone between these years.
const firstZoneYear, lastZoneYear = 2020, 2060

// zoneOffset rewrites timezone_offset as the sum of the zone's changes up to each step.
func (g grid) zoneOffset(name string) value {
	zone, err := time.LoadLocation(name)
	if err != nil {
		panic(refuse("timezone_offset does not know the zone %.80q", name))
	}
	at, end := time.Date(firstZoneYear, 1, 1, 0, 0, 0, 0, zone), time.Date(lastZoneYear, 1, 1, 0, 0, 0, 0, zone)
	if !g.end.IsZero() {
		last := g.end.UnixMilli() - g.back
		at, end = time.UnixMilli(last-g.span).In(zone).AddDate(-1, 0, 0), time.UnixMilli(last).AddDate(1, 0, 0)
	}
	_, offset := at.Zone()
	text := fmt.Sprint(offset)
	for range tokensMax {
		_, next := at.ZoneBounds()
		if next.IsZero() || next.After(end) {
			break
		}
		if !next.After(at) { // Go ends the last period of a leap year a day early.
			next = at.AddDate(0, 0, 1)
		}
		if _, later := next.Zone(); later != offset {
			text = g.charge(fmt.Sprintf("%s + %d * (%s >= bool %d)", text, later-offset, g.call("time", nil).text, next.Unix()))
			offset = later
		}
		at = next
	}
	return value{text: "(" + text + ")", isScalar: true, bare: true}
}
