package rules

import (
	"strings"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

// ObjectPrefix begins the source of the groups of a PrometheusRule. Its namespace and name follow.
const ObjectPrefix = "prometheusRule/"

// Object is a PrometheusRule of Kubernetes. A refused one has an error, and the groups of its last good version.
type Object struct {
	Groups []definition.Group
	Err    error
}

// SetObjects adds or replaces objects by their sources, and removes those that are nil. It reads no file.
// listed says that the caller has seen all objects. Until then, the stored alerts of unknown objects wait:
// a new node may lead before the API server has responded, and must not resolve them.
func (r *Ruler) SetObjects(changes map[string]*Object, listed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.files == nil {
		r.files = map[string]file{}
	}
	for source, o := range changes {
		if o == nil {
			delete(r.files, source)
			continue
		}
		// With an empty text, one team's refused object holds back no alert that another team has removed.
		r.files[source] = file{groups: o.Groups, err: o.Err, text: []byte{}, object: true}
	}
	r.objectsAwaited = !listed
	if r.leading != nil {
		r.reconcileLocked()
	}
}

// awaitsLocked reports whether a group may belong to an object that is not known yet.
func (r *Ruler) awaitsLocked(id rows.GroupID) bool {
	_, known := r.fileLocked(id)
	return r.objectsAwaited && !known && id.Tenant == series.DefaultTenant && strings.HasPrefix(id.Source, ObjectPrefix)
}
