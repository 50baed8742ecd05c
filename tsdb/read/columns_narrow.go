package read

// Narrow limits a new reader to the samples in [mint, maxt]. The other readers of its set keep their range.
// It always reports true: the result is for readers that wrap one which cannot do this.
func (r *ColumnReader) Narrow(mint, maxt int64) bool {
	set := *r.set
	set.mint, set.maxt = max(mint, set.mint), min(maxt, set.maxt)
	r.set = &set
	return true
}

// beginsAfter reports whether a reader of the querier has only samples that are older than the set's range.
func (s *ColumnSet) beginsAfter(reader int) bool { return s.latest[reader] < s.mint }
