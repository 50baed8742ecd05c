package csv

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// ErrFormat means that a format cannot be understood.
var ErrFormat = errors.New("format")

// Kind is what the cells of a column are.
type Kind int

// The kinds; columns that no format names are ignored.
const (
	Ignored Kind = iota
	Metric       // values of the metric Name
	Label        // values of the label Name; __name__ names the metric of the row
	Time         // times in the notation Name
)

// Column is what a format says of a column.
type Column struct {
	Kind Kind
	Name string
	// Whole says that Survey found only whole numbers in a metric's column. They may be names.
	Whole bool

	moment notation       // of times
	labels []labels.Label // of a metric whose header is a series
	unit   *string        // the base unit of a metric; nil: that of its first value
}

// Series returns the column's name, with the labels that a metric has of its own.
func (c Column) Series() string {
	if c.labels == nil {
		return c.Name
	}
	return seriesText(c.Name, c.labels)
}

// seriesKind is how a format names a metric with labels, as in 2:series:up{job="node"}.
const seriesKind = "series"

// columnsMax bounds the columns of a row, as VictoriaMetrics does.
const columnsMax = 64 << 10

var kindNames = map[string]Kind{"metric": Metric, "label": Label, "time": Time, seriesKind: Metric}

// ParseFormat reads a list of <column>:<kind>:<name>, separated by commas. Columns
// count from 1.
//
// A second column of times is for files that have the time of day in a column of its
// own.
func ParseFormat(text string) ([]Column, error) {
	if text == "" {
		return nil, fmt.Errorf("%w: it is missing: write it as 1:time:rfc3339,2:label:room,3:metric:temperature", ErrFormat)
	}
	var columns []Column
	counts := map[Kind]int{}
	for _, entry := range entries(text) {
		parts := strings.SplitN(entry, ":", 3)
		if len(parts) < 3 {
			return nil, fmt.Errorf("%w: %q must be <column>:<kind>:<name>", ErrFormat, entry)
		}
		at, err := strconv.Atoi(parts[0])
		if err != nil || at < 1 || at > columnsMax {
			return nil, fmt.Errorf("%w: %q must begin with the number of a column, from 1 to %d", ErrFormat, entry, columnsMax)
		}
		c := Column{Kind: kindNames[parts[1]], Name: parts[2]}
		switch {
		case c.Kind == Ignored:
			return nil, fmt.Errorf("%w: %q is neither metric, label nor time", ErrFormat, parts[1])
		case c.Name == "":
			return nil, fmt.Errorf("%w: %q needs a name at its end", ErrFormat, entry)
		case parts[1] == seriesKind:
			if c.Name, c.labels, _ = parseSeries(c.Name); c.Name == "" {
				return nil, fmt.Errorf(`%w: %q must end with a series, such as up{job="node"}`, ErrFormat, entry)
			}
		case c.Kind == Time:
			if c.moment, err = parseNotation(c.Name); err != nil {
				return nil, err
			}
		}
		for len(columns) < at {
			columns = append(columns, Column{})
		}
		if columns[at-1].Kind != Ignored {
			return nil, fmt.Errorf("%w: column %d is named twice", ErrFormat, at)
		}
		columns[at-1] = c
		counts[c.Kind]++
	}
	if half := slices.IndexFunc(columns, Column.isHalf); half >= 0 {
		if counts[Time] == 1 || slices.ContainsFunc(columns[half+1:], func(c Column) bool { return c.Kind == Time }) {
			return nil, fmt.Errorf("%w: the column of AM and PM must be the last of two or three columns of times", ErrFormat)
		}
		counts[Time]--
	}
	switch {
	case counts[Metric] == 0:
		return nil, fmt.Errorf("%w: no column is a metric", ErrFormat)
	case counts[Time] > 2:
		return nil, fmt.Errorf("%w: %d columns are times: there may be one, or one for days and one for times of day", ErrFormat, counts[Time])
	}
	return columns, nil
}

// entries cuts a format where a comma and the number of a column are: notations of
// times may have commas.
func entries(text string) []string {
	var all []string
	begin := 0
	for i := 0; i < len(text); i++ {
		if text[i] == '"' && strings.HasPrefix(strings.TrimLeft(text[begin:], "0123456789"), ":"+seriesKind+":") {
			quoted, _ := strconv.QuotedPrefix(text[i:]) // ParseFormat reports what does not end.
			i += max(len(quoted)-1, 0)
		}
		if text[i] != ',' {
			continue
		}
		number, _, found := strings.Cut(text[i+1:], ":")
		if _, err := strconv.ParseUint(number, 10, 32); found && err == nil || i+1 == len(text) {
			all = append(all, text[begin:i])
			begin = i + 1
		}
	}
	if begin < len(text) {
		all = append(all, text[begin:])
	}
	return all
}

// FormatText writes columns as ParseFormat reads them.
func FormatText(columns []Column) string {
	var all []string
	for i, c := range columns {
		if c.labels != nil {
			all = append(all, fmt.Sprintf("%d:%s:%s", i+1, seriesKind, c.Series()))
		} else if c.Kind != Ignored {
			all = append(all, fmt.Sprintf("%d:%s:%s", i+1, c.Kind, c.Name))
		}
	}
	return strings.Join(all, ",")
}

// String is the kind as formats name it.
func (k Kind) String() string { return [...]string{"ignored", "metric", "label", "time"}[k] }

// TimeUnit returns the unit of a table's numbers of time. It is 0 for other notations.
func TimeUnit(columns []Column) time.Duration {
	for _, c := range columns {
		if c.Kind == Time && c.moment.unit > 0 {
			return c.moment.unit
		}
	}
	return 0
}

// notation reads the times of a column.
type notation struct {
	unit     time.Duration // of a number since 1970; 0: layout
	layout   string        // as package time has it
	named    bool          // it has the name of a zone
	interval bool          // The layout is that of an interval's start.
}

func notationOf(layout string) notation {
	if layout != time.RFC3339 {
		// HWiNFO writes 16:5:0.813. Without seconds the zero stays required, since 16:9 is no time.
		layout = strings.Replace(layout, ":04:05", ":4:5", 1)
	}
	layout, interval := strings.CutSuffix(layout, intervalEnd)
	return notation{layout: layout, named: strings.Contains(layout, "MST"), interval: interval}
}

var units = map[string]time.Duration{
	"unix_s": time.Second, "unix_ms": time.Millisecond, "unix_us": time.Microsecond, "unix_ns": time.Nanosecond,
}

func parseNotation(text string) (notation, error) {
	if unit := units[text]; unit > 0 {
		return notation{unit: unit}, nil
	}
	if text == "rfc3339" {
		return notationOf(time.RFC3339), nil
	}
	layout, custom := strings.CutPrefix(text, "custom:")
	if !custom || layout == "" {
		return notation{}, fmt.Errorf("%w: times are unix_s, unix_ms, unix_us, unix_ns, rfc3339 or custom:2006-01-02 15:04:05, not %q", ErrFormat, text)
	}
	return notationOf(layout), nil
}
