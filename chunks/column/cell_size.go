package column

// EntryBytes returns the size of entry i: its body, and an even share of the cell's head and
// checksum. The sizes of all entries add up to the size of the cell.
func (r *CellReader) EntryBytes(i int) float64 {
	shared := r.bodies + len(r.whole) - len(r.src)
	return float64(r.entries[i].end-r.entries[i].start) + float64(shared)/float64(len(r.entries))
}
