package read

// A MetricsQL query selects a longer time range than its windows, because it may need a sample from before them. Most
// series have that sample nearby. So the query first reads a series in a shorter range, which this file allows.

// Narrow limits a ColumnReader to the samples in [mint, maxt]. It must be called before the first read. The reader gets
// its own copy of the selection, so other readers keep their range. The result is always true. It exists for wrappers
// of this method, which report false if the reader that they wrap cannot be narrowed.
func (r *ColumnReader) Narrow(mint, maxt int64) bool {
	set := *r.set
	set.mint, set.maxt = max(mint, set.mint), min(maxt, set.maxt)
	r.set = &set
	return true
}

// beginsAfter reports whether the selection's range begins after the last sample of a block on disk, so that the block
// need not be read. reader is the block's index in Querier.readers.
func (s *ColumnSet) beginsAfter(reader int) bool { return s.latest[reader] < s.mint }
