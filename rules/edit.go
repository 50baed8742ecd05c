package rules

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/regexlimit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

// Bounds of stored groups.
const (
	nameBytesMax = 1024
	intervalMin  = time.Second
)

// Edit is a request to change the stored groups of a namespace.
type Edit struct {
	Tenant    series.TenantID
	Namespace string
	Author    string
	// Expects judges the present version of a group, which is 0 if there is none; nil takes all.
	Expects func(version uint64) bool
}

func (e Edit) check(version uint64) error {
	if e.Expects != nil && !e.Expects(version) {
		return fmt.Errorf("%w: it is %d", ErrVersion, version)
	}
	return nil
}

// Draft is a checked group that is ready to be stored.
type Draft struct {
	group definition.Group
	text  string // as it was sent, in UTF-8
}

// Parse checks the text of a group for a namespace.
func (r *Ruler) Parse(namespace string, content []byte) (Draft, error) {
	var g definition.Group
	text, err := intake.WholeWithin(content, definition.SentBytesMax)
	if err == nil {
		parser := r.settings.Load().Parser
		parser.Patterns = new(regexlimit.Budget)
		g, err = parser.Group(namespace, text)
	}
	switch {
	case err != nil:
	case namespace == "" || max(len(namespace), len(g.Name)) > nameBytesMax || !utf8.ValidString(namespace) || !utf8.ValidString(g.Name):
		err = fmt.Errorf("namespace and name must each be 1 to %d bytes of UTF-8", nameBytesMax)
	case len(g.Rules) == 0 && !g.IsReplacement():
		err = fmt.Errorf("group %q has no rules", g.Name)
	case g.Interval != 0 && time.Duration(g.Interval) < intervalMin:
		err = fmt.Errorf("the interval is %s: use at least %s", g.Interval, intervalMin)
	}
	if err != nil {
		return Draft{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return Draft{g, string(text)}, nil
}

// Put creates or replaces a group and returns its version. The group is durable and scheduled
// when Put returns.
func (r *Ruler) Put(e Edit, d Draft) (uint64, error) {
	group := d.group
	r.editMu.Lock()
	defer r.editMu.Unlock()
	l, err := r.beginEdit()
	if err != nil {
		return 0, err
	}
	id := rows.GroupID{Tenant: e.Tenant, Source: e.Namespace, Name: group.Name}
	version := l.stored[id].version
	err = errors.Join(e.check(version), r.checkNotFile(id), checkReplacement(id, group), r.checkRoom(l, id, &group))
	if err != nil {
		return 0, err
	}
	value, err := rows.Encode(rows.Group{Version: version + 1, Changed: r.env.Now().UTC(), Author: e.Author, YAML: d.text})
	if err != nil {
		return 0, err
	}
	var batch kv.Batch
	batch.Set(id.Key(), value)
	return version + 1, r.commit(l, id, &batch, func() {
		l.stored[id] = storedGroup{group: &group, version: version + 1}
		if group.IsReplacement() {
			r.reconcileLocked()
		} else {
			r.defineLocked(id.Tenant, map[rows.GroupID]*definition.Group{id: &group})
		}
		r.env.Log.Info("rule group stored", "tenant", r.env.TenantName(id.Tenant), "namespace", id.Source, "group", id.Name, "version", version+1, "user", e.Author)
	})
}

func (r *Ruler) checkNotFile(id rows.GroupID) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.fileLocked(id); ok {
		return fmt.Errorf("%w: %s is a rule file, which the API cannot change", ErrInvalid, id.Source)
	}
	return nil
}

// checkRoom refuses a group that makes the tenant's stored groups outgrow their limit, or their share of the memory.
func (r *Ruler) checkRoom(l *leadership, id rows.GroupID, group *definition.Group) error {
	var tooMany, tooLarge error
	rules := l.grownTotal(id, group, func(g *definition.Group) int { return len(g.Rules) })
	if limit := r.settings.Load().RulesMax; limit > 0 && rules > int64(limit) {
		tooMany = fmt.Errorf("%w: the tenant would have %d stored rules, and may have %d (rules.max-per-tenant)", ErrInvalid, rules, limit)
	}
	bytes := l.grownTotal(id, group, func(g *definition.Group) int { return g.Bytes })
	if limit := r.env.Memory.Limit() / definitionsShare; bytes > limit {
		tooLarge = fmt.Errorf("%w: the tenant's stored rules would have more than %d MiB of text (it follows %s)",
			ErrInvalid, limit>>20, r.env.Memory.Setting())
	}
	return errors.Join(tooMany, tooLarge)
}

// grownTotal returns the size of a tenant's stored groups after an edit of one, or 0 if that group does not grow.
func (l *leadership) grownTotal(id rows.GroupID, group *definition.Group, size func(*definition.Group) int) int64 {
	total := int64(size(group))
	for other, s := range l.stored {
		switch {
		case other.Tenant != id.Tenant || s.err != nil:
		case other != id:
			total += int64(size(s.group))
		case size(group) <= size(s.group):
			return 0
		}
	}
	return total
}

// Delete removes a stored group, or with an empty name all groups of the namespace.
func (r *Ruler) Delete(e Edit, name string) error {
	r.editMu.Lock()
	defer r.editMu.Unlock()
	l, err := r.beginEdit()
	if err != nil {
		return err
	}
	scope := rows.GroupID{Tenant: e.Tenant, Source: e.Namespace, Name: name}
	err = cmp.Or(r.checkNotFile(scope), ErrNotFound)
	for id, s := range l.stored {
		if covers(scope, id) {
			if err = e.check(s.version); err != nil {
				break
			}
		}
	}
	if err != nil {
		return err
	}
	var batch kv.Batch
	batch.DeleteRange(scope.Key(), keyspace.PrefixEnd(scope.Key()))
	return r.commit(l, scope, &batch, func() {
		l.forget(scope)
		r.reconcileLocked()
		r.env.Log.Info("rule groups deleted", "tenant", r.env.TenantName(e.Tenant), "namespace", e.Namespace, "group", name, "user", e.Author)
	})
}

// covers reports whether id is within the group, namespace or tenant that scope names.
func covers(scope, id rows.GroupID) bool {
	return scope.Tenant == id.Tenant && (scope.Source == "" || scope.Source == id.Source) && (scope.Name == "" || scope.Name == id.Name)
}

func (l *leadership) forget(scope rows.GroupID) {
	maps.DeleteFunc(l.stored, func(id rows.GroupID, _ storedGroup) bool { return covers(scope, id) })
}

// beginEdit returns the present leadership, whose stored groups equal the store's. They change
// only under editMu, which the caller holds.
func (r *Ruler) beginEdit() (*leadership, error) {
	if !r.env.first() {
		return nil, errNotFirst
	}
	r.mu.Lock()
	err := r.leadLocked()
	l := r.leading
	r.mu.Unlock()
	if err != nil || l.unconfirmed == nil {
		return l, err
	}
	scope := *l.unconfirmed
	if err := r.env.settle(); err != nil {
		return nil, err
	}
	contents, err := rows.ReadGroups(r.env.store, scope)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading != l {
		return nil, ErrInactive
	}
	l.unconfirmed = nil
	l.revision++
	l.forget(scope)
	r.loadStoredLocked(contents)
	r.reconcileLocked()
	return l, nil
}

// settle returns once the fate of all earlier writes is known. Batches are applied in order, so it
// has a later one confirmed, which deletes a key that no group has.
func (e *environment) settle() error {
	var probe kv.Batch
	probe.Delete(rows.GroupID{}.Key())
	if err := e.store.Apply(&probe, kv.Sync); err != nil {
		return fmt.Errorf("confirm the previous edit: %w", err)
	}
	return nil
}

// commit writes an edit of scope and calls applyLocked to put it in force.
func (r *Ruler) commit(l *leadership, scope rows.GroupID, batch *kv.Batch, applyLocked func()) error {
	err := r.env.store.Apply(batch, kv.Sync)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil && r.leading == l:
		l.revision++
		applyLocked()
	case r.leading != nil && (err == nil || errors.Is(err, kv.ErrUnconfirmed)):
		r.leading.unconfirmed = &scope
	}
	if err != nil {
		return fmt.Errorf("store rules: %w", err)
	}
	return nil
}

