package terminal

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// TestPeriods reads what people type as the start and as the end of a range. An end that
// is not given is the start: an instant.
func TestPeriods(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	now := time.Date(2026, 12, 20, 12, 30, 0, 0, zone)
	for text, want := range map[string][2]string{
		"20261220": {"2026-12-20T00:00:00+01:00", "2026-12-20T23:59:59.999+01:00"}, "2026": {"2026-01-01T00:00:00+01:00", "2026-12-31T23:59:59.999+01:00"},
		"202602": {"2026-02-01T00:00:00+01:00", "2026-02-28T23:59:59.999+01:00"}, "2026-02": {"2026-02-01T00:00:00+01:00", "2026-02-28T23:59:59.999+01:00"},
		"2026-12-31": {"2026-12-31T00:00:00+01:00", "2026-12-31T23:59:59.999+01:00"}, "2026/12/31": {"2026-12-31T00:00:00+01:00", "2026-12-31T23:59:59.999+01:00"},
		"31.12.2026": {"2026-12-31T00:00:00+01:00", "2026-12-31T23:59:59.999+01:00"},
		"2026-10-25": {"2026-10-25T00:00:00+02:00", "2026-10-25T23:59:59.999+01:00"},
		"yesterday":  {"2026-12-19T00:00:00+01:00", "2026-12-19T23:59:59.999+01:00"}, "Today": {"2026-12-20T00:00:00+01:00", "2026-12-20T23:59:59.999+01:00"},

		"2026-12-20 19:40": {"2026-12-20T19:40:00+01:00"}, "20.12.2026 19:40:05": {"2026-12-20T19:40:05+01:00"},
		"2026-12-20t19:40:05z": {"2026-12-20T19:40:05Z"}, "2026-12-20T19:40:05.25": {"2026-12-20T19:40:05.25+01:00"}, "2026-12-20 19:40 -0500": {"2026-12-20T19:40:00-05:00"},
		"2026-12-20T19:40Z": {"2026-12-20T19:40:00Z"},
		"19:40":             {"2026-12-20T19:40:00+01:00"}, "yesterday 19:40": {"2026-12-19T19:40:00+01:00"}, "today 8:05": {"2026-12-20T08:05:00+01:00"},
		"now-1h": {"2026-12-20T11:30:00+01:00"}, "now - 1h": {"2026-12-20T11:30:00+01:00"}, "-1.5h": {"2026-12-20T11:00:00+01:00"},
		"1797806400": {"2026-12-20T23:40:00+01:00"}, "1797806400123": {"2026-12-20T23:40:00.123+01:00"}, "1797806400123456": {"2026-12-20T23:40:00.123+01:00"},
		"2026-12-20 19:40 UTC": {"2026-12-20T19:40:00Z"}, "2026-12-20T19:40:05+01:00": {"2026-12-20T19:40:05+01:00"},
		"600": {"1970-01-01T01:10:00+01:00"},
	} {
		start, err := ParseTime(text, now)
		end, endErr := ParseEnd(text, now)
		if want[1] == "" {
			want[1] = want[0]
		}
		if got := [2]string{start.Format(time.RFC3339Nano), end.Format(time.RFC3339Nano)}; err != nil || endErr != nil || got != want {
			t.Errorf("%q: got %s, %v, %v, want %s", text, got, err, endErr, want)
		}
	}
}

// TestTimesThatAreRefused expects to hear how to write what was meant.
func TestTimesThatAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"-30": "write -30s for seconds", "now-30": "write now-30s", "6h": "write -6h", "1.2.2024": "write 2024-01-02 or 2024-02-01",
		"01.02.2024 19:40": "write 2024-01-02 or 2024-02-01", "01/02/2024": "2006-01-02", "2026-02-30": "2006-01-02", "31/12/26": "2006-01-02",
		"2026-12-20 19:40 EST": "RFC 3339", "Sun Dec 20 22:49:15 XYZ 2026": "RFC 3339", "2026 19:40": "2006-01-02 15:04", "": "use now, -1h",
		// As Unix time these would lie in the 1970s.
		"20261320": "2006-01-02", "202613": "2006-01-02", "2026.02": "2006-01-02", "202612201940": "2006-01-02 15:04",
		"soon": "use now, -1h", "2026-12-20 25:00": "use now, -1h", "1e30": "use now, -1h",
	} {
		for _, parse := range []func(string, time.Time) (time.Time, error){ParseTime, ParseEnd} {
			if at, err := parse(text, start); !errors.Is(err, ErrTime) || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, %v, want %s", text, at, err, want)
			}
		}
	}
}

func TestParseUnits(t *testing.T) {
	for text, want := range map[string]time.Duration{"30d": 30 * 24 * time.Hour, "1d12h": 36 * time.Hour, "1.5h": 90 * time.Minute, "0": 0, "250ms": 250 * time.Millisecond} {
		if got, err := ParseUnits(text); err != nil || got != want {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{"30": "write 30s, 30m, 30h or 30d", "-1h": "not a duration", "x": "not a duration", "": "not a duration"} {
		if got, err := ParseUnits(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}
