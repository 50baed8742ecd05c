package server

import (
	"context"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/model/cells"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/record"
)

// sites implements cells.Service for all keyspaces of engine crdt. Builders set its fields before a door serves.
type sites struct {
	policies *policy.Catalog
	regions  cells.Service // for keyspaces with regions
	copies   cells.Service // for those with copies
	remarks  func(name string, p policy.Policy) []string
	repair   func(ctx context.Context, name string, start bool) (Copies, error) // for keyspaces with regions
}

func (s *sites) of(p policy.Policy) (cells.Service, error) {
	service := s.regions
	if p.Copies > 0 {
		service = s.copies
	}
	if service == nil {
		return nil, cells.Refuse(cells.ErrUnavailable, "this node serves no such keyspace")
	}
	return service, nil
}

// Run implements cells.Service.
func (s *sites) Run(ctx context.Context, r *cells.Request) (*cells.Answer, error) {
	service, err := s.of(r.Policy)
	if err != nil {
		return nil, err
	}
	return service.Run(ctx, r)
}

// Declare implements cells.Service.
func (s *sites) Declare(ctx context.Context, name string, p policy.Policy, force bool, store func(policy.Policy) error) error {
	service, err := s.of(p)
	if err != nil {
		return err
	}
	return service.Declare(ctx, name, p, force, store)
}

// Drop implements cells.Service.
func (s *sites) Drop(ctx context.Context, name string, force bool, forget func() error) error {
	p, _, damage := s.policies.Get(name)
	service, err := s.of(p)
	if err != nil {
		return err
	}
	if damage != nil { // It may have had regions or copies.
		return service.Drop(ctx, name, force, func() error { return s.copies.Drop(ctx, name, force, forget) })
	}
	return service.Drop(ctx, name, force, forget)
}

// checkHidden implements keys.Cluster.CheckHidden with the rows of this node. Copies on other nodes stay, without a policy.
func (v *values) checkHidden(name string, p policy.Policy) error {
	for _, kind := range []struct {
		family byte
		field  string
		named  bool
	}{{keyspace.Regional, "regions", len(p.Regions) > 0}, {keyspace.Copies, "copies", p.Copies > 0}} {
		stored, err := cells.StoredAs(v.base.store, kind.family, name)
		if err != nil {
			return err
		}
		if len(stored) > 0 && !kind.named {
			return cells.Refuse(record.ErrConflict, "%s has keys of engine crdt: declare it with %s, or delete it", name, kind.field)
		}
	}
	return nil
}
