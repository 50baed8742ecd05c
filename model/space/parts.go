package space

import (
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/space/journal"
)

const (
	// partSegments is the size of a checkpoint's largest batch, in segments.
	partSegments = 2
	// writeOverhead is what a store adds to each write of a batch, roughly.
	writeOverhead = 16
)

// parts applies the rows of a checkpoint. They usually fit one batch, but the log does not bound
// them: an EXPIRE logs a few bytes and rewrites its whole value. Each batch before the last pins
// the segment, so that a checkpoint after a crash folds the same records again.
type parts struct {
	store    kv.Store
	segment  journal.Segment
	bytesMax int64

	batch   kv.Batch
	weighed int // writes of batch that bytes includes
	bytes   int64
}

func weigh(op kv.Op) int64 { return int64(len(op.Key) + len(op.Value) + writeOverhead) }

// drain applies the batch in pieces if it has become too large.
func (p *parts) drain() error {
	ops := p.batch.Ops()
	for _, op := range ops[p.weighed:] {
		p.bytes += weigh(op)
	}
	if p.weighed = len(ops); p.bytes <= p.bytesMax {
		return nil
	}
	for len(ops) > 0 {
		var piece kv.Batch
		for bytes := int64(0); len(ops) > 0 && bytes <= p.bytesMax; ops = ops[1:] {
			switch op := ops[0]; op.Kind {
			case kv.OpSet:
				piece.Set(op.Key, op.Value)
			case kv.OpDelete:
				piece.Delete(op.Key)
			case kv.OpDeleteRange:
				piece.DeleteRange(op.Key, op.Value)
			}
			bytes += weigh(ops[0])
		}
		if err := p.apply(&piece, p.segment.Pin); err != nil {
			return err
		}
	}
	p.batch.Reset()
	p.weighed, p.bytes = 0, 0
	return nil
}

// finish applies the remaining rows and trims the log.
func (p *parts) finish() error {
	if err := p.drain(); err != nil {
		return err
	}
	return p.apply(&p.batch, p.segment.Trim)
}

func (p *parts) apply(b *kv.Batch, changeLog func(*kv.Batch)) error {
	rows := b.Ops()
	changeLog(b)
	b.UseReserve() // the rows take the place of the log
	if err := p.store.Apply(b, kv.NoSync); err != nil {
		return err
	}
	reportGarbage(p.store.Disk(), rows)
	return nil
}
