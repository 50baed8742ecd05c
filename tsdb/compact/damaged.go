package compact

import (
	"errors"
	"fmt"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
)

// errNotAside means that damaged rows stay where they are, as they would be lost.
var errNotAside = errors.New("damaged rows cannot be set aside")

// leaveOut takes note that rows of an input cannot be read, and returns the error where
// the seal cannot go on without them: the store does not keep their files, the walk ended
// with rows that can be read behind it, or a deletion is carried out, of which no copy of
// the rows may stay.
func (s *Merge) leaveOut(in *Input, err error) error {
	if repair := s.Pace.env.Repair; repair != nil && block.IsDamage(err) {
		repair(in.Held.ID, err)
		return err
	}
	if err == nil || !block.IsPartial(err) || s.Strict {
		return err
	}
	if _, ok := s.Pace.env.Store.(kv.Mender); !ok {
		return err
	}
	if in.lost == nil {
		in.lost = err
	}
	return nil
}

// keepDamaged sets aside the files of the rows that were left out, and reports whether the
// result is incomplete.
func (s *Merge) keepDamaged() (incomplete bool, err error) {
	for i := range s.Inputs {
		in := &s.Inputs[i]
		incomplete = incomplete || in.Held.Incomplete || in.lost != nil
		if in.lost == nil {
			continue
		}
		lower, upper := in.Held.ID.Span()
		files, err := s.Pace.env.Store.(kv.Mender).SetAside(lower, upper)
		if err != nil {
			return incomplete, fmt.Errorf("%w: %w; they are damaged: %w", errNotAside, err, in.lost)
		}
		s.Pace.env.Incomplete()
		s.Pace.env.Log.Error("partition sealed without rows that cannot be read, their files are kept",
			"generation", in.Held.ID.String(), "files", files, "error", in.lost)
	}
	return incomplete, nil
}
