package archive

import (
	"maps"
	"sync"
	"sync/atomic"
)

// A node remembers so many objects that it cannot read, because it asks for each one every minute.
// An outage fails all reads alike, so a few of them are enough.
const (
	failedReadsMax = 64
	outageReadsMax = 4
)

// FailedRead is a range of an object that a query could not use. Nodes send it to each other as JSON.
type FailedRead struct {
	Name   string `json:"name"`
	Offset int64  `json:"offset"`
	Length int64  `json:"length"`
	// Corrupt is the SHA-256 of bytes that have failed their check. So a repair shows without a download of the whole object.
	Corrupt []byte `json:"corrupt,omitempty"`

	cause     error
	confirmed bool // The leader cannot read it either, and reports it.
}

// flaw is nil if the request has failed, and the object may be intact.
func (r FailedRead) flaw() error {
	flaw, _ := flawOf(r.cause)
	return flaw
}

// failedReads has one read for each object. Each change makes a new map.
type failedReads struct {
	mu      sync.Mutex // of changes
	current atomic.Pointer[map[string]FailedRead]
}

func (f *failedReads) all() map[string]FailedRead {
	if reads := f.current.Load(); reads != nil {
		return *reads
	}
	return nil
}

func (f *failedReads) change(apply func(map[string]FailedRead)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := map[string]FailedRead{}
	maps.Copy(next, f.all())
	apply(next)
	f.current.Store(&next)
}

// add keeps a known flaw of the object, which says more than a further failure.
func (f *failedReads) add(r FailedRead) {
	limit := failedReadsMax
	if r.flaw() == nil {
		limit = outageReadsMax
	}
	f.change(func(reads map[string]FailedRead) {
		if len(reads) < limit && reads[r.Name].flaw() == nil {
			reads[r.Name] = r
		}
	})
}

// update stores a known read, or removes it if it has no cause any more.
func (f *failedReads) update(r FailedRead) {
	f.change(func(reads map[string]FailedRead) {
		if _, known := reads[r.Name]; known && r.cause != nil {
			reads[r.Name] = r
		} else {
			delete(reads, r.Name)
		}
	})
}
