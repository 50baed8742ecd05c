package server

import (
	"context"

	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/model/cells"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/record"
)

// Services implements cells.Service for all keyspaces of engine crdt. Its fields are set before a door serves.
type Services struct {
	Policies *policy.Catalog
	Regions  cells.Service // for keyspaces with regions
	Copies   cells.Service // for those with copies
}

func (s *Services) of(p policy.Policy) (cells.Service, error) {
	service := s.Regions
	if p.Copies > 0 {
		service = s.Copies
	}
	if service == nil {
		return nil, cells.Refuse(cells.ErrUnavailable, "this node serves no such keyspace")
	}
	return service, nil
}

// Run implements cells.Service.
func (s *Services) Run(ctx context.Context, r *cells.Request) (*cells.Answer, error) {
	service, err := s.of(r.Policy)
	if err != nil {
		return nil, err
	}
	return service.Run(ctx, r)
}

// Declare implements cells.Service.
func (s *Services) Declare(ctx context.Context, name string, p policy.Policy, force bool, store func(policy.Policy) error) error {
	service, err := s.of(p)
	if err != nil {
		return err
	}
	return service.Declare(ctx, name, p, force, store)
}

// Drop implements cells.Service.
func (s *Services) Drop(ctx context.Context, name string, force bool, forget func() error) error {
	p, _, damage := s.Policies.Get(name)
	service, err := s.of(p)
	if err != nil {
		return err
	}
	if damage != nil { // It may have had regions or copies.
		return service.Drop(ctx, name, force, func() error { return s.Copies.Drop(ctx, name, force, forget) })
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
