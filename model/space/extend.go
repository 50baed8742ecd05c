package space

import (
	"sync/atomic"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/model/space/journal"
)

// extension keeps older versions away from effects that they cannot read:
//
//  1. A database asks before it makes such an effect. Options.MayExtend decides.
//  2. The log stores keyspace.ExtendedKey before its next row. Each store that takes this key
//     raises its format first.
type extension struct {
	wanted atomic.Bool
	// These belong to the writer of the log.
	target journal.Target // bypasses the tail files
	stored bool
}

// extend implements memory.Options.Extend.
func (s *Set) extend() error {
	if may := s.options.MayExtend; may != nil && !s.extension.wanted.Load() {
		if err := may(); err != nil {
			return err
		}
	}
	s.extension.wanted.Store(true)
	return nil
}

// store precedes each write of the log.
func (e *extension) store() error {
	if e.stored || !e.wanted.Load() {
		return nil
	}
	var b kv.Batch
	b.UseReserve()
	b.Set([]byte(keyspace.ExtendedKey), nil)
	err := e.target.Write(&b)
	if err == nil {
		err = e.target.Sync()
	}
	e.stored = err == nil
	return err
}
