package csv

import (
	"fmt"
	"time"
)

// End returns an error if the only row was left out as a header. A sensor that sends one row at a time must hear that
// its row was not read.
func (d *Decoder) End() error {
	if d.firstRow == nil {
		return nil
	}
	return fmt.Errorf("%w, and no row follows for which it could be the header (curl -d removes line ends: use --data-binary)", d.firstRow)
}

// nearlyData reports whether a first row has numbers in place of all values and times, in a notation that is not read,
// such as 12,5 or 12.5 C. That row is a mistake to report, and no header.
func (d *Decoder) nearlyData(cells [][]byte) bool {
	for i, c := range d.o.Columns[:min(len(d.o.Columns), len(cells))] {
		if (c.Kind == Metric || c.Kind == Time) && !Missing(cells[i]) && !numeric(cells[i]) {
			return false
		}
	}
	return true
}

// lostLineEnds reports whether cells are several rows that begin with their time, and were joined without line ends.
// The second time then sticks to the last cell of the first row, and would change its value.
func (d *Decoder) lostLineEnds(cells [][]byte) bool {
	if len(d.o.Columns) == 0 || len(cells) <= len(d.o.Columns) || d.o.Columns[0].Kind != Time {
		return false
	}
	moment := d.o.Columns[0].moment
	first, ok := moment.parse(cells[0], d.o.Zone)
	for last := max(len(d.o.Columns)-1, 1); ok && 2*last < len(cells); last++ {
		valueBytes := len(cells[last]) - len(cells[0])
		if valueBytes <= 0 || (len(cells)-1)%last != 0 {
			continue
		}
		// Any long fraction ends with some number of seconds, so a number must be near the first time.
		const apartMax = 25 * time.Hour
		second, isTime := moment.parse(cells[last][valueBytes:], d.o.Zone)
		if isTime && (moment.unit == 0 || second.Sub(first).Abs() <= apartMax) {
			return true
		}
	}
	return false
}
