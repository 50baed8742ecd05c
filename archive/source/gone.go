package source

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/tsdb/block"
)

const (
	// probesTime bounds the requests of one call of Gone, because a querier opens without a context.
	probesTime = 5 * time.Second
	// goneFor is when a missing object is asked for again. An operator may have restored it.
	goneFor = time.Hour
)

// presence is what the last download of an object has shown.
type presence struct {
	gone bool
	at   time.Time
}

// notePresence takes the result of a download.
func (o *object) notePresence(err error) {
	if err == nil || isGone(err) {
		o.presence.Store(&presence{gone: err != nil, at: time.Now()})
	}
}

func isGone(err error) bool {
	return errors.Is(err, bucket.ErrMissing) || errors.Is(err, bucket.ErrCold)
}

func (p *presence) known() bool { return p != nil && (!p.gone || time.Since(p.at) < goneFor) }

// Gone implements read.Remote. An object counts as present until the bucket says otherwise.
func (r *request) Gone(ids []block.ID) map[block.ID]bool {
	ctx, cancel := context.WithTimeout(context.Background(), probesTime)
	defer cancel()
	probes, ctx := errgroup.WithContext(ctx)
	probes.SetLimit(getsMax)
	for _, id := range ids {
		if o := r.objects[id.Generation]; !o.presence.Load().known() {
			probes.Go(func() error { return r.archive.probe(ctx, o) })
		}
	}
	_ = probes.Wait() // A read of the object meets the same error, and reports it.
	gone := map[block.ID]bool{}
	for _, id := range ids {
		last := r.objects[id.Generation].presence.Load()
		gone[id] = last != nil && last.gone
	}
	return gone
}

// probe downloads the end of an object, which each read needs first.
func (a *Archive) probe(ctx context.Context, o *object) error {
	if err := a.acquire(ctx, o.turn, 1); err != nil {
		return err
	}
	defer o.turn.Release(1)
	if o.presence.Load().known() { // Another query has asked meanwhile.
		return nil
	}
	if _, err := a.download(ctx, o, span{o.Trailer, o.Size}); !isGone(err) {
		return err
	}
	return nil
}
