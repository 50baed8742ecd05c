package spill

import "math"

// sorterBytesMax is the memory beyond which a Sorter gets no faster.
const sorterBytesMax = 32 << 20

// Budget is the memory of a job, and the disk for what exceeds it. The zero value bounds nothing.
type Budget struct {
	Bytes int   // 0 means no bound
	Disk  *Disk // without one, sorters keep all records in memory
}

// Part returns one of n equal parts of the memory, with the same disk.
func (b Budget) Part(n int) Budget {
	if b.Bytes > 0 {
		b.Bytes = max(b.Bytes/n, 1)
	}
	return b
}

// AtMost returns the bytes of the budget, or limit if that is less.
func (b Budget) AtMost(limit int) int {
	if b.Bytes == 0 {
		return limit
	}
	return min(b.Bytes, limit)
}

// NewSorter returns a Sorter that may take the whole budget. The caller closes it. Interrupted may be nil.
func (b Budget) NewSorter(interrupted func() error) *Sorter {
	o := Options{BytesMax: math.MaxInt, Files: b.Disk.Files(), Interrupted: interrupted}
	if b.Disk != nil {
		o.BytesMax = b.AtMost(sorterBytesMax)
	}
	return &Sorter{Options: o, bulk: true}
}
