package demo

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// labels are members of a JSON object, each after a comma. Names and values must need no escaping.
type labels string

func (l labels) with(name, value string) labels { return l + labels(`,"`+name+`":"`+value+`"`) }

func target(job, instance string) labels {
	return labels("").with("job", job).with("instance", instance)
}

type seriesKey struct {
	metric string
	labels labels
}

// series holds the samples that are not sent yet, as items of JSON arrays, each after a comma.
type series struct {
	values, timestamps []byte
	total              float64   // of a counter
	last               time.Time // of the last sample that is no stale marker
}

// recorder collects samples as a scraper would, and turns them into JSON lines.
type recorder struct {
	at     time.Time // of the current scrape
	series map[seriesKey]*series
}

func (r *recorder) find(metric string, l labels) *series {
	key := seriesKey{metric, l}
	if r.series[key] == nil {
		r.series[key] = new(series)
	}
	return r.series[key]
}

func (r *recorder) gauge(metric string, l labels, value float64) {
	r.find(metric, l).add(r.at, value)
}

// count adds what has happened since the last scrape to a counter.
func (r *recorder) count(metric string, l labels, increase float64) {
	s := r.find(metric, l)
	s.total += increase
	s.add(r.at, s.total)
}

func (s *series) add(at time.Time, value float64) {
	s.last = at
	s.values = strconv.AppendFloat(append(s.values, ','), math.Round(value*1000)/1000, 'f', -1, 64)
	s.addTimestamp(at)
}

func (s *series) addTimestamp(at time.Time) {
	s.timestamps = strconv.AppendInt(append(s.timestamps, ','), at.UnixMilli(), 10)
}

// endScrape writes a stale marker for each series that has just disappeared, and moves on to the next scrape.
func (r *recorder) endScrape() {
	previous := r.at.Add(-interval)
	for _, s := range r.series {
		if s.last.Equal(previous) {
			s.values = append(s.values, ",null"...)
			s.addTimestamp(r.at)
		}
	}
	r.at = r.at.Add(interval)
}

// takeLines returns the samples since its last call.
func (r *recorder) takeLines() (lines []byte) {
	const format = `{"metric":{"__name__":%q%s},"values":[%s],"timestamps":[%s]}` + "\n"
	for key, s := range r.series {
		if len(s.values) > 0 {
			lines = fmt.Appendf(lines, format, key.metric, key.labels, s.values[1:], s.timestamps[1:])
			s.values, s.timestamps = nil, nil
		}
	}
	return lines
}
