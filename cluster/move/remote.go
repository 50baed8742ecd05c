package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb"
)

const (
	// silenceLook is how often a call that waits looks whether a member has fallen silent.
	silenceLook = 500 * time.Millisecond
	// questionMax is how long a node may take for a call that reads no samples.
	questionMax = 10 * time.Second
	// surveyMax allows for a flush.
	surveyMax = 5 * time.Minute
)

// remote implements Shards by calls.
type remote struct{ Caller }

func request(m *placement.Map, method string, body any) call.Request {
	return call.Request{Method: method, Version: m.Version, Body: encode(body)}
}

// allUp returns nil if all members of the shards are heard.
func (r remote) allUp(shards ...placement.Number) error {
	for _, n := range shards {
		members := r.Replicas(n)
		if len(members) == 0 {
			return fmt.Errorf("the nodes of shard %d are not known", n)
		}
		if i := slices.IndexFunc(members, func(m call.Replica) bool { return m.Silent }); i >= 0 {
			return fmt.Errorf("%s of shard %d is down", members[i].Name, n)
		}
	}
	return nil
}

// whileUp calls work with a context that ends when a member of the shards falls silent.
func (r remote) whileUp(ctx context.Context, work func(context.Context) error, shards ...placement.Number) error {
	if err := r.allUp(shards...); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for sleep.For(ctx, silenceLook) {
			if err := r.allUp(shards...); err != nil {
				cancel(err)
			}
		}
	})
	err := work(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// askMembers calls all members of a shard side by side, and returns their replies.
func (r remote) askMembers(ctx context.Context, shard placement.Number, q call.Request) (replies [][]byte, err error) {
	err = r.whileUp(ctx, func(ctx context.Context) error {
		members := r.Replicas(shard)
		replies = make([][]byte, len(members))
		failures := make([]error, len(members))
		var all sync.WaitGroup
		for i, m := range members {
			all.Go(func() { replies[i], failures[i] = r.Node(ctx, shard, m.Address, q) })
		}
		all.Wait()
		if i := slices.IndexFunc(failures, func(err error) bool { return err != nil }); i >= 0 {
			return fmt.Errorf("%s: %w", members[i].Name, failures[i])
		}
		return nil
	}, shard)
	return replies, err
}

// askAny calls the members of a shard that are heard, until one replies.
func (r remote) askAny(ctx context.Context, shard placement.Number, q call.Request, wait time.Duration) (reply []byte, err error) {
	err = fmt.Errorf("all nodes of shard %d are down", shard)
	for _, m := range r.Replicas(shard) {
		if m.Silent {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, wait)
		reply, err = r.Node(asking, shard, m.Address, q)
		cancel()
		if err == nil {
			break
		}
		err = fmt.Errorf("%s: %w", m.Name, err)
	}
	return reply, err
}

// Newest implements Shards.
func (r remote) Newest(ctx context.Context, m *placement.Map, holder placement.Number) (int64, error) {
	return call.JSON[int64](r.askAny(ctx, holder, request(m, methodNewest, struct{}{}), questionMax))
}

// Survey implements Shards. Replicas drop expired partitions by their own clocks, so it asks all.
func (r remote) Survey(ctx context.Context, m *placement.Map, holder placement.Number) (all []Partition, err error) {
	ctx, cancel := context.WithTimeout(ctx, surveyMax)
	defer cancel()
	replies, err := r.askMembers(ctx, holder, request(m, methodSurvey, struct{}{}))
	if err != nil {
		return nil, err
	}
	seen := map[Partition]bool{}
	for _, reply := range replies {
		list, err := call.JSON[[]Partition](reply, nil)
		if err != nil {
			return nil, err
		}
		for _, p := range list {
			if key := (Partition{Tenant: p.Tenant, Start: p.Start}); !seen[key] {
				seen[key] = true
				all = append(all, p)
			}
		}
	}
	return all, nil
}

// Copy implements Shards.
func (r remote) Copy(ctx context.Context, m *placement.Map, u Unit) error {
	return r.whileUp(ctx, func(ctx context.Context) error {
		a, err := call.JSON[attempt](r.Leader(ctx, u.To, request(m, methodBegin, u.Partition)))
		if err != nil {
			return err
		}
		sent, err := r.send(ctx, m, sending{Unit: u, Attempt: a})
		if errors.Is(err, errAbsent) {
			return nil // The day has expired.
		}
		if err != nil {
			return err
		}
		if _, err := r.Leader(ctx, u.To, request(m, methodAdopt, a)); err != nil {
			return err
		}
		adopted, err := r.askMembers(ctx, u.To, request(m, methodSettle, a))
		if err != nil {
			return err
		}
		return prove(u, sent, adopted)
	}, u.From, u.To)
}

// prove returns nil if each member of the owner has replied with the holder's count. A node of an older
// release replies with nothing, and is believed.
func prove(u Unit, sent []byte, adopted [][]byte) error {
	if len(sent) == 0 {
		return nil
	}
	want, err := call.JSON[tsdb.Tally](sent, nil)
	if err != nil {
		return fmt.Errorf("decode the count of shard %d: %w", u.From, err)
	}
	for _, reply := range adopted {
		if len(reply) == 0 {
			continue
		}
		got, err := call.JSON[tsdb.Tally](reply, nil)
		if err != nil {
			return fmt.Errorf("decode a count of shard %d: %w", u.To, err)
		}
		if got != want {
			return fmt.Errorf("shard %d keeps %s and copies it again: it sent %s, but a node of shard %d has %s",
				u.From, u.name(), want, u.To, got)
		}
	}
	return nil
}

// name returns a unit's partition for a person.
func (u Unit) name() string {
	return fmt.Sprintf("the day from %s of tenant %q", time.UnixMilli(u.Start).UTC().Format(time.RFC3339), u.Tenant)
}

// send has one member of the holder export a unit, a follower if it can, and returns its reply.
// The error is errAbsent if no member has the partition.
func (r remote) send(ctx context.Context, m *placement.Map, s sending) (reply []byte, failed error) {
	s.Members = map[string]string{}
	for _, member := range r.Replicas(s.Unit.To) {
		s.Members[member.Name] = member.Address
	}
	sources := r.Replicas(s.Unit.From)
	if i := slices.IndexFunc(sources, func(source call.Replica) bool { return source.Leads }); i >= 0 {
		sources = slices.Concat(sources[:i], sources[i+1:], sources[i:i+1])
	}
	for _, source := range sources {
		reply, err := r.Node(ctx, s.Unit.From, source.Address, request(m, methodSend, s))
		if err == nil {
			return reply, nil
		}
		if failed == nil && !errors.Is(err, errAbsent) {
			failed = fmt.Errorf("%s: %w", source.Name, err)
		}
	}
	if len(sources) == 0 {
		failed = fmt.Errorf("the nodes of shard %d are not known", s.Unit.From)
	}
	return nil, cmp.Or(failed, errAbsent)
}

// Describe implements Shards.
func (r remote) Describe(ctx context.Context, m *placement.Map, u Unit) error {
	_, err := r.askAny(ctx, u.From, request(m, methodDescribe, u), time.Minute)
	return err
}

// Erased implements Shards.
func (r remote) Erased(ctx context.Context, m *placement.Map, shard placement.Number) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, questionMax)
	defer cancel()
	replies, err := r.askMembers(ctx, shard, request(m, methodErased, struct{}{}))
	if err != nil {
		return false, err
	}
	for _, reply := range replies {
		if erased, err := call.JSON[bool](reply, nil); !erased || err != nil {
			return false, err
		}
	}
	return true, nil
}
