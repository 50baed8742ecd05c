package csv

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// read surveys a table and decodes it as it was found out.
func read(t *testing.T, table string, h Hints) string {
	t.Helper()
	g, err := Survey(strings.NewReader(table), h)
	if err != nil {
		return err.Error()
	}
	return decodeWith(table, g.Options)
}

func TestTablesOfSpreadsheetsAndLoggers(t *testing.T) {
	const room = "{__name__=\"Temperature_C\", room=\"a b\"} 1706697900000 21.5\n{__name__=\"Temperature_C\", room=\"c\"} 1706697960000 1234\n"
	const wide = "{__name__=\"in\"} 1706697900000 21.5\n{__name__=\"out\"} 1706697900000 -3\n{__name__=\"in\"} 1706697960000 22\n"
	for name, c := range map[string]struct{ table, want string }{
		"comma":         {"time,room,Temperature (°C)\n2024-01-31 10:45:00,a b,21.5\n2024-01-31 10:46:00,c,1234\n", room},
		"German":        {"Zeit;room;Temperature °C\n31.01.2024 10:45;a b;21,5\n31.01.2024 10:46;c;1.234,0\n", room},
		"tabs":          {"time\troom\tTemperature C\n2024-01-31T10:45:00Z\ta b\t21.5\n2024-01-31T10:46:00Z\tc\t1234\n", room},
		"title":         {"Report of January\n\nmade,2024-02-01\ntime,room,Temperature C\n,,°C\n01/31/2024 10:45 AM,a b,21.5\n,,\n01/31/2024 10:46 AM,c,\"1,234.0\"\n", room},
		"sep=":          {"sep=;\nTime;room;Temperature C\n31/01/24 10:45;a b;21,5\n31/01/24 10:46;c;1234\n", room},
		"day and clock": {"Date;Time;room;Temperature C\n31.1.2024;10:45;a b;21,5\n31.1.2024;10:46;c;1234\n", room},
		"unix":          {"ts|room|Temperature C\n1706697900|a b|21.5\n1706697960|c|1234\n", room},
		"no header":     {"1706697900000,a b,21.5\n1706697960000,c,1234\n", strings.NewReplacer("Temperature_C", "column_3", "room", "column_2").Replace(room)},
		"wide":          {"#,time,in,out\n1,2024-01-31 10:45,21.5,-3\n2,2024-01-31 10:46,22,\n", wide},
		"long":          {"metric,time,value\nin,2024-01-31 10:45,21.5\nout,2024-01-31 10:45,-3\nin,2024-01-31 10:46,22\n", wide},
		"identifiers":   {"time,sensor_id,value\n2024-01-31 10:45,7,21.5\n", "{__name__=\"value\", sensor_id=\"7\"} 1706697900000 21.5\n"},
		"names alike":   {"time,a-b,a b\n2024-01-31 10:45,1,2\n", "{__name__=\"a_b\"} 1706697900000 1\n{__name__=\"a_b_2\"} 1706697900000 2\n"},
		"total":         {"time,v\n2024-01-31 10:45,1\n2024-01-31 10:46,2\nTotal,3\n", "malformed row: column 1: \"Total\" is no time in the notation custom:2006-1-2 15:04\n{__name__=\"v\"} 1706697900000 1\n{__name__=\"v\"} 1706697960000 2\n"},
		"error":         {"time,v\n2024-01-31 10:45,1\n2024-01-31 10:46,#DIV/0!\n2024-01-31 10:47,3\n", "malformed row: column 2: \"#DIV/0!\" is no number\n{__name__=\"v\"} 1706697900000 1\n{__name__=\"v\"} 1706698020000 3\n"},
		"words":         {"time,Größe,note\n2024-01-31 10:45,1,\n2024-01-31 10:45,n/a,x\n", "{__name__=\"Grosse\"} 1706697900000 1\n"},
	} {
		if got := read(t, c.table, Hints{}); got != c.want {
			t.Errorf("%s\n%s\n got %s\nwant %s", name, c.table, got, c.want)
		}
	}
}

func TestTitlesAndUnmeasuredCellsLeaveTheColumnsAlone(t *testing.T) {
	const rows = "time,v\n2024-01-31 10:45,1\n2024-01-31 10:46,2.5\n"
	want := read(t, rows, Hints{})
	for _, title := range []string{"Start time,2024-01-31 09:00:00\nInterval,60\n\n", "Logger,X1\n"} {
		if got := read(t, title+rows, Hints{}); got != want {
			t.Errorf("below %q: got %s, want %s", title, got, want)
		}
	}
	got := read(t, rows+"2024-01-31 10:47,#DIV/0!\n2024-01-31 10:48,<0.1\n2024-01-31 10:49,>9\n", Hints{})
	if !strings.HasSuffix(got, want) || strings.Count(got, "is no number") != 3 {
		t.Errorf("got %s", got)
	}
}

