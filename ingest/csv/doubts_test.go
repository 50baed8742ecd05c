package csv

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestColumnsThatMayMeanSomethingElse(t *testing.T) {
	for name, c := range map[string]struct {
		header        string
		row           func(i int) string
		format, doubt string
	}{
		"devices":        {"index,used [MiB]", func(i int) string { return fmt.Sprint(i%2, ",1400 MiB") }, "2:label:index,3:metric:used_bytes", ""},
		"sorted devices": {"index,v", func(i int) string { return fmt.Sprint(i/50, ",1") }, "2:label:index,3:metric:v", ""},
		"one device":     {"index,used [MiB]", func(int) string { return "0,1400 MiB" }, "3:metric:used_bytes", ""},
		"a rate":         {"read (MB/s),t [min],t min", func(int) string { return "2 MB/s,3 min,3 min" }, "2:metric:read_bytes_per_second,3:metric:t_seconds,4:metric:t_min_2", ""},
		"two units":      {"a bytes,a kB", func(int) string { return "2,2 kB" }, "2:metric:a_bytes,3:metric:a_bytes_2", ""},
		"plain numbers":  {"used [MiB]", func(int) string { return "1400" }, "2:metric:used_MiB", ""},
		"named devices":  {"index,gpu,v", func(i int) string { return fmt.Sprint(i%2, ",g", i%2, ",1") }, "3:label:gpu,4:metric:v", ""},
		"numbered":       {"device,v", func(i int) string { return fmt.Sprint(i%3, ",1") }, "2:metric:device,3:metric:v", "--label=2"},
		"rows":           {"index,v", func(i int) string { return fmt.Sprint(i, ",1") }, "3:metric:v", ""},
		"rounds":         {"record,room,v", func(i int) string { return fmt.Sprint(i/10, ",r", i%10, ",1") }, "3:label:room,4:metric:v", ""},
		"restart":        {"record,v", func(i int) string { return fmt.Sprint(i%60, ",1") }, "3:metric:v", "--label=2"},
		"requests":       {"request,v", func(i int) string { return fmt.Sprint("r", i, ",1") }, "2:label:request,3:metric:v", "request"},
		"pairs":          {"mem,v", func(i int) string { return fmt.Sprint(i%9, ".8MiB / 20MiB,1") }, "2:label:mem,3:metric:v", "--drop-label=mem"},
		"ports":          {"port,v", func(i int) string { return fmt.Sprint("1/", i%9, ",1") }, "2:label:port,3:metric:v", ""},
		"many hosts":     {"host,v", func(i int) string { return fmt.Sprint("h", i%90, ",1") }, "2:label:host,3:metric:v", ""},
	} {
		table := "time," + c.header + "\n"
		for i := range 100 {
			table += fmt.Sprintf("%d,%s\n", 1706697900+i, c.row(i))
		}
		g, err := Survey(strings.NewReader(table), Hints{})
		if got := FormatText(g.Columns); err != nil || got != "1:time:unix_s,"+c.format {
			t.Errorf("%s: %s, %v", name, got, err)
		}
		if got := strings.Join(append(g.Doubts.Warnings, g.Doubts.Unique...), " "); !strings.Contains(got, c.doubt) || c.doubt == "" && got != "" {
			t.Errorf("%s: warns %q", name, got)
		}
	}
}

func TestAZoneAboveTheHeaderNeedsAHint(t *testing.T) {
	for _, c := range []struct {
		zone, time string
		hint       *time.Location
		stops      bool
	}{
		{"Europe/Berlin", "2024-01-31T10:00", nil, true},
		{"Europe/Berlin", "2024-01-31T10:00", time.UTC, false},
		{"Europe/Berlin", "2024-01-31T10:00:00+01:00", nil, false},
		{"Europe/Berlin", "1706697900", nil, false},
		{"GMT", "2024-01-31T10:00", nil, false},
	} {
		table := "latitude,longitude,timezone\n52.52,13.42," + c.zone + "\n\ntime,sales EST\n" + strings.Repeat(c.time+",1.5\n", 3)
		if _, err := Survey(strings.NewReader(table), Hints{Zone: c.hint}); errors.Is(err, ErrZone) != c.stops || !c.stops && err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAZoneInTheHeaderNeedsAHint(t *testing.T) {
	for header, want := range map[string]error{
		"Time (CET)": ErrZone, "time_PST": ErrZone, "Date Time GMT-05:00": ErrZone, "(PDH-CSV 4.0) (Mitteleuropäische Zeit)(-60)": ErrZone,
		"Time (UTC)": nil, "Time GMT+00:00": nil, "TIMESTAMP": nil, "(PDH-CSV 4.0) (Coordinated Universal Time)(0)": nil,
	} {
		table := header + ",v\n2024-01-31 10:45:00,1\n"
		if _, err := Survey(strings.NewReader(table), Hints{}); !errors.Is(err, want) {
			t.Errorf("%s: %v", header, err)
		}
		if _, err := Survey(strings.NewReader(table), Hints{Zone: time.UTC}); err != nil {
			t.Errorf("%s with a hint: %v", header, err)
		}
		if _, err := Survey(strings.NewReader(header+",v\n2024-01-31T10:45:00+01:00,1\n"), Hints{}); err != nil {
			t.Errorf("%s with an offset: %v", header, err)
		}
	}
}

func TestTimesTellRowNumbersFromDevices(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		rows        int
		step, round time.Duration
		label       bool
		doubt       string
	}{
		"hours of days":     {24, time.Hour, day, false, "--label=1"},
		"quarter hours":     {96, 15 * time.Minute, day, false, "--label=1"},
		"office hours":      {9, time.Hour, day, false, "--label=1"},
		"devices at once":   {8, 0, time.Second, true, ""},
		"a daily walk":      {8, 5 * time.Minute, day, true, ""},
		"the last is first": {2, -time.Second, day, true, ""},
		"devices in turn":   {4, time.Minute, 4 * time.Minute, true, "--drop-label=index"},
	} {
		for header, layout := range map[string]string{"time": time.DateTime, "date,time": "02.01.2006,15:04:05"} {
			var rows []string
			for i := range 7 * c.rows {
				at := time.Date(2024, 1, 23, 0, 0, 0, 0, time.UTC).Add(time.Duration(i/c.rows)*c.round + time.Duration(i%c.rows)*c.step)
				rows = append(rows, fmt.Sprintf("%d,%s,0.5\n", i%c.rows, at.Format(layout)))
			}
			for range 2 {
				g, err := Survey(strings.NewReader("index,"+header+",kwh\n"+strings.Join(rows, "")), Hints{})
				got := strings.Join(g.Doubts.Warnings, " ")
				if err != nil || (g.Columns[0].Kind == Label) != c.label || !strings.Contains(got, c.doubt) || c.doubt == "" && got != "" {
					t.Errorf("%s from %q: %s, warns %q, %v", name, rows[0], FormatText(g.Columns), got, err)
				}
				slices.Reverse(rows)
			}
		}
	}
}
