package samples

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
)

// Delivery describes a stored batch from a peer's queue.
type Delivery struct {
	Peer, Tenant string
	// Min and Max bound the times of its samples.
	Min, Max int64
	// After is a moment before which the peer had acknowledged none of them. It is zero if that is unknown.
	After time.Time
	// Names reports whether a series has a region's name in region.label. It decodes the batch again.
	Names func(region string) bool
}

func (s *Service) deliveryOf(ctx context.Context, c *region.Call) Delivery {
	d := Delivery{Peer: c.Peer, Tenant: c.Args[argTenant], Min: math.MaxInt64, Max: math.MinInt64}
	var started, uptime int64
	if _, err := fmt.Sscan(c.Args[argAfter], &started, &uptime); err == nil && started == s.started.UnixNano() {
		d.After = s.started.Add(time.Duration(uptime))
	}
	d.Names = func(name string) (found bool) {
		unknown := func() series.Known { return nil }
		_, err := s.o.Storage.Writes.Receive(ctx, c.Body, unknown, func(b *series.Batch) (series.Outcome, error) {
			for i := 0; i < len(b.Rows) && !found; i++ {
				found = string(b.Labels(i).Get(s.o.Label)) == name
			}
			return series.Outcome{}, nil
		})
		return found || err != nil
	}
	return d
}

func (d *Delivery) cover(b *series.Batch) {
	for _, at := range b.Timestamps {
		d.Min = min(d.Min, at)
		d.Max = max(d.Max, at)
	}
	for _, h := range b.Histograms {
		d.Min = min(d.Min, h.Timestamp)
		d.Max = max(d.Max, h.Timestamp)
	}
}
