package tsdb

import (
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/view"
	"github.com/varve-db/varve/tsdb/wal"
)

// recordSamplesMax is after how many samples a batch of long rows begins another record of the own log. The
// store reuses its buffers for rows of up to 256 KiB, and allocates several times the size of a larger one.
const recordSamplesMax = 12 << 10

// compressedStartsMin is from how many floats with start timestamps on CompressStarts applies to a batch. Its record
// repeats the start for each sample, and writing those bytes takes about as long as compressing them.
const compressedStartsMin = 2048

// ownRecord is a record of the own log whose commit has not ended.
type ownRecord struct {
	place logPlace
	end   int // in appendScratch.payload
}

// beginRecords fills s.batch with the records of a batch, which is mostly one. They share a commit,
// so a crash leaves all or none. The caller calls endRecords after that commit.
func (s *appendScratch) beginRecords(db *DB, e *view.OpenEpoch, tenant series.TenantID, batch *series.Batch) {
	rows, register := batch.Rows, s.register
	s.payload, s.records = wal.Grow(s.payload[:0], len(batch.Timestamps)), s.records[:0]
	for from := 0; from < len(rows) || len(s.records) == 0; { // Metadata alone has a record too.
		to := from + recordRows(rows[from:])
		s.labelled = s.labelled[:0]
		for ; len(register) > 0 && register[0] < to; register = register[1:] {
			s.labelled = append(s.labelled, register[0]-from)
		}
		header := wal.Header{Origin: ownOrigin, Counter: db.counter.Add(1), Clock: db.clocks.tick(), Tenant: tenant, Source: batch.Source}
		e.Note(ownOrigin, header.Counter)
		begin := len(s.payload)
		batch.Rows = rows[from:to]
		s.payload = s.writer.Append(s.payload, header, batch, s.refs[from:to], s.labelled)
		if db.options.CompressLog || db.options.CompressStarts && len(batch.Starts) >= compressedStartsMin {
			s.payload = s.payload[:begin+len(s.writer.Compress(s.payload[begin:]))]
		}
		s.records = append(s.records, ownRecord{db.rows.tail.begin(e, len(s.payload)-begin), len(s.payload)})
		from = to
	}
	batch.Rows = rows
	s.setRecords()
}

// recordRows returns how many of the rows make the next record. A row's first sample does not count: a scrape stays whole.
func recordRows(rows []series.Row) (n int) {
	for samples := 0; n < len(rows) && samples < recordSamplesMax; n++ {
		samples += max(rows[n].Samples.Len()-1, 0)
	}
	return n
}

func (s *appendScratch) setRecords() {
	s.batch.Reset()
	s.keys = s.keys[:0]
	begin := 0
	for _, r := range s.records {
		at := len(s.keys)
		s.keys = keyspace.AppendUint64(keyspace.AppendUint64(append(s.keys, keyspace.WriteAhead), r.place.epoch), r.place.sequence)
		s.batch.Set(s.keys[at:], s.payload[begin:r.end])
		begin = r.end
	}
}

func (s *appendScratch) endRecords(tail *logTail) {
	for _, r := range s.records {
		tail.end(r.place)
	}
}
