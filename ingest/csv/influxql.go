package csv

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/decimal"
)

// tagsHeader names the second column of InfluxDB 1's CSV. The influx shell leaves it out for a query without GROUP BY.
//
//	name,tags,time,usage,idle
//	cpu,"host=a,dc=x",1700000000000000000,1.5,98.5
const tagsHeader = "tags"

// influxQLTime returns the column of times if cells are a header of InfluxDB 1, or else 0.
func influxQLTime(cells [][]byte) int {
	switch {
	case len(cells) < 3 || string(cells[0]) != "name":
	case string(cells[1]) == "time":
		return 1
	case string(cells[1]) == tagsHeader && string(cells[2]) == "time":
		return 2
	}
	return 0
}

// isInfluxQL reports whether rows can only be a table of InfluxDB 1. Any table may begin with name,time.
func isInfluxQL(rows [][][]byte) bool {
	if influxQLTime(rows[0]) != 2 {
		return false
	}
	votes := 0
	for _, cells := range rows[1:] {
		if len(cells) < 3 || influxQLTime(cells) > 0 {
			continue
		}
		_, err := appendTags(nil, cells[1])
		_, known := influxQLNotation(cells[2])
		if err == nil && (known || len(cells[1]) > 0) {
			votes++
		} else {
			votes--
		}
	}
	return votes > 0
}

// readInfluxQLHeader begins a table of InfluxDB 1. It has no types, so each further column is a field.
func (d *Decoder) readInfluxQLHeader(cells [][]byte) {
	d.table = annotated{header: texts(cells), field: -1, failure: -1, influxQL: true}
	d.o.Columns = make([]Column, len(cells))
	at := influxQLTime(cells)
	d.o.Columns[at].Kind = Time
	for i := at + 1; i < len(cells); i++ {
		d.o.Columns[i] = Column{Kind: Metric, Name: d.table.header[i]}
		if slices.Contains(d.o.AsLabels, d.table.header[i]) {
			d.o.Columns[i].Kind = Label
		}
	}
}

// influxQLRecord decodes a record of InfluxDB 1.
func (d *Decoder) influxQLRecord(dst *series.Batch, cells [][]byte) error {
	if len(cells) != len(d.table.header) {
		return fmt.Errorf("%w: it has %d columns, and its header %d", ErrMalformed, len(cells), len(d.table.header))
	}
	at := slices.Index(d.table.header, "time")
	c, ok := influxQLNotation(cells[at])
	if !ok {
		return fmt.Errorf("%w: column %d: %q is no time in rfc3339, or of this century in s, ms, us or ns", ErrMalformed, at+1, clip(cells[at]))
	}
	d.o.Columns[at] = c
	return d.annotatedRecord(dst, cells)
}

// influxQLNotation returns the column that reads a time. The precision is the query's choice, and the file does not say it.
func influxQLNotation(cell []byte) (Column, bool) {
	const nanosecondsMin = 1e16 // In coarser units, this is centuries ahead.
	v, whole := decimal.Int(cell)
	if !whole {
		c := Column{Kind: Time, Name: "rfc3339", moment: notationOf(time.RFC3339)}
		_, ok := c.moment.parse(cell, time.UTC)
		return c, ok
	}
	for _, name := range [...]string{"unix_ns", "unix_us", "unix_ms", "unix_s"} {
		n := notation{unit: units[name]}
		if t, ok := n.parse(cell, time.UTC); ok && (plausible(t) || v >= nanosecondsMin) {
			return Column{Kind: Time, Name: name, moment: n}, true
		}
	}
	return Column{}, false
}

// tagEscapes are those of the line protocol, which the HTTP API uses too.
var tagEscapes = strings.NewReplacer(`\,`, ",", `\=`, "=", `\ `, " ")

// appendTags appends the labels of a cell such as host=a,dc=x. The influx shell escapes nothing,
// so a comma that no name follows belongs to the value.
func appendTags(all []label, cell []byte) ([]label, error) {
	for len(cell) > 0 {
		equals := indexUnescaped(cell, '=')
		if equals == 0 || equals == len(cell) {
			return all, fmt.Errorf("%w: column 2: %q is no tag, such as host=a", ErrMalformed, clip(cell))
		}
		end := equals + indexUnescaped(cell[equals:], ',')
		for end < len(cell) {
			next := cell[end+1:]
			next = next[:indexUnescaped(next, ',')]
			if indexUnescaped(next, '=') < len(next) {
				break
			}
			end += 1 + len(next)
		}
		if value := cell[equals+1 : end]; len(value) > 0 {
			all = append(all, label{unescapeTag(cell[:equals]), unescapeTag(value)})
		}
		cell = cell[min(end+1, len(cell)):]
	}
	return all, nil
}

func unescapeTag(b []byte) []byte {
	if bytes.IndexByte(b, '\\') < 0 {
		return b
	}
	return []byte(tagEscapes.Replace(string(b)))
}

// indexUnescaped returns the index of the first c without a backslash before it, or else len(b).
func indexUnescaped(b []byte, c byte) int {
	for i := range b {
		if b[i] == c && (i == 0 || b[i-1] != '\\') {
			return i
		}
	}
	return len(b)
}

// findTagColumns makes labels of the columns that have text in a record without tags.
// A query without GROUP BY returns its tags as columns.
func (g *Guess) findTagColumns(d *Decoder, cells [][]byte) {
	header := d.table.header
	if !d.table.influxQL || len(cells) != len(header) || header[1] != tagsHeader || len(cells[1]) > 0 {
		return
	}
	if _, known := influxQLNotation(cells[2]); !known {
		return
	}
	for i, c := range d.o.Columns {
		word := string(cells[i])
		if c.Kind != Metric || word == "" || word == "true" || word == "false" || slices.Contains(g.AsLabels, header[i]) {
			continue
		}
		if !plainNumber(cells[i]) {
			g.AsLabels = append(slices.Clip(g.AsLabels), header[i])
		}
	}
}

// showTags makes the columns that are shown of a table of InfluxDB 1 name its labels.
func (g *Guess) showTags() {
	if len(g.Headers) < 3 || g.Headers[0] != "name" || g.Headers[1] != tagsHeader {
		return
	}
	for i, header := range g.Headers {
		if g.Columns[i].Kind == Metric && slices.Contains(g.AsLabels, header) {
			g.Columns[i] = Column{Kind: Label, Name: header}
		}
	}
	tags, _ := appendTags(nil, []byte(g.Examples[1])) // A table of InfluxDB 2 may have other text there.
	var names []string
	for _, l := range tags {
		names = append(names, string(l.name))
	}
	if names != nil {
		g.Columns[1] = Column{Kind: Label, Name: strings.Join(names, ",")}
	}
}
