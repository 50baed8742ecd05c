package backup

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/hashicorp/cronexpr"
	"github.com/prometheus/common/model"
)

// Schedule says when backups are due. The zero value is never.
type Schedule struct {
	every time.Duration
	cron  string
}

const never = "none"

// ParseSchedule reads an interval, five fields of cron, or none.
func ParseSchedule(text string) (s Schedule, err error) {
	fields := strings.Fields(text)
	wrong := fmt.Errorf("%q is no schedule: write an interval of at least 1s such as 6h, five fields of cron such as \"30 2 * * *\", or %s", text, never)
	switch {
	case len(fields) == 1 && fields[0] == never:
		return s, nil
	case len(fields) == 1:
		every, err := model.ParseDuration(fields[0])
		if err != nil || time.Duration(every) < time.Second {
			return s, wrong
		}
		return Schedule{every: time.Duration(every)}, nil
	case len(fields) != 5:
		return s, wrong
	}
	s.cron = strings.Join(fields, " ")
	if _, err := cronexpr.Parse(s.cron); err != nil {
		return Schedule{}, fmt.Errorf("%w: %w", wrong, err)
	}
	if s.Next(time.Unix(0, 0)).IsZero() {
		return Schedule{}, fmt.Errorf("the schedule %q names no time that exists", text)
	}
	return s, nil
}

// Interval returns 0 unless the schedule is an interval.
func (s Schedule) Interval() time.Duration { return s.every }

// String returns what ParseSchedule reads.
func (s Schedule) String() string {
	switch {
	case s.every > 0:
		return model.Duration(s.every).String()
	case s.cron != "":
		return s.cron
	}
	return never
}

// Next returns the first scheduled time after t, in UTC, or the zero time. Intervals count from
// 1970, so 1d is midnight.
func (s Schedule) Next(t time.Time) (next time.Time) {
	if s.every > 0 {
		step := s.every.Milliseconds()
		return time.UnixMilli((t.UnixMilli()/step + 1) * step).UTC()
	}
	expression, err := cronexpr.Parse(s.cron) // an expression is not safe for several goroutines
	if err != nil {
		return time.Time{}
	}
	defer func() {
		if recover() != nil { // the library panics at an empty range, such as 5-1
			next = time.Time{}
		}
	}()
	return expression.Next(t.UTC())
}

// Span returns the age at which the next backup is removed if so many are kept. Without a bound it is the longest Duration.
func (s Schedule) Span(now time.Time, keep int) time.Duration {
	const stepsMax = 1000 // The further steps count as their average.
	first, steps := s.Next(now), min(keep, stepsMax)
	last := first
	for i := 0; i < steps && !last.IsZero(); i++ {
		last = s.Next(last)
	}
	if keep == 0 || last.IsZero() {
		return math.MaxInt64
	}
	seconds := last.Sub(first).Seconds() * float64(keep) / float64(steps)
	return time.Duration(min(seconds, float64(math.MaxInt64/time.Second))) * time.Second
}
