package monitors

import (
	"maps"
	"sync"

	"github.com/varve-db/varve/internal/operator"
	"github.com/varve-db/varve/internal/sleep"
)

// inbox has what the watchers have seen and the Set has not applied yet. It keeps one version of an object, however often that changes.
type inbox struct {
	filled chan struct{}

	mu      sync.Mutex
	changes changes
	watches map[operator.Kind]Watch
}

// changes are the news of some time.
type changes struct {
	versions map[objectID]*version // nil for a deleted object
	// listed has the kinds of which versions has every object.
	listed map[operator.Kind]bool
}

func newChanges() changes { return changes{map[objectID]*version{}, map[operator.Kind]bool{}} }

// put notes the newest version of an object, or nil if it is deleted.
func (i *inbox) put(id objectID, v *version) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.changes.versions[id] = v
	sleep.Wake(i.filled)
}

// replace notes all objects of a kind.
func (i *inbox) replace(kind operator.Kind, all []*version) {
	i.mu.Lock()
	defer i.mu.Unlock()
	maps.DeleteFunc(i.changes.versions, func(id objectID, _ *version) bool { return id.kind == kind })
	for _, v := range all {
		i.changes.versions[v.id()] = v
	}
	i.changes.listed[kind] = true
	sleep.Wake(i.filled)
}

func (i *inbox) take() changes {
	i.mu.Lock()
	defer i.mu.Unlock()
	taken := i.changes
	i.changes = newChanges()
	return taken
}

// setState reports whether the state of a kind has changed.
func (i *inbox) setState(w Watch) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := i.watches[w.Kind]
	i.watches[w.Kind] = w
	return before.State != w.State
}

func (i *inbox) state(kind operator.Kind) Watch {
	i.mu.Lock()
	defer i.mu.Unlock()
	if w, known := i.watches[kind]; known {
		return w
	}
	return Watch{Kind: kind, State: Starting}
}
