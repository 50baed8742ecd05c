package rules

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// file is a rule file. A broken one has the groups of its last good text, if there was one.
type file struct {
	groups []definition.Group
	err    error
	text   []byte // of a broken file; nil if it could not be read
	// ignored is a part that is not read. It is reported like err, but the groups are those of the present text.
	ignored error
	// object marks a PrometheusRule, which SetObjects has given.
	object bool
}

// mayDefine reports whether a broken file may hold a rule of this name.
func (f file) mayDefine(name string) bool {
	if f.text == nil {
		return !errors.Is(f.err, fs.ErrNotExist)
	}
	return bytes.Contains(f.text, []byte(name))
}

// storedGroup is a group that came through the API, or the reason why it cannot be loaded.
type storedGroup struct {
	group   *definition.Group
	version uint64
	err     error
	changed time.Time // by its row; an edit leaves it zero
}

// Apply takes over settings and reads the rule files again. A broken file keeps its last good
// groups and costs no other file. The error names the broken files.
func (r *Ruler) Apply(s Settings) error {
	read := s.Parser.Files(s.Files)
	r.mu.Lock()
	defer r.mu.Unlock()
	files := make(map[string]file, len(read))
	for _, f := range read {
		loaded := file{groups: f.Groups, err: errors.Join(f.Errors...), text: f.Broken, ignored: f.Ignored}
		if loaded.err != nil {
			loaded.groups = r.files[f.Path].groups
			r.env.Log.Error("rule file not loaded", "file", f.Path, "last_good_in_use", len(loaded.groups) > 0, "err", loaded.err)
		}
		if f.Ignored != nil {
			r.env.Log.Error("rule file read in part", "file", f.Path, "reason", f.Ignored)
		}
		for _, warning := range f.Warnings {
			r.env.Log.Warn("rule file read in part", "file", f.Path, "reason", warning)
		}
		files[f.Path] = loaded
	}
	dropRepeatedOwnAlerts(s.Files, files)
	for _, pattern := range definition.Unmatched(s.Files) {
		if s.ExpectEmptyFolders && definition.EmptyFolder(pattern) {
			continue
		}
		r.env.Log.Warn("no rule file matches a pattern of rule_files", "pattern", pattern)
	}
	for source, f := range r.files {
		if f.object {
			files[source] = f
		}
	}
	starting := r.files == nil
	r.files = files
	r.settings.Store(&s)
	if r.leading != nil {
		r.reconcileLocked()
	} else if starting {
		r.presumeLagsLocked()
	}
	return definition.Errors(read)
}

// fileLocked returns the rule file that has the name of a group's source.
func (r *Ruler) fileLocked(id rows.GroupID) (file, bool) {
	if id.Tenant != series.DefaultTenant {
		return file{}, false
	}
	f, ok := r.files[id.Source]
	return f, ok
}

// loadStoredLocked parses groups that were read from the store.
func (r *Ruler) loadStoredLocked(contents rows.Contents) {
	for _, row := range contents.Groups {
		group, err := r.settings.Load().Parser.Group(row.ID.Source, []byte(row.YAML))
		r.leading.stored[row.ID] = storedGroup{&group, row.Version, err, row.Changed}
		if err != nil {
			r.env.Log.Error("stored rule group not loaded", "tenant", r.env.TenantName(row.ID.Tenant), "namespace", row.ID.Source, "group", row.ID.Name, "err", err)
		}
	}
	if contents.Bare > 0 {
		r.env.Log.Warn("stored alerts exceed their share of storage.memory, and lack annotations until their rules have run", "alerts", contents.Bare)
	}
	for _, damage := range contents.Damaged {
		r.env.Log.Error("row of rules is damaged and left out", "key", fmt.Sprintf("%x", damage.Key), "err", damage.Err)
		if !damage.Alert {
			r.leading.stored[damage.Group] = storedGroup{err: damage.Err}
		}
	}
}

// sourceErrorsLocked lists, by tenant, the sources that are not in force as they are written.
func (r *Ruler) sourceErrorsLocked() map[series.TenantID][]status.SourceError {
	broken := map[series.TenantID][]status.SourceError{series.DefaultTenant: nil}
	for path, f := range r.files {
		if f.err != nil {
			broken[series.DefaultTenant] = append(broken[series.DefaultTenant], status.SourceError{File: path, Error: f.err.Error(), LastGoodInUse: len(f.groups) > 0})
		} else if f.ignored != nil {
			partial := status.SourceError{File: path, Error: f.ignored.Error(), Partial: true}
			broken[series.DefaultTenant] = append(broken[series.DefaultTenant], partial)
		}
	}
	if r.leading != nil {
		for _, g := range r.replacementsLocked() {
			if err := g.CheckReplacement(); err != nil {
				broken[series.DefaultTenant] = append(broken[series.DefaultTenant], status.SourceError{File: g.Source, Error: err.Error()})
			}
		}
		for id, s := range r.leading.stored {
			if _, shadowed := r.fileLocked(id); shadowed {
				s.err = fmt.Errorf("stored group %q is not evaluated, because its namespace is the path of a rule file", id.Name)
			}
			if s.err != nil {
				broken[id.Tenant] = append(broken[id.Tenant], status.SourceError{File: id.Source, Error: s.err.Error()})
			}
		}
	}
	for _, list := range broken {
		slices.SortFunc(list, func(a, b status.SourceError) int {
			return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Error, b.Error))
		})
	}
	return broken
}
