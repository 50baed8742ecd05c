package catchup

import (
	"context"
	"slices"

	"github.com/varve-db/varve/internal/sleep"
)

// A narrower line counts at once, so a queue drops what it still has of the tenant. Only the sender knows whether it had any.
const (
	routeDrained = "drained"
	drainedWait  = 5 * pause
)

// drainedRequest asks whether a queue has sent all writes of a tenant between two log times.
type drainedRequest struct {
	Tenant string `json:"tenant"`
	Logged span   `json:"logged"`
}

// drained is false if the peer cannot tell.
func (t *term) drained(peer, tenant string, logged span) bool {
	ctx, cancel := context.WithTimeout(t.ctx, drainedWait)
	defer cancel()
	is, err := callPeer[bool](ctx, t.o.Link, peer, routeDrained, drainedRequest{tenant, logged})
	return is && err == nil
}

// serveDrained tells nothing to a peer that has not shared the tenant within the last minute.
func (t *term) serveDrained(ctx context.Context, peer string, q drainedRequest) (bool, error) {
	_, ahead := t.o.Sharing.Contact(peer)
	if t.o.Now().Add(ahead).UnixMilli()-t.arrive(flow{peer, q.Tenant}, 0, 0).have > loudFrom {
		return false, nil
	}
	asked := Question{Op: opDrained, Peer: peer, Tenants: []string{q.Tenant}, After: q.Logged.Min, Until: q.Logged.Max}
	replies, err := t.askAll(ctx, asked)
	return !slices.ContainsFunc(replies, func(r Reply) bool { return !r.Drained }), err
}

func (s *Service) answerDrained(ctx context.Context, q Question) (Reply, error) {
	for {
		if p, ok := s.o.Queues().Progress(q.Peer); ok && p.Through >= q.Until {
			return Reply{Drained: p.Since <= q.After && !s.o.Queues().Withheld(q.Peer, q.Tenants[0], q.After)}, nil
		}
		if !sleep.For(ctx, pause/10) {
			return Reply{}, ctx.Err()
		}
	}
}
