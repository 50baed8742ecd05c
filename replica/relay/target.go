package relay

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
)

// leaderOf targets the leader of another shard's keys. Nothing is sent twice.
func (r *Relay) leaderOf(shard placement.Number) target {
	g := r.o.Leaders.Of(shard)
	return func(life context.Context, send sender) (got *http.Response, err error) {
		err = lead.Do(life, g, leaderWait, func(v lead.View) (again bool, err error) {
			if v.Err != nil {
				return true, v.Err
			}
			got, err = send(life, r.pool(g, v).node(true))
			switch {
			case errors.Is(err, lead.ErrUnreached):
				return true, fmt.Errorf("shard %d serves this request: %w", shard, err)
			case err != nil && !errors.Is(err, errUnread):
				return false, fmt.Errorf("shard %d serves this request: %w: %w", shard, ErrUnanswered, err)
			}
			return false, err
		})
		return got, err
	}
}

// replicasOf targets a read at the nearest replica of a shard that serves, which may be this node.
func (r *Relay) replicasOf(shard placement.Number) target {
	var nodes []node
	for i, replica := range r.o.Leaders.client.Replicas(shard) {
		if i == 0 || !replica.Silent {
			nodes = append(nodes, node{r.replicas, replica.Address, true})
		}
	}
	return r.firstOf(shard, nodes, func(got *http.Response) bool {
		return got.StatusCode != http.StatusServiceUnavailable || got.Header.Get(api.HeaderMoved) != ""
	})
}

// firstOf targets a read at some nodes of a shard in turn, while they fail, fall silent or give no good response.
// The last node's response counts in any case. The caller ends life after the response.
func (r *Relay) firstOf(shard placement.Number, nodes []node, good func(*http.Response) bool) target {
	return func(life context.Context, send sender) (got *http.Response, err error) {
		err = errors.New("none of its nodes is known")
		for i, to := range nodes {
			heard, stop := r.o.Leaders.client.WhileHeard(life, shard, to.address)
			got, err = send(heard, to)
			if err == nil && (good(got) || i == len(nodes)-1) {
				context.AfterFunc(life, stop)
				return got, nil
			}
			if err == nil {
				_ = got.Body.Close() // a refusal
			}
			stop()
		}
		return nil, fmt.Errorf("%w: %w", errAway(shard), err)
	}
}

// AtReplica replaces the response to a read by the first whole one of some other replicas of this shard.
// After an error the response is unchanged.
func (q *Request) AtReplica(addresses []string) error {
	if !q.kept {
		return errors.New("its body is not kept")
	}
	r := q.relay
	var nodes []node
	for _, address := range addresses {
		nodes = append(nodes, node{via: r.once, address: address})
	}
	whole := func(got *http.Response) bool { return got.StatusCode < http.StatusInternalServerError }
	return q.stream(func(life context.Context, send sender) (*http.Response, error) {
		got, err := r.firstOf(q.Own(), nodes, whole)(life, send)
		if err != nil {
			return nil, err
		}
		if !whole(got) {
			return nil, errors.Join(fmt.Errorf("the last response, %s, is incomplete", got.Status), got.Body.Close())
		}
		q.ctx.Response.Reset()
		return got, nil
	})
}
