package samples

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/region"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// The body of a request is remote write 2.0 in snappy, and the reply a forward.Refusal in JSON.
const (
	routeWrite = "write"
	argTenant  = "tenant"
	argDigest  = "deletions"
	argAfter   = "after" // Delivery.After, as hello.Started and an uptime
)

const (
	// reasonBytesMax bounds the text of a refusal.
	reasonBytesMax = 1000
	// bodyBytesMax bounds a request, so that it fits into a frame of the link and crosses before its timeout.
	bodyBytesMax = 16 << 20
	// refusedStep rounds the times of refused samples, so that few requests change the row of their gap.
	refusedStep = 10 * time.Second
	// refusedWait is how long a reply waits for that row.
	refusedWait = time.Second
)

var errTooLarge error = &region.Error{Code: "samples-too-large", Text: forward.ErrTooLarge.Error()}

// Storage is the way to the database, past relabelling, HA pairs and the tenants' rates.
type Storage struct {
	*tenant.Registry
	Writes    *ingest.Handler
	Recognize func(series.TenantID) series.Known
	Appender  ingest.Appender
	// Received sees each batch from a queue. It may be nil.
	Received func(peer, tenant string, b *series.Batch) error
	// Stored follows once the batch can be read. After an error the peer sends the batch again. It may be nil.
	Stored func(context.Context, Delivery) error
}

// Deletions implements forward.Regions.
func (s *Service) Deletions(ctx context.Context, peer, tenant string, epoch uint64) (string, []forward.Deletion, error) {
	if s.o.Deletions == nil {
		return "", nil, nil
	}
	return s.o.Deletions(ctx, peer, tenant, epoch)
}

// Resumed returns when a tenant's samples last began to flow to a peer after a break, in Unix milliseconds.
// The queue has skipped them during the break.
func (s *Service) Resumed(peer, tenant string) int64 {
	v := s.view.Load()
	if v == nil {
		return 0
	}
	return lookUp(v.Classes, classOf(tenant))[peer].Again
}

// Write implements forward.Regions.
func (s *Service) Write(ctx context.Context, peer string, b forward.Batch) (r forward.Refusal, err error) {
	if len(b.Body) > bodyBytesMax {
		return r, forward.ErrTooLarge
	}
	args := map[string]string{argTenant: b.Tenant, argDigest: b.Digest}
	// After a start the first hello is a round trip away.
	for s.heardOf(peer) == nil && s.o.Link.Reaches(peer) && sleep.For(ctx, refreshEvery/10) {
	}
	if h := s.heardOf(peer); h != nil && !b.After.IsZero() {
		args[argAfter] = fmt.Sprint(h.Started, int64(h.Uptime+b.After.Sub(h.got)))
	}
	reply, err := s.o.Link.Call(ctx, peer, region.Request{Route: routeWrite, Args: args, Body: b.Body})
	if errors.Is(err, errTooLarge) {
		return r, forward.ErrTooLarge
	}
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(reply, &r); err != nil {
		return r, fmt.Errorf("read the response of %s: %w", peer, err)
	}
	s.noteRefusal(way{s.o.Link.Name(), peer}, b.Tenant, r)
	return r, nil
}

