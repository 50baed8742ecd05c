package transfer

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/varve-db/varve/ingest/timeunit"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/series"
)

const yearMillis = 365 * 24 * 3600 * 1000

// watchTimes wraps a decoder, and keeps a time in 1970 or in the far future for Warnings.
func (l *lineFile) watchTimes(decode func(*series.Batch, []byte) error) func(*series.Batch, []byte) error {
	return func(dst *series.Batch, line []byte) error {
		err := decode(dst, line)
		if n := len(dst.Timestamps); n > 0 {
			t := dst.Timestamps[n-1]
			tooEarly := t > 0 && t < yearMillis && !l.options.Keep1970
			if tooEarly || t > 10_000*yearMillis {
				l.oddTime.Store(t)
			}
		}
		return err
	}
}

// Warnings implements Warner.
func (l *lineFile) Warnings() []string {
	all := l.unitWarnings()
	if l.guessed != nil && *l.guessed {
		all = append(all, "timestamps that would lie in 1970 were read in a coarser unit, such as seconds; --keep-1970 turns that off")
	}
	if l.influx != nil {
		all = append(all, l.influx.warnings(l.options.Database)...)
	}
	if l.repeatedHour != nil && *l.repeatedHour > 0 {
		all = append(all, fmt.Sprintf("the clock repeats an hour when summer time ends, and both hours were stored as one. That affects %s: "+
			"write the times in UTC or with an offset to keep them apart", readable.Plural(*l.repeatedHour, "row")))
	}
	return all
}

// unitWarnings names the unit in which an odd time would lie between 2000 and next year.
func (l *lineFile) unitWarnings() []string {
	assumed := map[Format]time.Duration{JSONLines: time.Millisecond, Exposition: time.Millisecond, OpenMetrics: time.Second}[l.format]
	if l.format == Influx {
		assumed, _ = time.ParseDuration("1" + cmp.Or(l.options.Precision, "ns")) // Another name gives 0, and no warning.
	}
	for i, precision := range []string{"ns", "us", "ms", "s"} {
		unit := time.Duration(math.Pow10(3 * i))
		meant := float64(l.oddTime.Load()) * float64(unit) / float64(max(assumed, 1))
		if assumed == 0 || meant < 30*yearMillis || meant > float64(l.options.Now.UnixMilli()+yearMillis) {
			continue
		}
		advice := "this format needs " + timeunit.Names[assumed]
		if l.format == Influx {
			advice = "import the file with --precision=" + precision
		}
		if unit > assumed {
			advice += ". If 1970 is meant, add --keep-1970"
		}
		return []string{fmt.Sprintf("timestamps seem to be in %s: %s", timeunit.Names[unit], advice)}
	}
	return nil
}
