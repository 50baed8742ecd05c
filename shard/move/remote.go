package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/tsdb"
)

const (
	// questionMax is how long a node may take for a call that reads no samples.
	questionMax = 10 * time.Second
	// surveyMax allows for a flush.
	surveyMax = 5 * time.Minute
)

// remote implements Shards by calls.
type remote struct{ Caller }

// at sends to one member under a map.
func (r remote) at(m *placement.Map, member call.Replica) call.Send {
	return call.Under(m.Version, func(ctx context.Context, shard placement.Number, q call.Request) ([]byte, error) {
		reply, err := r.Node(ctx, shard, member.Address, q)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", member.Name, err)
		}
		return reply, nil
	})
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
	ctx, cancel := call.While(ctx, func() error { return r.allUp(shards...) })
	defer cancel()
	err := work(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// askMembers calls all members of a shard side by side, and returns their replies.
func askMembers[R any](ctx context.Context, r remote, shard placement.Number, ask func(context.Context, call.Replica) (R, error),
) (replies []R, err error) {
	err = r.whileUp(ctx, func(ctx context.Context) (err error) {
		for _, one := range call.Each(ctx, r.Replicas(shard), ask) {
			replies = append(replies, one.Reply)
			err = cmp.Or(err, one.Err)
		}
		return err
	}, shard)
	return replies, err
}

// anyMember sends to the members of a shard that are heard, until one replies.
func (r remote) anyMember(m *placement.Map, wait time.Duration) call.Send {
	return func(ctx context.Context, shard placement.Number, q call.Request) (reply []byte, err error) {
		err = fmt.Errorf("all nodes of shard %d are down", shard)
		for _, member := range r.Replicas(shard) {
			if err != nil && !member.Silent {
				asking, cancel := context.WithTimeout(ctx, wait)
				reply, err = r.at(m, member)(asking, shard, q)
				cancel()
			}
		}
		return reply, err
	}
}

// Newest implements Shards.
func (r remote) Newest(ctx context.Context, m *placement.Map, holder placement.Number) (int64, error) {
	return methodNewest.Ask(ctx, r.anyMember(m, questionMax), holder, struct{}{})
}

// Survey implements Shards. Replicas drop expired partitions by their own clocks, so it asks all.
func (r remote) Survey(ctx context.Context, m *placement.Map, holder placement.Number) (all []Partition, err error) {
	ctx, cancel := context.WithTimeout(ctx, surveyMax)
	defer cancel()
	replies, err := askMembers(ctx, r, holder, func(ctx context.Context, member call.Replica) ([]Partition, error) {
		return methodSurvey.Ask(ctx, r.at(m, member), holder, struct{}{})
	})
	if err != nil {
		return nil, err
	}
	seen := map[Partition]bool{}
	for _, list := range replies {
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
		leader := call.Under(m.Version, r.Leader)
		a, err := methodBegin.Ask(ctx, leader, u.To, u.Partition)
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
		if _, err := methodAdopt.Ask(ctx, leader, u.To, a); err != nil {
			return err
		}
		adopted, err := askMembers(ctx, r, u.To, func(ctx context.Context, member call.Replica) (call.Raw, error) {
			return methodSettle.Ask(ctx, r.at(m, member), u.To, a)
		})
		if err != nil {
			return err
		}
		return prove(u, sent, adopted)
	}, u.From, u.To)
}

// prove returns nil if each member of the owner has replied with the holder's count.
func prove(u Unit, sent []byte, adopted []call.Raw) error {
	want, err := call.JSON[tsdb.Tally](sent, nil)
	if err != nil {
		return fmt.Errorf("decode the count of shard %d: %w", u.From, err)
	}
	for _, reply := range adopted {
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
		reply, err := methodSend.Ask(ctx, r.at(m, source), s.Unit.From, s)
		if err == nil {
			return reply, nil
		}
		if failed == nil && !errors.Is(err, errAbsent) {
			failed = err
		}
	}
	if len(sources) == 0 {
		failed = fmt.Errorf("the nodes of shard %d are not known", s.Unit.From)
	}
	return nil, cmp.Or(failed, errAbsent)
}

// Describe implements Shards.
func (r remote) Describe(ctx context.Context, m *placement.Map, u Unit) error {
	_, err := methodDescribe.Ask(ctx, r.anyMember(m, time.Minute), u.From, u)
	return err
}

// Erased implements Shards.
func (r remote) Erased(ctx context.Context, m *placement.Map, shard placement.Number) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, questionMax)
	defer cancel()
	erased, err := askMembers(ctx, r, shard, func(ctx context.Context, member call.Replica) (bool, error) {
		return methodErased.Ask(ctx, r.at(m, member), shard, struct{}{})
	})
	return err == nil && !slices.Contains(erased, false), err
}
