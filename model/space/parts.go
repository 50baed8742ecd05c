package space

import (
	"cmp"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/space/journal"
)

const (
	// partBytesMax ends a batch of a checkpoint. The log's own writes wait while the store takes one.
	partBytesMax = 512 << 10
	// writeOverhead is what a store adds to each write of a batch, roughly.
	writeOverhead = 16
)

// parts applies the rows of a checkpoint. Each batch before the last pins the segment, so that a
// checkpoint after a crash folds the same records again.
type parts struct {
	store    kv.Store
	segment  journal.Segment
	bytesMax int64
	stopped  func() error

	batch   kv.Batch
	weighed int // writes of batch that bytes includes
	bytes   int64
}

func weigh(op kv.Op) int64 { return int64(len(op.Key) + len(op.Value) + writeOverhead) }

// drain applies the batch if it has become too large.
func (p *parts) drain() error {
	ops := p.batch.Ops()
	for _, op := range ops[p.weighed:] {
		p.bytes += weigh(op)
	}
	if p.weighed = len(ops); p.bytes <= p.bytesMax {
		return nil
	}
	if err := cmp.Or(p.stopped(), p.apply(p.segment.Pin)); err != nil {
		return err
	}
	p.batch.Reset()
	p.weighed, p.bytes = 0, 0
	return nil
}

// finish applies the remaining rows and trims the log.
func (p *parts) finish() error {
	return p.apply(p.segment.Trim)
}

func (p *parts) apply(changeLog func(*kv.Batch)) error {
	b := &p.batch
	rows := b.Ops()
	changeLog(b)
	b.UseReserve() // the rows take the place of the log
	if err := p.store.Apply(b, kv.NoSync); err != nil {
		return err
	}
	reportGarbage(p.store.Disk(), rows)
	return nil
}
