package spill

import "slices"

// source returns its next record, or nil at its end. The record is valid until the next call.
type source func() (record, error)

// mergeRuns merges runs, and then other sources.
func (s *Sorter) mergeRuns(t *tape, runs []run, others ...source) source {
	sources := make([]source, len(runs))
	for i, r := range runs {
		sources[i] = r.records(t)
	}
	return s.merge(slices.Concat(sources, others))
}

// merge joins sorted sources in a binary tree. Of equal keys, that of the earlier source comes first.
func (s *Sorter) merge(sources []source) source {
	if len(sources) == 1 {
		return sources[0]
	}
	sides := [2]source{s.merge(sources[:len(sources)/2]), s.merge(sources[len(sources)/2:])}
	var heads [2]record
	taken := -1
	return func() (_ record, err error) {
		if taken < 0 {
			heads[1], err = sides[1]()
			taken = 0
		}
		if err == nil {
			heads[taken], err = sides[taken]()
		}
		if err != nil {
			return nil, err
		}
		taken = 0
		if heads[0] == nil || heads[1] != nil && s.compare(heads[1].key(), heads[0].key()) < 0 {
			taken = 1
		}
		return heads[taken], nil
	}
}