func TestWhatHasTwoMeaningsIsNotGuessed(t *testing.T) {
	const dates = "time,v\n01/02/2024 10:00,1\n02/02/2024 10:00,2\n"
	const numbers = "time;v\n2024-02-01 10:00;5\n2024-02-01 10:01;1.234\n"
	for _, c := range []struct {
		table string
		hints Hints
		want  string
	}{
		{dates, Hints{}, `line 2: "01/02/2024 10:00" may be 2024-02-01 or 2024-01-02, and no line resolves it`},
		{dates, Hints{Dates: DayFirst}, "{__name__=\"v\"} 1706781600000 1\n{__name__=\"v\"} 1706868000000 2\n"},
		{dates, Hints{Dates: MonthFirst}, "{__name__=\"v\"} 1704189600000 1\n{__name__=\"v\"} 1706868000000 2\n"},
		{dates + "13/02/2024 10:00,3\n", Hints{}, "{__name__=\"v\"} 1706781600000 1\n{__name__=\"v\"} 1706868000000 2\n{__name__=\"v\"} 1707818400000 3\n"},
		{numbers, Hints{}, `line 3: "1.234" may be 1.234 or 1234, and no line resolves it`},
		{numbers, Hints{Decimal: ','}, "{__name__=\"v\"} 1706781600000 5\n{__name__=\"v\"} 1706781660000 1234\n"},
		{numbers, Hints{Decimal: '.'}, "{__name__=\"v\"} 1706781600000 5\n{__name__=\"v\"} 1706781660000 1.234\n"},
		{numbers + "2024-02-01 10:02;0.5\n", Hints{}, "{__name__=\"v\"} 1706781600000 5\n{__name__=\"v\"} 1706781660000 1.234\n{__name__=\"v\"} 1706781720000 0.5\n"},
	} {
		if got := read(t, c.table, c.hints); got != c.want {
			t.Errorf("%s %+v\n got %s\nwant %s", c.table, c.hints, got, c.want)
		}
	}
}

func TestFilesThatAreNoTables(t *testing.T) {
	for table, want := range map[string]error{
		"": ErrUnknown, "a,b\nc,d\n": ErrUnknown, "only\none\n": ErrUnknown, "time,a\n2024-01-31 10:45,x\n": ErrUnknown,
		"time,a\n2024-01-31 10:45,1\n2024-01-31 10:45,K\xfcche\n": ErrEncoding,
		"time;a;b\n2024-01-31 10:45;1,5;2.5\n":                    ErrUnknown,
	} {
		if _, err := Survey(strings.NewReader(table), Hints{}); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", table, err, want)
		}
	}
}

func TestALongTableIsSurveyedWhole(t *testing.T) {
	var s strings.Builder
	s.WriteString("time,v\n")
	for i := range 40_000 {
		fmt.Fprintf(&s, "0%d/02/2024 10:00,%d\n", i%9+1, i)
	}
	s.WriteString("31/01/2024 10:00,0.5\n")
	g, err := Survey(strings.NewReader(s.String()), Hints{})
	if err != nil || g.Rows != 40_001 || FormatText(g.Columns) != "1:time:custom:2/1/2006 15:04,2:metric:v" {
		t.Errorf("%+v, %v", g, err)
	}
}

