package keyspaces

import (
	"context"
	"errors"
	"fmt"

	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
)

// Declare implements kvapi.Engine. A policy that may cost keys applies only once it is stored. One
// that promises durability is stored only once the keys are.
func (e *Engine) Declare(ctx context.Context, name string, p policy.Policy, store func() error) error {
	if p.Engine != policy.Memory {
		return e.change(ctx, name, store, func(t *Term) error { return checkEmpty(t.Set, name) })
	}
	wanted, err := spacePolicy(p)
	if err != nil {
		return err
	}
	return e.change(ctx, name, store, func(t *Term) error {
		set := t.Set
		if err := set.CheckDeclaration(name, wanted); err != nil {
			return fmt.Errorf("%w: %w", record.ErrConflict, err)
		}
		if _, old, found := set.Find(name); found && old.Durability == persist.None && wanted.Durability != persist.None {
			old.Durability, old.Eviction = wanted.Durability, ""
			return set.Declare(name, old)
		}
		return nil
	})
}

// checkEmpty refuses to hide the keys of a keyspace whose policy is damaged.
func checkEmpty(set *persist.Set, name string) error {
	count, err := set.KeyCount(name)
	if count > 0 {
		return fmt.Errorf("%w: %s has keys in memory: declare it with engine memory, or delete it", record.ErrConflict, name)
	}
	return err
}

// Drop implements kvapi.Engine. The keys go first, so a crash leaves an empty keyspace and no rows
// without a policy.
func (e *Engine) Drop(ctx context.Context, name string, forget func() error) error {
	return e.change(ctx, name, forget, func(t *Term) error { return t.Set.Remove(name) })
}

// change prepares the Set, stores a policy, and has the Set follow what is then stored. Operations
// that find the two at odds wait for it.
func (e *Engine) change(ctx context.Context, name string, store func() error, prepare func(*Term) error) error {
	t, err := e.term(ctx)
	if err != nil {
		return err
	}
	s := e.service
	s.declaring.Lock()
	defer s.declaring.Unlock()
	var failure error
	ticket, err := t.Server.Do(func() { failure = prepare(t) })
	if err != nil {
		return e.notBegun(err)
	}
	if err = e.conclude(t.Set.Wait(ticket), failure, true); err == nil {
		err = store()
	}
	_ = s.followPolicyLocked(t, name) // the next operation or term tries again
	return err
}

// followPolicy gives a named keyspace or a database its stored policy.
func (s *Service) followPolicy(t *Term, name string) error {
	s.declaring.Lock()
	defer s.declaring.Unlock()
	return s.followPolicyLocked(t, name)
}

func (s *Service) followPolicyLocked(t *Term, name string) error {
	if n, database := policy.Database(name); database {
		return s.followDatabaseLocked(t, n)
	}
	p, declared, failure := s.storedPolicy(name)
	if !declared || failure != nil {
		return failure
	}
	ticket, err := t.Server.Do(func() { failure = t.Set.Declare(name, p) })
	if err != nil || failure != nil {
		return errors.Join(err, failure)
	}
	if err := t.Set.Wait(ticket); err != nil {
		return fmt.Errorf("%w: %s", kvapi.ErrUnavailable, err.Error())
	}
	return nil
}

// storedPolicy reports whether a keyspace is declared with engine memory, and its policy.
func (s *Service) storedPolicy(name string) (p persist.Policy, declared bool, err error) {
	stored, _, err := s.options.Policies.Get(name)
	if _, database := policy.Database(name); err != nil || database || stored.Engine != policy.Memory {
		return p, false, err
	}
	if s.options.Declared.ReadOnly { // This node may have less memory than the one that wrote the keys.
		stored.Eviction = ""
	}
	p, err = spacePolicy(stored)
	return p, true, err
}

// storedPolicies leaves out those that are damaged. The requests for them report that.
func (s *Service) storedPolicies() (map[string]persist.Policy, error) {
	if !s.options.Member.InFirstShard() { // The first shard has the keys of these policies.
		return nil, nil
	}
	names, err := s.options.Policies.Names()
	named := map[string]persist.Policy{}
	for _, name := range names {
		if p, declared, err := s.storedPolicy(name); declared && err == nil {
			named[name] = p
		}
	}
	return named, err
}

func spacePolicy(p policy.Policy) (persist.Policy, error) {
	durability, err := persist.ParseDurability(p.Durability)
	converted := persist.Policy{Durability: durability, MaxMemory: int64(p.MaxMemory), Eviction: p.Eviction, Overflow: p.Overflow == policy.Disk}
	if err = errors.Join(err, converted.Validate()); err != nil {
		return converted, fmt.Errorf("%w: %w", policy.ErrInvalid, err)
	}
	return converted, nil
}
