package csv

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"
)

// firstCells finds out whether a column differs in every row. Its first cells stand for all.
type firstCells struct {
	hashes []uint64
	recur  bool // One of them has come again.
}

const firstCellsMax = 16

func (f *firstCells) add(cell []byte) {
	if f.recur {
		return
	}
	hash := xxh3.Hash(cell)
	f.recur = slices.Contains(f.hashes, hash)
	if len(f.hashes) < firstCellsMax {
		f.hashes = append(f.hashes, hash)
	}
}

// numbering finds out whether a column such as "index" counts rows or names devices.
// A group is the rows that have the same labels without that column.
type numbering struct {
	column  int
	groups  map[uint64]numbered  // the last row of each
	numbers map[[2]uint64]uint64 // the hash of the first row, by the hashes of its group and its number
	returns int                  // other rows with one of those numbers

	// From a row of a group to the next, the number rises by one, or begins another round, or does neither.
	rises, restarts, others int
	// rising and restarting are the seconds that pass with the first two.
	rising, restarting float64
}

// numbered is the number of a row, and its time in milliseconds.
type numbered struct{ number, at int64 }

// follow takes two successive rows of a group.
func (n *numbering) follow(a, b numbered) {
	if b.at < a.at { // The newest row comes first.
		a, b = b, a
	}
	switch seconds := float64(b.at-a.at) / 1000; {
	case seconds > 0 && b.number == a.number+1:
		n.rises++
		n.rising += seconds
	case seconds > 0 && b.number < a.number:
		n.restarts++
		n.restarting += seconds
	default:
		n.others++
	}
}

// latestTime returns the millisecond of the last row, by the columns that Survey would choose so far. Only differences are exact.
func latestTime(columns []survey) int64 {
	var day, clock *survey
	for i := range columns {
		switch s := &columns[i]; {
		case s.isTime(false) && (day == nil || s.outranks(day)):
			day = s
		case s.isClock() && clock == nil:
			clock = s
		}
	}
	var at int64
	for _, s := range []*survey{day, clock} {
		if s != nil {
			at += s.latest.UnixMilli()
		}
	}
	return at
}

// outranks reports whether s has written dates, and the other column of times only numbers, or versions such as 2.10.15.
func (s *survey) outranks(other *survey) bool {
	if s.moments[0].unit == 0 && other.moments[0].layout == "2.1.06" && other.hasNames() {
		return true
	}
	return s.moments[0].unit == 0 && other.moments[0].unit > 0
}

// numbersMax bounds the numbers of all numberings of a file. Later rows are not looked at.
const numbersMax = 1 << 18

// numberings looks at all columns whose headers may stand for the number of a row.
type numberings struct {
	all    []numbering
	labels []bool // by column: its header or a hint makes it a label
}

func (g *Guess) newNumberings(columns []survey) *numberings {
	n := &numberings{labels: make([]bool, len(columns))}
	for i := range columns {
		header := columns[i].header
		if wanted := g.wantsLabel(header, i); wanted || !counters.MatchString(header) {
			n.labels[i] = wanted || identifiers.MatchString(header)
		} else {
			n.all = append(n.all, numbering{column: i, groups: map[uint64]numbered{}, numbers: map[[2]uint64]uint64{}})
		}
	}
	for i := range n.all {
		columns[n.all[i].column].numbering = &n.all[i]
	}
	return n
}

// addRow takes a row that the columns have seen.
func (n *numberings) addRow(columns []survey, cells [][]byte) {
	if len(n.all) == 0 {
		return
	}
	var group, row uint64
	for i := range min(len(cells), len(columns)) {
		row = xxh3.HashSeed(cells[i], row)
		if s := &columns[i]; n.labels[i] || s.times == 0 && !s.isNumber() && !Missing(cells[i]) {
			group = xxh3.HashSeed(cells[i], group)
		}
	}
	for i := range n.all {
		one := &n.all[i]
		if one.column >= len(cells) || Missing(cells[one.column]) || len(one.numbers)*len(n.all) >= numbersMax {
			continue
		}
		number, _ := strconv.ParseFloat(string(bytes.TrimSpace(cells[one.column])), 64) // A text counts as 0, and so never rises.
		next := numbered{int64(number), latestTime(columns)}
		if last, known := one.groups[group]; known {
			one.follow(last, next)
		}
		one.groups[group] = next
		key := [2]uint64{group, xxh3.Hash(cells[one.column])}
		if first, known := one.numbers[key]; !known {
			one.numbers[key] = row
		} else if first != row {
			one.returns++
		}
	}
}

// repeats reports whether numbers come again, and tell rows apart that the labels do not.
func (n *numbering) repeats() bool {
	return n != nil && n.returns > 0 && len(n.numbers) > len(n.groups)
}

// namesDevices reports whether few numbers come often. The counter of a logger that has restarted has many numbers that come seldom.
func (n *numbering) namesDevices() bool {
	const devicesPerReturn = 16
	return n.repeats() && devicesPerReturn*n.returns/len(n.numbers) >= len(n.numbers)/len(n.groups) && !n.countsRows()
}

// takesTurns reports whether nearly all rows have their own time, and are numbered in rounds of three or more.
func (n *numbering) takesTurns() bool {
	const risesPerOther = 5 // Some rows may be missing.
	return n.rises >= 2*n.restarts && n.rises > risesPerOther*n.others
}

// countsRows reports whether a round takes too long for one reading of some devices. Joined tables of days look like that.
func (n *numbering) countsRows() bool {
	const roundMin = 6 * time.Hour
	return n.takesTurns() && n.rising >= roundMin.Seconds()*float64(n.restarts+len(n.groups))
}

// mayCountRows reports whether the rows of shorter rounds are spread out. Devices that are read in turn look the same.
func (n *numbering) mayCountRows() bool {
	return n.namesDevices() && n.takesTurns() && n.rising > n.restarting
}