func (s *Service) serveWrite(ctx context.Context, c *region.Call) error {
	name := c.Args[argTenant]
	if err := s.Shares(c.Peer, name); errors.Is(err, forward.ErrNotShared) {
		return fmt.Errorf("%w: %w", region.ErrForbidden, err)
	} else if err != nil {
		return fmt.Errorf("%w: %w", region.ErrUnavailable, err)
	}
	if s.o.Admit != nil {
		done, err := s.o.Admit(c.Peer, name, c.Args[argDigest])
		if err != nil {
			return fmt.Errorf("%w: %w", region.ErrUnavailable, err)
		}
		defer done()
	}
	recognize := func() series.Known {
		if t, ok := s.o.Storage.Find(name); ok {
			return s.o.Storage.Recognize(t.ID)
		}
		return nil
	}
	delivery := s.deliveryOf(ctx, c)
	store := func(b *series.Batch) (series.Outcome, error) {
		delivery.cover(b)
		if s.o.Storage.Received != nil {
			if err := s.o.Storage.Received(c.Peer, name, b); err != nil {
				return series.Outcome{}, err
			}
		}
		return s.Append(ctx, name, b)
	}
	outcome, err := s.o.Storage.Writes.Receive(ctx, c.Body, recognize, store)
	if err == nil && s.o.Storage.Stored != nil {
		err = s.o.Storage.Stored(ctx, delivery)
	}
	if err == nil {
		s.loseRefused(ctx, c, outcome.Refused)
	}
	r := refusalOf(outcome.Refused)
	switch {
	case errors.Is(err, ingest.ErrTooLarge):
		return errTooLarge
	case err != nil:
		return fmt.Errorf("%w: %s", region.ErrUnavailable, err.Error())
	}
	s.metrics.received.WithLabelValues(c.Peer).Add(float64(outcome.Samples + outcome.Histograms))
	s.metrics.refused.WithLabelValues(c.Peer).Add(float64(r.Samples + r.Histograms))
	s.noteRefusal(way{c.Peer, s.o.Link.Name()}, name, r)
	return c.ReplyJSON(r)
}

// loseRefused stores the gap of a request's refused samples, before the reply takes them out of the peer's queue.
func (s *Service) loseRefused(ctx context.Context, c *region.Call, refused series.Refusals) {
	lost := func(r series.Refusal) bool { return r.Reason != series.ReasonTooOld && r.Samples+r.Histograms > 0 }
	if !slices.ContainsFunc(refused.All(), lost) {
		return
	}
	g := gap.Gap{
		Tenant: c.Args[argTenant], Cause: gap.Refused, Source: c.Peer, Min: gap.Earliest, Max: s.o.Now().UnixMilli(),
		Text: "this region has refused samples of region " + c.Peer,
		Advice: "Raise the limit that varve region status names. Fetch these times with varve region copy --from=" + c.Peer +
			region.TenantFlag(c.Args[argTenant]) + " --start=TIME --end=TIME. Then remove this gap with varve gaps forget.",
	}
	// The batch lacks what the decoder has refused. The body was decoded before, and without pair labels it is one group.
	plain, _ := s2.Decode(nil, c.Body)
	if all, _ := remotewrite.NewDivider(series.MetricName, nil).Divide(2, plain, 1); len(all) == 1 {
		g.Min = time.UnixMilli(max(all[0].Oldest, gap.Earliest)).Truncate(refusedStep).UnixMilli()
		g.Max = time.UnixMilli(min(all[0].Newest, gap.Open)).Truncate(refusedStep).Add(refusedStep).UnixMilli()
	}
	s.o.Gaps.Lose(g)
	ctx, cancel := context.WithTimeout(ctx, refusedWait)
	defer cancel()
	_ = s.o.Gaps.Sync(ctx) // The note stays, and an absent leader of shard 1 must not hold up the queue.
}

// Append stores samples that come from a peer. A tenant beyond tenants.max has them refused, since an error
// would hold up the peer's other tenants.
func (s *Service) Append(ctx context.Context, name string, b *series.Batch) (outcome series.Outcome, err error) {
	t, err := s.o.Storage.Register(name)
	if errors.Is(err, tenant.ErrTooMany) {
		outcome.Refused.Add(reasonTenants, len(b.Timestamps), len(b.Histograms), len(b.Exemplars), func() (string, string) {
			return "{}", err.Error()
		})
		return outcome, nil
	}
	if err != nil {
		return outcome, err
	}
	b.Source = series.FromPeer | b.Source&series.History
	return s.o.Storage.Appender.Append(ctx, t.ID, b)
}

const reasonTenants series.Reason = "too_many_tenants"

func refusalOf(refused series.Refusals) (r forward.Refusal) {
	for _, one := range refused.All() {
		r.Samples += uint64(one.Samples)
		r.Histograms += uint64(one.Histograms)
		r.Exemplars += uint64(one.Exemplars)
	}
	if !refused.Empty() {
		r.Reason = fmt.Sprintf("%.*s", reasonBytesMax, refused.String())
	}
	return r
}
