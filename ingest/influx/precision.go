package influx

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/varve-db/varve/ingest/timeunit"
)

// ErrPrecision means that a precision is none that the protocol knows.
var ErrPrecision = errors.New("unknown precision")

// Precision is the unit of timestamps. The zero value is a nanosecond.
type Precision struct {
	// One of them is above 1, or both are 0: a unit is a part of a millisecond or
	// some of them.
	perMilli, millis int64
	auto             bool // The size of each timestamp tells its unit.
	unstated         bool // The same holds for a plausible date, and other timestamps are nanoseconds.
}

// ParsePrecision returns the precision with that name. No name is nanoseconds, unless a coarser unit gives a plausible date.
func ParsePrecision(name string) (Precision, error) {
	const second = 1000
	switch name {
	case "":
		return Precision{unstated: true}, nil
	case "ns", "n":
		return Precision{}, nil
	case "auto":
		return Precision{auto: true}, nil
	case "us", "u", "µs", "µ":
		return Precision{perMilli: 1000}, nil
	case "ms":
		return Precision{millis: 1}, nil
	case "s":
		return Precision{millis: second}, nil
	case "m":
		return Precision{millis: 60 * second}, nil
	case "h":
		return Precision{millis: 3600 * second}, nil
	}
	return Precision{}, fmt.Errorf("%w %q: use ns, us, ms, s, m or h", ErrPrecision, name)
}

// Unit returns the unit in which a timestamp of 1970 is read.
func (p Precision) Unit() time.Duration {
	switch {
	case p.auto:
		return time.Second
	case p.millis > 0:
		return time.Duration(p.millis) * time.Millisecond
	case p.perMilli > 0:
		return time.Microsecond
	}
	return time.Nanosecond
}

// unitOf returns the unit of t. The bounds of auto are those of InfluxDB 3.
func (p Precision) unitOf(t int64) Precision {
	switch size := uint64(max(t, -t)); {
	case p.unstated && timeunit.Of(t, time.Nanosecond) == time.Nanosecond, !p.unstated && !p.auto:
		return p
	case size < 5e9:
		return Precision{millis: 1000}
	case size < 5e12:
		return Precision{millis: 1}
	case size < 5e15:
		return Precision{perMilli: 1000}
	}
	return Precision{}
}

// toMillis converts t units since 1970, rounding down. It reports false for what
// milliseconds cannot hold.
func (p Precision) toMillis(t int64) (int64, bool) {
	if p.millis > 0 {
		limit := math.MaxInt64 / p.millis
		return t * p.millis, t <= limit && t >= -limit
	}
	per := p.perMilli
	if per == 0 {
		per = 1e6
	}
	ms := t / per
	if t%per < 0 {
		ms--
	}
	return ms, true
}

// cutNanos returns the nanoseconds of t that toMillis loses. They are negative before 1970.
func (p Precision) cutNanos(t int64) int32 {
	switch {
	case p.millis > 0:
		return 0
	case p.perMilli > 0:
		return int32(t % p.perMilli * (1e6 / p.perMilli))
	}
	return int32(t % 1e6)
}
