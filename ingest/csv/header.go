package csv

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// labelPair matches the first label in braces: name="value" as in PromQL, or name: value as Grafana shows InfluxQL.
var labelPair = regexp.MustCompile(`^\s*("(?:[^"\\]|\\.)*"|[^\s"=:,{}]+)\s*(?:=\s*("(?:[^"\\]|\\.)*")|(?:=|:\s)\s*([^",}]*))\s*(?:,|$)`)

// parseSeries reads a header such as up{job="node"}. The metric's name may be missing.
func parseSeries(text string) (metric string, all []labels.Label, ok bool) {
	metric, rest, open := strings.Cut(text, "{")
	rest, closed := strings.CutSuffix(strings.TrimSpace(rest), "}")
	if !open || !closed {
		return "", nil, false
	}
	metric = strings.TrimSpace(metric)
	unquote := func(s string) string {
		if plain, err := strconv.Unquote(s); err == nil {
			return plain
		}
		return strings.Trim(s, `"`) // Grafana does not escape a backslash.
	}
	for strings.TrimSpace(rest) != "" {
		m := labelPair.FindStringSubmatch(rest)
		if m == nil {
			return "", nil, false
		}
		rest = rest[len(m[0]):]
		l := labels.Label{Name: unquote(m[1]), Value: unquote(m[2]) + strings.TrimSpace(m[3])}
		if l.Name == series.MetricName {
			metric = l.Value
		} else {
			all = append(all, l)
		}
	}
	return metric, all, true
}

// seriesText writes a series as parseSeries reads it.
func seriesText(metric string, all []labels.Label) string {
	var pairs []string
	for _, l := range all {
		pairs = append(pairs, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value).String())
	}
	return metric + "{" + strings.Join(pairs, ",") + "}"
}

// splitHeader cuts a row whose cells have labels in braces, but no valid quotes around them. Grafana
// has written such rows without doubling the quotation marks.
func splitHeader(row []byte, delimiter byte) (cells [][]byte) {
	begin, depth := 0, 0
	for i := 0; i <= len(row); i++ {
		switch {
		case i == len(row) || row[i] == delimiter && depth == 0:
			cells = append(cells, bytes.Trim(row[begin:i], `" `))
			begin = i + 1
		case row[i] == '{':
			depth++
		case row[i] == '}':
			depth--
		}
	}
	return cells
}
