package keymove

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/keys/unit"
)

// The first byte of a source's frame to the target, which answers each with an empty frame.
const (
	frameData byte = 'd'
	frameEnd  byte = 'e'
)

// paceBytes is after how much the target waits for its slow replicas.
const paceBytes = 1 << 20

// take serves the source's call to the target.
func (v *Mover) take(ctx context.Context, s *step) error {
	kind, err := v.kind(s.Name)
	if err == nil {
		err = s.call.Send(nil)
	}
	if err == nil {
		err = v.prepare(ctx, s.Name)
	}
	if err != nil {
		return err
	}
	u := unit.Unit{Name: s.Name}
	err = v.during(ctx, s, func(k *placement.KeyMove) error {
		invariant.Check(k.To == v.o.Directory.Shard(), "only the target of the logged map accepts keys", uint64(k.To), s.Attempt)
		u.Slots = k.Slots
		if err := v.enter(s, func(row unit.Row) bool { return row.Owned.Intersect(k.Slots).Empty() }); err != nil {
			return err
		}
		return kind.Clear(ctx, s.fence, u)
	})
	if err != nil {
		return err
	}
	if err := v.takeFrames(ctx, s, kind.Receive(s.fence, u)); err != nil {
		return err
	}
	if err := v.prepare(ctx, s.Name); err != nil {
		return err
	}
	err = v.during(ctx, s, func(*placement.KeyMove) error {
		if err := v.noteLoss(s.fence, s.Name, s.Lost); err != nil {
			return err
		}
		return v.editRow(s, s.Name, func(row *unit.Row) error {
			row.Owned = row.Owned.Union(u.Slots)
			row.Frozen = u.Slots
			return nil
		})
	})
	if err != nil {
		return err
	}
	return s.call.Send(nil)
}

func (v *Mover) prepare(ctx context.Context, name placement.Name) error {
	if v.o.Prepare == nil {
		return nil
	}
	return v.o.Prepare(ctx, name)
}

// Disk tells how much a node may store.
type Disk interface {
	// Spare returns the free bytes above the reserve.
	Spare() (bytes int64, known bool)
	// Reserve returns the free bytes below which writes are refused.
	Reserve() int64
}

// checkDisk stops a copy at twice the disk's reserve, so that clients can still write.
func (v *Mover) checkDisk() error {
	if v.o.Disk == nil {
		return nil
	}
	reserve := v.o.Disk.Reserve()
	if spare, known := v.o.Disk.Spare(); known && spare < reserve {
		return fmt.Errorf("the keys do not fit: its disk has less than twice the %d bytes of storage.disk-reserve free; "+
			"add disk space, delete data, or run varve cluster grow", reserve)
	}
	return nil
}

// takeFrames stores frames up to the last. A frame of an aborted attempt would bring back old values.
func (v *Mover) takeFrames(ctx context.Context, s *step, store func(context.Context, []byte) error) error {
	pace := v.o.Replicated.Pace()
	for unpaced := 0; ; {
		if err := s.call.Send(nil); err != nil {
			return err
		}
		frame, err := s.call.Receive(ctx)
		switch {
		case err != nil:
			return err
		case len(frame) == 1 && frame[0] == frameEnd:
			return nil
		case len(frame) == 0 || frame[0] != frameData:
			return errors.New("a frame of a move is of no known kind")
		case len(frame) > 1:
			if err := v.checkDisk(); err != nil {
				return err
			}
		}
		if err := v.during(ctx, s, func(*placement.KeyMove) error { return store(ctx, frame[1:]) }); err != nil {
			return err
		}
		if unpaced += len(frame); unpaced >= paceBytes {
			pace()
			unpaced = 0
		}
	}
}
