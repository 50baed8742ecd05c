package terminal

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// dateDigits matches numbers such as 2026, 2026.12 and 20261220. They are dates or mistakes, and never
// Unix time: a time in the 1970s would widen a deletion to all history.
var dateDigits = regexp.MustCompile(`^(19[7-9]\d|2[0-2]\d\d)(\.\d\d|\d{2}|\d{4}|\d{8}|\d{10})?$`)

var (
	monthLayouts = []string{"2006-1", "200601"}
	dayLayouts   = []string{"2006-1-2", "2006/1/2", dayFirst, "20060102"}
	clockLayouts = []string{"15:04:05", "15:04"}
	zoneLayouts  = []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700"}
	namedDays    = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}
)

const dayFirst = "2.1.2006"

// parseCalendar reads a year, a month, a day, a time of day, or a day with its time. The text is in lower case.
func parseCalendar(text string, now time.Time) (period, error) {
	zone := now.Location()
	if p, ok := parseNamedDay(text, now); ok {
		return p, nil
	}
	if at, err := time.ParseInLocation("2006", text, zone); err == nil {
		return period{at, at.AddDate(1, 0, 0)}, nil
	}
	if at, ok := parseLayouts(monthLayouts, text, zone); ok {
		return period{at, at.AddDate(0, 1, 0)}, nil
	}
	date, _, _ := strings.Cut(strings.Replace(text, "t", " ", 1), " ")
	if at, err := time.Parse(dayFirst, date); err == nil && at.Day() <= 12 && at.Day() != int(at.Month()) {
		monthFirst := fmt.Sprintf("%d-%02d-%02d", at.Year(), at.Day(), at.Month())
		return period{}, timeError(fmt.Sprintf("%q has two meanings: write %s or %s", date, monthFirst, at.Format(time.DateOnly)))
	}
	if at, ok := parseLayouts(dayLayouts, text, zone); ok {
		return period{at, at.AddDate(0, 0, 1)}, nil
	}
	moment := strings.NewReplacer(" utc", "Z", "z", "Z", "t", " ").Replace(text)
	if at, ok := parseLayouts(momentLayouts(), moment, zone); ok {
		return period{start: at}, nil
	}
	return period{}, ErrTime
}

// parseNamedDay reads yesterday, yesterday 19:40, or 19:40 for that time of today.
func parseNamedDay(text string, now time.Time) (p period, ok bool) {
	name, clock, _ := strings.Cut(text, " ")
	days, named := namedDays[name]
	if !named {
		clock = text
	}
	year, month, day := now.Date()
	if named && clock == "" {
		start := time.Date(year, month, day+days, 0, 0, 0, 0, now.Location())
		return period{start, start.AddDate(0, 0, 1)}, true
	}
	at, ok := parseLayouts(clockLayouts, strings.TrimSpace(clock), time.UTC)
	return period{start: time.Date(year, month, day+days, at.Hour(), at.Minute(), at.Second(), at.Nanosecond(), now.Location())}, ok
}

func momentLayouts() (layouts []string) {
	for _, day := range dayLayouts {
		for _, clock := range clockLayouts {
			for _, zone := range zoneLayouts {
				layouts = append(layouts, day+" "+clock+zone)
			}
		}
	}
	return layouts
}

func parseLayouts(layouts []string, text string, zone *time.Location) (time.Time, bool) {
	for _, layout := range layouts {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
