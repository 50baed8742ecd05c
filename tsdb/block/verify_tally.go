package block

import (
	"bytes"
	"fmt"

	"github.com/varve-db/varve/kv/keyspace"
)

// flushTally is a flush with what was found of it.
type flushTally struct {
	Summary
	found Summary // the figures alone
}

func (v *verifier) keyOf(family byte, parts ...uint32) []byte {
	key := append(bytes.Clone(v.prefix), family)
	for _, p := range parts {
		key = keyspace.AppendUint32(key, p)
	}
	return key
}

// knows returns an error unless the flush knows a series. f may be nil.
func (f *flushTally) knows(ordinal uint32) error {
	if f == nil {
		return fmt.Errorf("%w: a row of a flush without a summary", ErrCorrupt)
	}
	if ordinal >= f.FirstOrdinal+f.NewSeries {
		return fmt.Errorf("%w: series %d of %d", ErrCorrupt, ordinal, f.FirstOrdinal+f.NewSeries)
	}
	return nil
}

// count adds samples at [first, last] to a flush.
func (f *flushTally) count(n int, first, last int64) {
	f.found.Samples += uint64(n)
	f.found.MinTime, f.found.MaxTime = min(f.found.MinTime, first), max(f.found.MaxTime, last)
}

// sealedFlush returns the flush of a sealed generation.
func (v *verifier) sealedFlush() *flushTally {
	if v.sealed == nil || len(v.order) == 0 {
		return nil
	}
	return v.flushes[v.order[0]]
}