// Definition is a group as its author wrote it. A group of a file has version 0.
type Definition struct {
	Namespace string
	Group     definition.Written
	Version   uint64
	Changed   time.Time
}

// Definitions returns one group, a namespace, or all of a tenant: see rows.GroupID.Key. Every
// node of the first shard can answer. The groups of files are included, because Grafana shows a running rule without
// a definition as being deleted. Damaged groups are left out; Report names them.
func (r *Ruler) Definitions(scope rows.GroupID) (found []Definition, err error) {
	if !r.env.first() {
		return nil, errNotFirst
	}
	contents, err := rows.ReadGroups(r.env.store, scope)
	if err != nil {
		return nil, err
	}
	for _, row := range contents.Groups {
		if group, err := definition.Decode([]byte(row.YAML)); err == nil {
			found = append(found, Definition{row.ID.Source, group, row.Version, row.Changed})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for path, f := range r.files {
		for _, g := range f.groups {
			if covers(scope, rows.GroupID{Source: path, Name: g.Name}) {
				found = append(found, Definition{Namespace: path, Group: g.Written})
			}
		}
	}
	return found, nil
}

// Metrics returns the names that a tenant's rules write, as far as Definitions can tell.
func (r *Ruler) Metrics(tenant series.TenantID) (names []string) {
	found, _ := r.Definitions(rows.GroupID{Tenant: tenant}) // Run reports a store that cannot be read.
	for _, d := range found {
		for _, rule := range d.Group.Rules {
			if rule.Record != "" {
				names = append(names, rule.Record)
			} else {
				names = append(names, alertsMetric, forStateMetric)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
