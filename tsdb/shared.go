package tsdb

import (
	"context"
	"errors"
	"slices"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
)

// ErrTurned means that a record's epoch had ended before the record got its place in the
// shared log: it counts on no replica.
var ErrTurned = errors.New("the record's epoch has ended")

// ErrOtherMap means that the open epoch belongs to another version of the map of shards than the
// append: the series may have another owner.
var ErrOtherMap = errors.New("the map of shards has changed")

// ErrFollowing means that another replica leads, which alone takes appends and ends epochs.
var ErrFollowing = errors.New("another replica is the leader")

// SharedLog keeps records in one order on all replicas. With it in the Options a DB appends
// only what comes back through Follow, and begins epochs only through Turn.
type SharedLog interface {
	// Commit gives record the next place in the log and returns once Follow has had it here,
	// with Follow's error. Own is passed to Follow, unless ctx ended before.
	Commit(ctx context.Context, epoch uint64, record []byte, own *Own) error
	// Turn has the log begin an epoch behind epoch, unless it has, and returns once Turn of
	// the DB has been called for it. On a replica that does not lead it returns ErrFollowing.
	Turn(ctx context.Context, epoch uint64) error
}

// Own is a record as the request has it that brought it: there is no need to decode it.
type Own struct {
	tenant   series.TenantID
	batch    *series.Batch
	refs     []index.Ref
	metadata []series.Metadata
	meetings *head.Meetings // nil unless the batch asks for a check of duplicates
}

// sharedOrigin is the origin of what comes through a shared log; its batches are counted by
// their places there.
const sharedOrigin = 1

// recordBytesMax is how large a shared record may get before its batch is cut into several: a
// long one would hold up what tells replicas that their leader lives.
const recordBytesMax = 2 << 20

// halves cuts a batch in two, which share its samples: metadata from rows, between rows, or
// within the only one.
func (o *Own) halves() (a, b Own, ok bool) {
	first, second := *o.batch, *o.batch
	a, b = Own{o.tenant, &first, o.refs, nil, o.meetings}, Own{o.tenant, &second, o.refs, nil, o.meetings}
	if n := len(o.metadata); n > 0 {
		if len(o.refs) > 0 {
			n *= 2 // all of it before the rows
		}
		first.Rows, a.refs = nil, nil
		a.metadata, b.metadata = o.metadata[:n/2], o.metadata[n/2:]
		return a, b, n > 1
	}
	if len(o.refs) == 0 {
		return a, b, false
	}
	if n := len(o.refs) / 2; n > 0 {
		first.Rows, a.refs = first.Rows[:n:n], o.refs[:n:n]
		second.Rows, b.refs = second.Rows[n:], o.refs[n:]
		return a, b, true
	}
	first.Rows, second.Rows = slices.Clone(first.Rows), slices.Clone(second.Rows)
	for _, span := range []func(*series.Row) *series.Span{
		func(r *series.Row) *series.Span { return &r.Samples },
		func(r *series.Row) *series.Span { return &r.Histograms },
		func(r *series.Row) *series.Span { return &r.Exemplars },
	} {
		left, right := span(&first.Rows[0]), span(&second.Rows[0])
		middle := left.Start + left.Len()/2
		left.End, right.Start = middle, middle
		ok = ok || left.Len() > 0
	}
	return a, b, ok
}
