package views

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
)

// Origin names the dashboard of another program from which a view was made.
type Origin struct {
	UID string `json:"uid,omitempty"` // Old dashboards have none.
	// Named means that the importer chose the view's name, as for a second copy. A new title does not rename such a view.
	Named bool `json:"named,omitempty"`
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

// Outcome is what an import did.
type Outcome struct {
	Action      string
	RenamedFrom string // the view's former name, if its dashboard has a new title
}

// Import stores a view for a caller who has passed CheckEditor.
func (h Handler) Import(who Caller, in Import) (Outcome, *api.Refusal) {
	e := Edit{Tenant: who.Tenant, Name: in.View.Name, Author: who.User}
	if !in.DryRun {
		owner, err := h.Tenants.Register(who.TenantName)
		if err != nil {
			return Outcome{}, refusalFor(err)
		}
		e.Tenant = owner.ID
	}
	wait, cancel := context.WithTimeout(context.Background(), editWait)
	defer cancel()
	done, err := h.Store.importView(wait, e, in)
	if err == nil && !in.DryRun {
		h.Log.Info("view imported", "tenant", who.TenantName, "view", e.Name, "action", done.Action,
			"renamed_from", done.RenamedFrom, "user", e.Author)
	}
	return done, refusalFor(err)
}

// importView judges and writes within one edit, so it cannot overwrite a concurrent change.
func (s *Store) importView(ctx context.Context, e Edit, in Import) (done Outcome, err error) {
	if err := checkName(e.Name); err != nil {
		return Outcome{}, err
	}
	if err := in.View.check(); err != nil {
		return Outcome{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	in.View.Imported = &in.Origin
	e.Expects = func(uint64) bool { return true }
	errNoWrite := errors.New("nothing is to be written")
	err = s.edit(ctx, e, func(present Entry, batch *kv.Batch) (err error) {
		done.Action, err = s.judgeImport(e, in)
		if err != nil {
			return err
		}
		if done.Action == Created {
			present, err = s.underFormerTitle(e.Tenant, in.Origin)
			if err != nil {
				return err
			}
			if present.Version != 0 {
				done = Outcome{Action: Updated, RenamedFrom: present.Name}
				e.Name = present.Name // stage renames it.
			}
		}
		if err := s.stage(e, &in.View, present.Version, batch); err != nil {
			return err
		}
		if in.DryRun || done.Action == Unchanged {
			return errNoWrite
		}
		return nil
	})
	if errors.Is(err, errNoWrite) {
		return done, nil
	}
	return done, err
}

// underFormerTitle returns the view that an earlier import of the same dashboard has made, if nobody has edited it.
// The version is 0 if there is no such view, or if there are several.
func (s *Store) underFormerTitle(tenant series.TenantID, origin Origin) (Entry, error) {
	if origin.UID == "" || origin.Named {
		return Entry{}, nil
	}
	all, err := s.withUID(tenant, origin.UID)
	if err != nil {
		return Entry{}, err
	}
	same := slices.DeleteFunc(all, func(e Entry) bool { return e.imported != origin })
	if len(same) != 1 {
		return Entry{}, nil
	}
	return same[0], nil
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
	case old.Imported.UID != in.Origin.UID, in.Origin.UID == "" && !resembles(old, in.View):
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
	// An import sets no ids. They remain when the web UI undoes an edit.
	old.Panels = slices.Clone(old.Panels)
	for i := range old.Panels {
		old.Panels[i].ID = ""
	}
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
