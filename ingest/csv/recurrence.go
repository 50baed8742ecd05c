package csv

import (
	"slices"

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
	groups  map[uint64]bool
	numbers map[[2]uint64]uint64 // the hash of the first row, by the hashes of its group and its number
	returns int                  // other rows with one of those numbers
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
			n.all = append(n.all, numbering{column: i, groups: map[uint64]bool{}, numbers: map[[2]uint64]uint64{}})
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
		key := [2]uint64{group, xxh3.Hash(cells[one.column])}
		if first, known := one.numbers[key]; !known {
			one.groups[group] = true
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
	return n.repeats() && devicesPerReturn*n.returns/len(n.numbers) >= len(n.numbers)/len(n.groups)
}
