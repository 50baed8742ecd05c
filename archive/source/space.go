package source

import "github.com/varve-db/varve/query"

const (
	// A query goes through its days side by side. So each day needs dayBytes: the pages that were read last, and the next ones.
	dayBytes = 256 << 10
	// dayBytesPerWorkers is what a day needs if several workers read it, each at other series.
	dayBytesPerWorkers = 8 << 20
	// roundShare is the part of a request's space that one round fills. The rest has the round before, and the other families.
	roundShare = 3
)

// space is where pages wait between their download and their read.
type space struct {
	bytes    int64 // for all requests
	inMemory bool  // the buffer; else the files
}

// space returns half of the files, or the buffer if that is larger.
func (a *Archive) space() space {
	inFiles, inMemory := a.files.limit()/2, a.buffer.limit()
	if inFiles < inMemory || a.files.unwritable.Load() {
		return space{inMemory, true}
	}
	return space{inFiles, false}
}

// slots returns how many of query.ArchiveSlots stand for the space that some days need.
func (s space) slots(days int) int {
	perSlot := max(s.bytes/query.ArchiveSlots, 1)
	return int(min(1+int64(days)*dayBytes/perSlot, query.ArchiveSlots))
}

// roundBytes returns how much a request over some days downloads in one round.
func (s space) roundBytes(days int) int64 {
	return s.bytes / query.ArchiveSlots * int64(s.slots(days)) / roundShare
}

// has reports whether a range waits in the space, and keeps it there for longer.
func (a *Archive) has(in space, o *object, s span) bool {
	return a.buffer.find(o, s) != nil || !in.inMemory && a.files.find(o, s) != nil
}

// readKept passes a downloaded range to decode, and reports whether that has succeeded.
func (a *Archive) readKept(o *object, s span, decode func([]byte) error) bool {
	return a.buffer.read(o, s, decode) || a.files.read(o, s, decode)
}

// keep stores a download. Even a small cache gets it, for later queries.
func (a *Archive) keep(o *object, s span, content []byte) {
	a.files.put(o, s, content)
	if a.space().inMemory {
		a.buffer.put(o, s, content)
	}
}

// bring is has, but first copies the range from a cache so small that it might lose the range before the read.
func (a *Archive) bring(in space, o *object, s span) bool {
	return a.has(in, o, s) || in.inMemory && a.files.read(o, s, func(content []byte) error {
		a.buffer.put(o, s, content)
		return nil
	})
}