func TestExportsOfMetersAndHWiNFO(t *testing.T) {
	const interval = "31/01/2024;10:45:00;31/01/2024;11:00:00;"
	for name, c := range map[string]struct{ table, want string }{
		"times without zeros": {
			"Date,Time,\"CPU [%]\",\n31.1.2024,10:45:0.813,1.5,\n31.1.2024,11:5:10.000,2,\n",
			"{__name__=\"CPU\"} 1706697900813 1.5\n{__name__=\"CPU\"} 1706699110000 2\n",
		},
		"a footer": {
			"Date,v\n" + strings.Repeat("31.1.2024,1\n", 6) + "Date,v\n,Board\n,Other\n",
			"malformed row: column 2: \"Other\" is no number\n" + strings.Repeat("{__name__=\"v\"} 1706659200000 1\n", 6),
		},
		"a short log with a footer": {
			"Date,v,\n31.1.2024,1,\nDate,v,\n,Drive [C:, D:],\n", "{__name__=\"v\"} 1706659200000 1\n",
		},
		"a ratio is no time": {"Date,screen,v\n31.1.2024,16:9,1\n", "{__name__=\"v\", screen=\"16:9\"} 1706659200000 1\n"},
		"a port is no time": {
			"date,port,v\n2024-01-31,0:1:1,1\n2024-01-31,1:12:1,2\n",
			"{__name__=\"v\", port=\"0:1:1\"} 1706659200000 1\n{__name__=\"v\", port=\"1:12:1\"} 1706659200000 2\n",
		},
		"a port before the time": {"date,port,time,v\n2024-01-31,0:1:2,10:45:00,1\n", "{__name__=\"v\", port=\"0:1:2\"} 1706697900000 1\n"},
		"a quoted formula":       {"time,id,v\n2024-01-31 10:45,\"=\"\"0012\"\"\",1\n", "{__name__=\"v\", id=\"0012\"} 1706697900000 1\n"},
		"an interval": {
			"From date;From time;To date;To time;ean;v\n" + interval + "=\"012345678901234567\";0,5\n",
			"{__name__=\"v\", ean=\"012345678901234567\"} 1706697900000 0.5\n",
		},
		"a forecast keeps its second time": {
			"date;time;day;hour;v\n" + interval + "1\n", "{__name__=\"v\", day=\"31/01/2024\", hour=\"11:00:00\"} 1706697900000 1\n",
		},
		"all cells as text": {"time,v\n=\"2024-01-31 10:45\",=\"7\"\n", "{__name__=\"v\"} 1706697900000 7\n"},
		"no formula":        {"time,a,v\n2024-01-31 10:45,\"x,=\",1\n", "{__name__=\"v\", a=\"x,=\"} 1706697900000 1\n"},
	} {
		if got := read(t, c.table, Hints{}); got != c.want {
			t.Errorf("%s\n%s\n got %s\nwant %s", name, c.table, got, c.want)
		}
	}
}

func TestAHeaderKeepsItsLetters(t *testing.T) {
	for header, want := range map[string]string{
		"温度": "温度", "Strøm": "Strøm", "Ström": "Strom", "Sıcaklık": "Sıcaklık", "Точка росы, °C": "Точка_росы_C", "तापमान": "तापमान",
		"Größe": "Grosse", "Temp ºC": "Temp_C", "Łódź": "Łódź", "온도": "온도", "1 号": "_1_号", "°": "column_2", "m³": "m",
	} {
		if got := nameOf(header, 1, map[string]bool{}); got != want {
			t.Errorf("%s becomes %s, want %s", header, got, want)
		}
	}
}

func TestTitlesWithDatesAreNoData(t *testing.T) {
	const want = "{__name__=\"kWh\"} 1799834400000 1.5\n"
	for _, table := range []string{
		"Name,Ann Lee,,\nStart Date,01/13/2027,,\nEnd Date,01/14/2027,,\n,,,\nStart Interval Date/Time,kWh,Note,Flag\n01/13/2027 10:00,1.5,,\n",
		"Name,Ann Lee\nDate,01/13/2027\nStart Interval Date/Time,kWh\n01/13/2027 10:00,1.5\n",
		"Start Date,01/13/2027\nName,Ann Lee\nStart Interval Date/Time,kWh\n01/13/2027 10:00,1.5\n",
		"Name,Ann Lee,\nStart Date,01/13/2027,\nNote,Period,kWh\n,01/13/2027 10:00,1.5\n",
	} {
		if got := read(t, table, Hints{}); got != want {
			t.Errorf("%s\ngot %s", table, got)
		}
	}
}

func TestNumbersAmongTexts(t *testing.T) {
	const table = "entity_id,state,last_changed\nmeter,1.5,2024-01-31T10:45:00Z\ndoor,on,2024-01-31T10:45:00Z\n"
	if got := read(t, table, Hints{}); !strings.Contains(got, `column 2 has numbers, but 1 of its 2 cells are texts, such as "on" in line 3`) {
		t.Error(got)
	}
	if got, _ := readAs(t, table); !strings.HasSuffix(got, "{__name__=\"state\", entity_id=\"meter\"} 1706697900000 1.5\n") {
		t.Error(got)
	}
	got := read(t, "Time,a,b\n2024-01-31 10:45,'-18.5,'-2 °C\n", Hints{})
	if got != "{__name__=\"a\"} 1706697900000 -18.5\n{__name__=\"b\"} 1706697900000 -2\n" {
		t.Error(got)
	}
}
