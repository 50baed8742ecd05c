package terminal

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/unixtime"
)

// ErrTime means that a text is not a time.
var ErrTime = errors.New("not a time: use now, -1h, now-1h30m, 19:40, yesterday, 2006-01-02, 2006-01-02 15:04, RFC 3339 or Unix seconds")

// timeError is an ErrTime of which more is known.
type timeError string

func (e timeError) Error() string { return string(e) }
func (timeError) Unwrap() error   { return ErrTime }

// ParseTime reads a time: an absolute one or one relative to now. Of a day, month or
// year it is the beginning. What names no zone is in that of now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	p, err := parsePeriod(text, now)
	return p.start, err
}

// ParseEnd reads the end of a range, which includes the day, month or year that text
// names, to its last millisecond.
func ParseEnd(text string, now time.Time) (time.Time, error) {
	p, err := parsePeriod(text, now)
	if err != nil || p.next.IsZero() {
		return p.start, err
	}
	return p.next.Add(-time.Millisecond), nil
}

// period is a day, month or year, or an instant, after which next is zero.
type period struct{ start, next time.Time }

func parsePeriod(given string, now time.Time) (period, error) {
	text := strings.ToLower(strings.TrimSpace(given))
	if at, is, err := parseRelative(text, now); is || err != nil {
		return period{start: at}, err
	}
	if n, err := strconv.ParseFloat(text, 64); err == nil && !dateDigits.MatchString(text) {
		if at, _, ok := unixtime.Guess(n); ok {
			return period{start: at.In(now.Location())}, nil
		}
	} else if p, err := parseCalendar(text, now); err == nil || errors.As(err, new(timeError)) {
		return p, err
	}
	return period{}, fmt.Errorf("%q is %w", given, ErrTime)
}

// parseRelative reads now, now-1h and -1h.
func parseRelative(text string, now time.Time) (at time.Time, is bool, err error) {
	offset, isNow := strings.CutPrefix(text, "now")
	offset = strings.ReplaceAll(offset, " ", "")
	switch {
	case isNow && offset == "":
		return now, true, nil
	case offset == "" || offset[0] != '-' && offset[0] != '+':
		if d, err := ParseDuration(text); err == nil && d > 0 && !isNow && !isNumber(text) {
			return now, false, timeError(fmt.Sprintf("%q is a duration: write -%s for that long ago", text, text))
		}
		return now, false, nil
	case isNumber(offset[1:]):
		return now, false, timeError(fmt.Sprintf("%q has no unit: write %ss for seconds, %sm for minutes", text, text, text))
	}
	d, err := ParseDuration(offset[1:])
	if err != nil {
		return now, false, nil
	}
	if offset[0] == '-' {
		d = -d
	}
	return now.Add(d), true, nil
}

func isNumber(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return err == nil
}

// ParseDuration reads a duration as PromQL writes it (1h30m, 1d), or seconds.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := ParseUnits(text); err == nil {
		return d, nil
	}
	if s, err := strconv.ParseFloat(text, 64); err == nil && s >= 0 && s < 1e9 {
		return time.Duration(s * float64(time.Second)), nil
	}
	return 0, fmt.Errorf("%q is not a duration such as 15s, 1h30m or 1d", text)
}

// ParseUnits reads a duration with units: as the settings of a server have it (30d,
// 1h30m), or as Go writes it (1.5h).
func ParseUnits(text string) (time.Duration, error) {
	if d, err := model.ParseDuration(text); err == nil {
		return time.Duration(d), nil
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return d, nil
	}
	if n, err := strconv.ParseFloat(text, 64); err == nil && n > 0 {
		return 0, fmt.Errorf("%q has no unit: write %ss, %sm, %sh or %sd", text, text, text, text, text)
	}
	return 0, fmt.Errorf("%q is not a duration: write it as 30s, 10m, 1h30m or 90d", text)
}

// ChooseStep returns a round step that gives about points points.
func ChooseStep(span time.Duration, points int) time.Duration {
	steps := []time.Duration{
		time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 15 * time.Second, 30 * time.Second,
		time.Minute, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute, 15 * time.Minute, 30 * time.Minute,
		time.Hour, 2 * time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour,
	}
	want := span / time.Duration(max(points, 1))
	for _, s := range steps {
		if s >= want {
			return s
		}
	}
	const day = 24 * time.Hour
	return (want + day - 1) / day * day
}

// moment returns the time of Unix seconds, to the millisecond.
func moment(seconds float64) time.Time {
	return time.UnixMilli(int64(math.Round(seconds * 1000)))
}

func sortPoints(points []Point) {
	slices.SortStableFunc(points, func(x, y Point) int { return cmp.Compare(x.Time.UnixMilli(), y.Time.UnixMilli()) })
}
