package spill

import (
	"bytes"
	"errors"
)

const (
	blockBytesMax = 32 << 10
	// optionalBytesMax is the mean size of records above which optional values are not worth writing.
	optionalBytesMax = 2 << 10
)

// Sorter takes records and gives them back in the order of their keys. Whenever its memory is full,
// it writes a sorted run. In the end it merges the runs.
type Sorter struct {
	Options
	// Keep says that only so many of the first records are needed; 0 means all. More may come back.
	Keep int64
	// OptionalValues lets the Sorter drop values that are large or have no room. They come back empty.
	OptionalValues bool
	// Compare orders the keys; nil orders them by their bytes.
	Compare func(a, b []byte) int

	// bulk is for jobs, which own their memory and may sort a thousand times as much. The Sorter
	// then keeps all its memory in use, and compresses its runs.
	bulk     bool
	lastKey  []byte // of the last run, with bulk
	batch    batch
	tape     *tape
	runs     []run
	cutoff   []byte // no key from this one on is needed
	keysOnly bool
	sorted   source
	held     int
}

// Wants reports whether a record with that key may be among those to keep.
func (s *Sorter) Wants(key []byte) bool { return s.cutoff == nil || s.compare(key, s.cutoff) < 0 }

// Add copies a record. Its key is not empty.
func (s *Sorter) Add(key, value []byte) error {
	if !s.Wants(key) {
		return nil
	}
	if s.keysOnly {
		value = nil
	}
	s.batch.separate = s.Keep > 0
	s.batch.add(key, value)
	// A truncation sorts, so it waits for a surplus. Few records sort at once.
	surplus := int64(len(s.batch.entries)) - s.Keep
	if s.Keep > 0 && (surplus >= s.Keep || surplus > s.Keep/16 && (s.full() || len(value) > chunkBytesMax)) {
		s.batch.sort(s.Compare)
		s.batch.truncate(int(s.Keep))
		s.cutoff = append(s.cutoff[:0], s.batch.record(s.batch.entries[s.Keep-1]).key()...)
	}
	if s.full() {
		if err := s.makeRoom(); err != nil {
			return err
		}
	}
	return s.charge(0)
}

// Next returns the next record, which is valid until the next call. No Add may follow it. After the
// last record it returns a nil key, and closes the Sorter.
func (s *Sorter) Next() (key, value []byte, err error) {
	if s.sorted == nil {
		if err := s.finish(); err != nil {
			return nil, nil, err
		}
	}
	r, err := s.sorted()
	if r == nil {
		s.Close()
		return nil, nil, err
	}
	return r.key(), r.value(), nil
}

// Close frees the memory and the file. It may be called twice.
func (s *Sorter) Close() {
	if s.tape != nil {
		s.tape.close()
	}
	_ = s.resize(&s.held, 0) // giving back does not fail
	*s = Sorter{}
}

func (s *Sorter) compare(a, b []byte) int {
	if s.Compare == nil {
		return bytes.Compare(a, b)
	}
	return s.Compare(a, b)
}

// full reports whether the batch has to go. Once the disk is in use, a query gains nothing from more memory.
func (s *Sorter) full() bool {
	frugal := len(s.runs) > 0 && !s.keysOnly && !s.bulk
	return s.batch.bytes > s.BytesMax || frugal && s.batch.bytes > s.BytesMax/4
}

func (s *Sorter) charge(more int) error {
	if s.tape != nil {
		more += cap(s.tape.buffer)
	}
	return s.resize(&s.held, s.batch.bytes+more)
}

func (s *Sorter) makeRoom() error {
	if s.OptionalValues && !s.keysOnly {
		if s.batch.bytes/len(s.batch.entries) <= optionalBytesMax {
			if err := s.writeBatch(); !errors.Is(err, ErrNoRoom) {
				return err
			}
		}
		s.keysOnly = true
		s.batch.dropValues()
		if !s.full() {
			return nil
		}
	}
	return s.writeBatch()
}

func (s *Sorter) newTape() *tape {
	return &tape{options: s.Options, bufferMax: min(s.BytesMax/16, writeBytes), compressed: s.bulk}
}

// writeBatch turns the batch into a run. After an error the batch is still there.
func (s *Sorter) writeBatch() error {
	if s.Files == nil {
		return s.noRoom(s.BytesMax, nil)
	}
	if s.tape == nil {
		s.tape = s.newTape()
	}
	s.batch.sort(s.Compare)
	if err := s.writeRun(s.batch.records()); err != nil {
		return err
	}
	if !s.bulk {
		s.batch = batch{}
		return nil
	}
	s.joinRuns()
	s.batch = batch{spare: s.batch.chunks, entries: s.batch.entries[:0]}
	return nil
}

// joinRuns joins the run of the batch to the run before it, if their keys are in order.
func (s *Sorter) joinRuns() {
	b, n := &s.batch, len(s.runs)
	if n > 1 && s.runs[n-2].end == s.runs[n-1].offset && s.compare(s.lastKey, b.record(b.entries[0]).key()) <= 0 {
		s.runs[n-2].end = s.runs[n-1].end
		s.runs[n-2].largest = max(s.runs[n-2].largest, s.runs[n-1].largest)
		s.runs = s.runs[:n-1]
	}
	s.lastKey = append(s.lastKey[:0], b.record(b.entries[len(b.entries)-1]).key()...)
}

func (s *Sorter) writeRun(next source) error {
	written := run{offset: s.tape.end(), end: s.tape.end()}
	for {
		r, err := next()
		if err != nil {
			return err
		}
		if r != nil {
			s.tape.appendRecord(r)
		}
		if size := s.tape.pending(); size > min(s.BytesMax/256, blockBytesMax) || r == nil && size > 0 {
			if err := s.tape.endRecords(&written); err != nil {
				return err
			}
			if err := s.interrupted(); err != nil {
				return err
			}
		}
		if r == nil {
			s.runs = append(s.runs, written)
			return nil
		}
	}
}

func (s *Sorter) finish() error {
	if s.bulk && len(s.runs) > 0 { // the merge gets the memory of the batch
		if len(s.batch.entries) > 0 {
			if err := s.writeBatch(); err != nil {
				return err
			}
		}
		s.batch = batch{}
	}
	for {
		if n, bytes := s.mergeable(s.runs); n == len(s.runs) {
			s.batch.sort(s.Compare)
			s.sorted = s.mergeRuns(s.tape, s.runs, s.batch.records())
			return s.charge(bytes)
		}
		if err := s.mergePass(); err != nil {
			return err
		}
	}
}

// mergeable returns how many of the first runs can be read together, and the memory for that.
func (s *Sorter) mergeable(runs []run) (n, bytes int) {
	room := s.BytesMax / 2
	if s.bulk {
		room = s.BytesMax
	}
	for ; n < len(runs) && (n < 2 || bytes+runs[n].largest <= room); n++ {
		bytes += runs[n].largest
	}
	return n, bytes
}

// mergePass merges neighbouring runs into fewer on a new tape.
func (s *Sorter) mergePass() error {
	old, runs := s.tape, s.runs
	defer old.close()
	s.tape, s.runs = s.newTape(), nil
	for len(runs) > 0 {
		n, bytes := s.mergeable(runs)
		if err := s.charge(bytes + bytes/n); err != nil {
			return err
		}
		if err := s.writeRun(s.mergeRuns(old, runs[:n])); err != nil {
			return err
		}
		runs = runs[n:]
	}
	return nil
}
