package views

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/kv"
)

// Origin names the dashboard of another program from which a view was made.
type Origin struct {
	UID string `json:"uid,omitempty"` // Old dashboards have none.
}

// Import is a converted view that is to be stored under its name.
type Import struct {
	View      View
	Origin    Origin
	Overwrite bool // also replaces a view that has another origin, or none
	DryRun    bool
}

// What an import does.
const (
	Created   = "created"
	Updated   = "updated"
	Unchanged = "unchanged"
	Replaced  = "replaced"
)

// Import stores a view for a caller who has passed CheckEditor, and returns what it did.
func (h Handler) Import(who Caller, in Import) (string, *api.Refusal) {
	e := Edit{Tenant: who.Tenant, Name: in.View.Name, Author: who.User}
	if !in.DryRun {
		owner, err := h.Tenants.Register(who.TenantName)
		if err != nil {
			return "", refusalFor(err)
		}
		e.Tenant = owner.ID
	}
	wait, cancel := context.WithTimeout(context.Background(), editWait)
	defer cancel()
	action, err := h.Store.importView(wait, e, in)
	if err == nil && !in.DryRun {
		h.Log.Info("view imported", "tenant", who.TenantName, "view", e.Name, "action", action, "user", e.Author)
	}
	return action, refusalFor(err)
}

// importView judges and writes within one edit, so it cannot overwrite a concurrent change.
func (s *Store) importView(ctx context.Context, e Edit, in Import) (action string, err error) {
	if err := checkName(e.Name); err != nil {
		return "", err
	}
	if err := in.View.check(); err != nil {
		return "", fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	in.View.Imported = &in.Origin
	e.Expects = func(uint64) bool { return true }
	errNoWrite := errors.New("nothing is to be written")
	err = s.edit(ctx, e, func(present Entry, batch *kv.Batch) (err error) {
		action, err = s.judgeImport(e, in)
		if err != nil {
			return err
		}
		if err := s.stage(e, &in.View, present.Version, batch); err != nil {
			return err
		}
		if in.DryRun || action == Unchanged {
			return errNoWrite
		}
		return nil
	})
	if errors.Is(err, errNoWrite) {
		return action, nil
	}
	return action, err
}

func (s *Store) judgeImport(e Edit, in Import) (string, error) {
	old, err := s.Get(e.Tenant, e.Name)
	var conflict string
	switch {
	case errors.Is(err, ErrNotFound):
		return Created, nil
	case errors.Is(err, kv.ErrCorrupt):
		conflict = "is damaged"
	case err != nil:
		return "", err
	case sameContent(old, in.View):
		return Unchanged, nil
	case old.Imported == nil:
		conflict = "was made or edited in Varve"
	case *old.Imported != in.Origin, in.Origin.UID == "" && !resembles(old, in.View):
		conflict = "was imported from another dashboard"
	default:
		return Updated, nil
	}
	if in.Overwrite {
		return Replaced, nil
	}
	return "", fmt.Errorf("%w: %q %s; choose another name, or overwrite it", ErrTaken, e.Name, conflict)
}

func sameContent(old, next View) bool {
	next.Version = old.Version
	next.Changed = old.Changed
	next.Author = old.Author
	next.Imported = old.Imported
	next.UID = old.UID
	before, oldErr := encode(old)
	after, nextErr := encode(next)
	return oldErr == nil && nextErr == nil && bytes.Equal(before, after)
}

// resembles reports whether most panels of old recur, by their title or first query. It stands in for a missing UID.
func resembles(old, next View) bool {
	known := map[string]bool{}
	for _, p := range next.Panels {
		known[p.Title] = p.Title != ""
		known[p.Queries[0]] = true
	}
	recurring := 0
	for _, p := range old.Panels {
		if known[p.Title] || known[p.Queries[0]] {
			recurring++
		}
	}
	return 2*recurring > len(old.Panels)
}
