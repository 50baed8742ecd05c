package forward

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb/wal"
)

// deliverRound returns nil once each item is taken or refused. Repeated says that the destination may
// have some of them. The error is wal.ErrGone if the log drops the round meanwhile.
func (s *sender) deliverRound(ctx context.Context, b bounds, repeated bool) error {
	lanes := s.round.lanes(b)
	s.state.counts.lanes.Store(int64(min(len(lanes), b.Lanes)))
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, delivered atomic.Int64
	var working sync.WaitGroup
	for range min(len(lanes), b.Lanes) {
		working.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(lanes)); i = next.Add(1) - 1 {
				for request := range slices.Chunk(lanes[i], b.PerSend) {
					if !s.deliver(ctx, request, repeated) {
						return
					}
				}
				delivered.Add(1)
			}
		})
	}
	done := make(chan struct{})
	go func() {
		working.Wait()
		close(done)
	}()
	look := time.NewTicker(watchEvery)
	defer look.Stop()
	for {
		select {
		case <-done:
			if delivered.Load() == int64(len(lanes)) {
				return nil
			}
			return context.Cause(ctx)
		case <-look.C:
			if !s.log.Has(s.stored.Epoch) {
				cancel(wal.ErrGone)
			}
		}
	}
}

// deliver sends one request until it is taken or refused, and returns false if ctx ends before.
func (s *sender) deliver(ctx context.Context, items []item, repeated bool) bool {
	queue := &s.config.QueueConfig
	counts := &s.state.counts
	pause := max(time.Duration(queue.MinBackoff), time.Millisecond)
	var body []byte
	for attempt := 0; ctx.Err() == nil; attempt++ {
		kept, digest, changed, err := s.screen(ctx, s.withoutOld(items))
		if changed || len(kept) < len(items) || body == nil {
			if items = kept; len(items) == 0 {
				return true
			}
			e := <-s.client.encoders
			body = e.encode(&s.round, items)
			s.client.encoders <- e
		}
		o := outcome{verdict: again, err: err}
		if err == nil {
			began := time.Now()
			o = s.post(ctx, items, body, digest, attempt)
			counts.seconds.Observe(time.Since(began).Seconds())
		}
		if o.verdict != again && o.verdict != unsure {
			return s.settle(ctx, items, &o, len(body), repeated)
		}
		if ctx.Err() != nil {
			break
		}
		repeated = repeated || o.verdict == unsure
		counts.retried.add(s.round.count(items))
		s.fail(o.err)
		sleep.For(ctx, max(pause, o.wait))
		pause = max(min(2*pause, time.Duration(queue.MaxBackoff)), time.Millisecond)
	}
	return false
}

// settle counts a request that is not sent again as it is. If the receiver may have rolled back good
// samples with bad ones, it delivers the halves.
func (s *sender) settle(ctx context.Context, items []item, o *outcome, bytes int, repeated bool) bool {
	counts := &s.state.counts
	if cut := border(items, o.verdict); cut > 0 && o.written == [kinds]uint64{} {
		return s.deliver(ctx, items[:cut], repeated) && s.deliver(ctx, items[cut:], repeated)
	}
	counts.bytes.Add(uint64(bytes))
	all := s.round.count(items)
	if o.verdict == taken || o.verdict == disordered && repeated { // An earlier try has brought them.
		counts.sent.add(all)
		return true
	}
	for k := range all {
		all[k] -= min(all[k], o.written[k])
	}
	counts.sent.add(o.written)
	counts.failed.add(all)
	if s.state.refuse(o.err, s.now()) {
		s.events.Warn("destination refused samples for good", "samples", all[kindFloat]+all[kindHistogram], "error", o.err)
	}
	return true
}

// border returns where a refused request is halved, or 0. That is at the border of two records nearest
// to the middle. One that is too large is also cut within a record.
func border(items []item, v verdict) int {
	if v != disordered && v != tooLarge {
		return 0
	}
	middle := len(items) / 2
	for away := 0; away <= middle; away++ {
		for _, at := range []int{middle - away, middle + away} {
			if at > 0 && at < len(items) && items[at].record != items[at-1].record {
				return at
			}
		}
	}
	if v == tooLarge {
		return middle
	}
	return 0
}

// withoutOld returns the items without those beyond sample_age_limit, in their place.
func (s *sender) withoutOld(items []item) []item {
	limit := time.Duration(s.config.QueueConfig.SampleAgeLimit)
	if limit <= 0 {
		return items
	}
	oldest := s.now() - limit.Milliseconds()
	return slices.DeleteFunc(items, func(it item) bool {
		if it.time < oldest {
			s.state.counts.dropped[it.kind][droppedAsOld].Add(1)
		}
		return it.time < oldest
	})
}

// count returns how many samples, histograms and exemplars some items have.
func (r *round) count(items []item) (n [kinds]uint64) {
	if len(r.histograms) == 0 && len(r.exemplars) == 0 {
		return [kinds]uint64{kindFloat: uint64(len(items))}
	}
	for i := range items {
		if it := &items[i]; it.kind != kindExemplar {
			n[it.kind]++
		}
		for next := items[i].exemplar; next != 0; next = r.exemplars[next-1].next {
			n[kindExemplar]++
		}
	}
	return n
}

// describe sends the metadata of all metrics when metadata_config says so. Remote write 2.0 has it with each
// series. A request that fails is not repeated before the next interval.
func (s *sender) describe(ctx context.Context) {
	if s.peer() != "" && s.now()-s.described >= redescribeEvery.Milliseconds() {
		s.described = s.now()
		s.round.table.redescribe()
	}
	c := &s.config.MetadataConfig
	if !c.Send || s.second() || s.now()-s.described < max(time.Duration(c.SendInterval), time.Second).Milliseconds() {
		return
	}
	defer func() { s.described = s.now() }()
	var e encoder
	for _, tenant := range s.options.Tenants() {
		if !s.round.settings.sends(s.options.TenantName(tenant)) {
			continue
		}
		for list := range slices.Chunk(s.options.Metadata(tenant, "", 0), max(c.MaxSamplesPerSend, 1)) {
			e.body = appendMetadata(e.body[:0], list)
			if o := s.client.post(ctx, tenant, e.compress(e.body), 0); o.verdict != taken {
				s.state.counts.metadataFailed.Add(uint64(len(list)))
				s.events.Debug("metadata not sent", "error", o.err)
				return
			}
			s.state.counts.metadata.Add(uint64(len(list)))
		}
	}
}
