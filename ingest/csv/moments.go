package csv

import (
	"slices"
	"strings"
	"time"
)

// Dates is the order of the parts of a date such as 01/02/2024.
type Dates string

// The orders. Without one, a date with slashes must say it by a number above 12, and one with dots has its day first.
const (
	DayFirst   Dates = "dmy"
	MonthFirst Dates = "mdy"
	YearFirst  Dates = "ymd"
)

type dayLayout struct {
	layout string
	order  Dates // of those that can be taken for another one
}

// days are the notations of dates that people and programs use. Package time takes a
// number without its zero, too.
var days = []dayLayout{
	{"2006-1-2", ""}, {"2006/1/2", ""}, {"2006.1.2", ""}, {"20060102", ""},
	{"2.1.2006", DayFirst}, {"2.1.06", DayFirst},
	{"2/1/2006", DayFirst}, {"1/2/2006", MonthFirst}, {"2-1-2006", DayFirst}, {"1-2-2006", MonthFirst},
	{"2/1/06", DayFirst}, {"1/2/06", MonthFirst},
	{"2 Jan 2006", ""}, {"2-Jan-2006", ""}, {"2-Jan-06", ""}, {"Jan 2, 2006", ""}, {"Jan 2 2006", ""},
	{"2 January 2006", ""}, {"January 2, 2006", ""}, {"Mon Jan _2", ""},
}

// unusualDays are read only if the hints name their order, since a version such as 10.4.2 fits them too.
// Without that hint they tell whether a usual reading has a rival.
var unusualDays = []dayLayout{
	{"1.2.2006", MonthFirst}, {"1.2.06", MonthFirst}, {"2-1-06", DayFirst}, {"1-2-06", MonthFirst},
	{"06.1.2", YearFirst}, {"06/1/2", YearFirst}, {"06-1-2", YearFirst},
}

// clocks are the notations of times of day. A fraction of the second is always taken.
var clocks = []string{
	"15:04", "15:04:05", "3:04 PM", "3:04:05 PM", "3:04PM", "3:04:05PM", "15:04:05Z07:00", "15:04:05 Z07:00", "15:04:05 -0700", "15:04:05 MST", "15:04 MST",
	"15:04Z07:00", "15:04:05-0700",
}

// clocksAlone is how many of the first clocks are sought in a column of their own. 00:00-01:00 may be an interval.
const clocksAlone = 7

// candidate is a notation that the times of a column may have.
type candidate struct {
	notation
	text  string // as a format names it
	order Dates
	clock bool // it has no day
	// rival marks a notation of unusualDays that no hint asks for. It never reads a column.
	rival  bool
	latest time.Time // of all cells in this notation
}

// candidates returns the notations that fit a hint, which may be empty. Rivals follow the notations that they rival.
func candidates(hint Dates) []candidate {
	var all []candidate
	for i, d := range slices.Concat(days, unusualDays) {
		if hint != "" && d.order != "" && d.order != hint {
			continue
		}
		for _, layout := range withClocks(d.layout) {
			text := "custom:" + layout
			if layout == "2006-1-2T15:04:05Z07:00" {
				layout, text = time.RFC3339, "rfc3339"
			}
			all = append(all, candidate{notation: notationOf(layout), text: text, order: d.order, rival: hint == "" && i >= len(days)})
		}
	}
	for _, layout := range clocks[:clocksAlone] {
		all = append(all, candidate{notation: notationOf(layout), text: "custom:" + layout, clock: true})
	}
	return append(all, numbers()...)
}

// withClocks returns the layouts of a day, alone and with each time of day.
func withClocks(day string) []string {
	if strings.HasPrefix(day, "Mon") { // date(1)
		return []string{day + " 15:04:05 2006", day + " 15:04:05 MST 2006"}
	}
	all := []string{day}
	for _, clock := range clocks {
		for _, between := range []string{" ", "T", ", "} {
			all = append(all, day+between+clock)
		}
	}
	return all
}

// numbers are the notations of times since 1970.
func numbers() []candidate {
	var all []candidate
	for _, text := range []string{"unix_s", "unix_ms", "unix_us", "unix_ns"} {
		all = append(all, candidate{notation: notation{unit: units[text]}, text: text})
	}
	return all
}

// plausible reports whether a number is meant as a time of this century.
func plausible(t time.Time) bool { return t.Year() >= 2000 && t.Year() < 2100 }
