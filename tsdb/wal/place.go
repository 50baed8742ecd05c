package wal

import (
	"cmp"
	"errors"
)

// ErrGone means that the log has dropped records of the epoch that was asked for.
var ErrGone = errors.New("the log no longer has the whole epoch")

// Place is where an entry lies in a log of samples. Sequence 0 lies before all entries of its epoch.
type Place struct {
	Epoch    uint64 `json:"epoch"`
	Sequence uint64 `json:"sequence"`
}

// Compare orders places as the log does.
func (p Place) Compare(other Place) int {
	return cmp.Or(cmp.Compare(p.Epoch, other.Epoch), cmp.Compare(p.Sequence, other.Sequence))
}

// Entry is what a reader finds at a place of a log. At most one of Record, Map and Damage is set.
// The bytes are valid until the reader's function returns.
type Entry struct {
	Place
	Record []byte
	Map    []byte // of shards, as it was proposed; the entry opens its epoch
	Damage error  // why records up to here cannot be read
}
