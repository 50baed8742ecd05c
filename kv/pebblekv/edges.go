package pebblekv

import (
	"bytes"
	"context"
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// readEdges reads the rows next to spans in each table that would be cut there. The engine
// does so too, to find where what is left ends, but takes a row that it cannot read for
// none: all that is left on that side would go with the span.
func (s *Store) readEdges(ctx context.Context, spans ...pebble.KeyRange) error {
	hull := spans[0]
	for _, span := range spans[1:] {
		if bytes.Compare(span.Start, hull.Start) < 0 {
			hull.Start = span.Start
		}
		if bytes.Compare(span.End, hull.End) > 0 {
			hull.End = span.End
		}
	}
	levels, err := s.db.SSTables(pebble.WithKeyRangeFilter(hull.Start, hull.End))
	if err != nil {
		return err
	}
	var cut []pebble.KeyRange
	for _, level := range levels {
		for _, t := range level {
			cut = cut[:0]
			for _, span := range spans {
				first, last := t.Smallest.UserKey, t.Largest.UserKey
				before, behind := bytes.Compare(first, span.Start) < 0, bytes.Compare(last, span.End) >= 0
				if (before || behind) && bytes.Compare(first, span.End) < 0 && bytes.Compare(last, span.Start) >= 0 {
					cut = append(cut, span)
				}
			}
			if len(cut) == 0 {
				continue
			}
			err := s.readBeside(ctx, fileOf(&t), cut)
			if pebble.IsCorruptionError(err) {
				s.events.flaws.add(flawIn(&t, firstLine(err)))
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // what a compaction has replaced is gone
				return err
			}
		}
	}
	return nil
}

// openTable opens a table of the folder apart from the engine and its cache.
func (s *Store) openTable(ctx context.Context, name string) (*sstable.Reader, error) {
	file, err := s.files.Open(s.files.PathJoin(s.dir, name))
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	table, err := sstable.NewReader(ctx, readable, s.engineOptions.MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, readable.Close())
	}
	return table, nil
}

// readBeside reads the rows of one table next to spans.
func (s *Store) readBeside(ctx context.Context, name string, spans []pebble.KeyRange) (err error) {
	table, err := s.openTable(ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, table.Close()) }()
	rows, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	for _, span := range spans {
		rows.SeekLT(span.Start, 0)
		err = errors.Join(err, rows.Error())
		rows.SeekGE(span.End, 0)
		err = errors.Join(err, rows.Error())
	}
	return errors.Join(err, rows.Close())
}
