package csv

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// readAs returns what a table holds in the first reading that Survey finds or offers, and whether it has asked.
func readAs(t *testing.T, table string) (samples string, asked bool) {
	t.Helper()
	g, err := Survey(strings.NewReader(table), Hints{})
	if undecided, ok := errors.AsType[*Undecided](err); ok {
		return decode(t, FormatText(undecided.Readings[0].Columns), table, g.Options), true
	}
	if err != nil {
		t.Fatalf("%s: %v", table, err)
	}
	return decodeWith(table, g.Options), false
}

func TestATimeOfDayNeverBecomesALabel(t *testing.T) {
	const want = "{__name__=\"v\"} 1706691600000 1\n{__name__=\"v\"} 1706706000000 2\n" // 09:00 and 13:00
	for _, c := range []struct {
		header, first, second string
		asks                  bool
	}{
		{"Time", "9:00 am", "1:00 pm", false},
		{"x", "9:00:00 a.m.", "1:00:00 p.\u00a0m.", false},
		{"x", "9:00:00\u202fAM", "1:00:00\u202fPM", false},
		{"x", "9:00am", "1:00pm", false},
		{"x", "09:00:00.000Z", "14:00:00+01:00", false},
		{"time", "9:0:0", "13:0:0", false},
		{"x", "9:0:0", "13:0:0", true},
		{"x", "9.00.00", "13.00.00", true},
		{"x", "09:00-10:00", "13:00-14:00", true},
		{"x", "09:00 – 10:00", "13:00 – 14:00", true},
		{"x", "9h00", "13h00", true},
		{"x", "9 AM", "1 PM", true},
		{"x", "9.00 am", "1.00 pm", true},
		{"Time", "0900", "1300", true},
		{"Time", "090000", "130000", true},
		{"Time", "9.00", "13.00", true},
		{"Uhrzeit", "09-00-00", "13-00-00", true},
		{"x", "1899-12-30 09:00:00", "1899-12-30 13:00:00", true},
	} {
		table := fmt.Sprintf("Date,%s,v\n2024-01-31,%s,1\n2024-01-31,%s,2\n", c.header, c.first, c.second)
		if got, asked := readAs(t, table); got != want || asked != c.asks {
			t.Errorf("%+v: asked %v, got %s", c, asked, got)
		}
	}
	for table, asks := range map[string]bool{
		"Date,Time,v\n2024-01-31 00:00:00,09:00,1\n2024-01-31 00:00:00,13:00,2\n":  true,
		"Date,Time,x,v\n2024-01-31,9:00:00,AM,1\n2024-01-31,1:00:00,PM,2\n":        false,
		"Time,x,v\n2024-01-31 09:00,a.m.,1\n2024-01-31 01:00,p.m.,2\n":             false,
		"Time,v\n2024-01-31 09:00-10:00,1\n2024-01-31 13:00-14:00,2\n":             true,
		"Time,v\n2024-01-31 04:00-05:00,1\n2024-01-31 08:00-05:00,2\n":             false,
		"Time,v\n\"2024-01-31, 9:00:00 a.m.\",1\n\"2024-01-31, 1:00:00 p.m.\",2\n": false,
	} {
		if got, asked := readAs(t, table); got != want || asked != asks {
			t.Errorf("%s: asked %v, got %s", table, asked, got)
		}
	}
}

func TestNamesThatLookLikeTimesStayLabels(t *testing.T) {
	for _, c := range [][2]string{
		{"x", "0:1:2"}, {"port", "1:12:1"}, {"x", "10.10.20.30"}, {"x", "00:11:22:33:44:55"}, {"x", "web1:22"},
		{"firmware", "2.10.15"}, {"x", "10.4.2"}, {"x", "12 Main Street"}, {"x", "10 amps"}, {"time", "morning"},
	} {
		got, asked := readAs(t, c[0]+",date,v\n"+c[1]+",2024-01-31,1\n")
		if asked || !strings.Contains(got, fmt.Sprintf("%s=%q} 1706659200000 1", c[0], c[1])) {
			t.Errorf("%q: asked %v, got %s", c, asked, got)
		}
	}
	got := read(t, "date,shift,v\n2024-01-31,06:00-14:00,1\n", Hints{AsLabels: []string{"shift"}})
	if !strings.Contains(got, `shift="06:00-14:00"`) {
		t.Error(got)
	}
}

func TestTheOrderOfDates(t *testing.T) {
	now := time.Date(2027, 1, 5, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		cell  string
		order Dates
		want  string
	}{
		{"12.10.2026", "", "is 2026-10-12T08:00:00Z []"},
		{"12.10.2026", MonthFirst, "is 2026-12-10T08:00:00Z []"},
		{"12.25.26", MonthFirst, "is 2026-12-25T08:00:00Z []"},
		{"26.12.24", YearFirst, "is 2026-12-24T08:00:00Z []"},
		{"27/01/01", YearFirst, "is 2027-01-01T08:00:00Z []"},
		{"26-12-24", DayFirst, "is 2024-12-26T08:00:00Z []"},
		{"31.12.26", "", "is 2026-12-31T08:00:00Z []"},
		{"04.08.21", "", "if it means 2021-04-08, add --dates=mdy"},
		{"26.12.24", "", "may be 2024-12-26 or 2026-12-24"},
		{"21/04/08", "", "may be 2008-04-21 or 2021-04-08"},
		{"31.12.2026", MonthFirst, "none has times"},
	} {
		g, err := Survey(strings.NewReader("time,v\n"+c.cell+" 08:00:00,1\n"), Hints{Dates: c.order, Now: now})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(g.Meaning(0), " ", g.Doubts.Warnings)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
