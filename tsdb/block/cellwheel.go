package block

import "math"

const (
	wheelCellsMin = 5 // fewer cells are asked one by one
	wheelSlots    = 64
)

// cellWheel tells which open cells may have a series, so that a short-lived series does not ask
// the cells of all slices. As in a timing wheel, each cell waits in the slot of its next series.
// A nil wheel names all cells.
type cellWheel struct {
	at    uint32             // the series that was asked for last
	slots [wheelSlots]uint32 // a bit for each cell, by ordinal modulo wheelSlots
}

const _ uint32 = 1 << slicesMax // a slot has a bit for each slice

// forget makes the next turn name all cells.
func (w *cellWheel) forget() {
	if w != nil {
		w.at = math.MaxUint32
	}
}

// turn takes out the cells that may have a series, and returns their bits. The caller puts
// back each cell that has further series, or calls forget.
func (w *cellWheel) turn(ordinal uint32, cells int) (due uint32) {
	if w == nil {
		return 1<<cells - 1
	}
	if ordinal <= w.at || ordinal-w.at > uint32(cells) {
		*w = cellWheel{at: ordinal}
		return 1<<cells - 1
	}
	for w.at < ordinal {
		w.at++
		due |= w.slots[w.at%wheelSlots]
		w.slots[w.at%wheelSlots] = 0
	}
	return due
}

// put has a cell wait for its next series.
func (w *cellWheel) put(cell int, ordinal uint32) {
	if w != nil {
		w.slots[ordinal%wheelSlots] |= 1 << cell
	}
}
