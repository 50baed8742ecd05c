//go:build sd_kubernetes || sd_all

package discoveries_test

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// apiServer is a fake Kubernetes API server. It serves lists and watches of one namespace
// to the real client.
type apiServer struct {
	mu      sync.Mutex
	events  []event // the resource version of events[i] is i+1
	changed chan struct{}

	watches   atomic.Int32 // that are open
	forbidden atomic.Value // the kind that the client may not read, as a string
	expire    atomic.Int32 // how many of the next watches end with 410 Gone
}

type event struct{ change, kind, name, object string }

var kindsByPath = map[string]string{
	"/api/v1/namespaces/monitoring/pods": "Pod", "/api/v1/namespaces/monitoring/services": "Service", "/api/v1/namespaces/monitoring/endpoints": "Endpoints",
}

// publish reports an object as ADDED, MODIFIED or DELETED. Fields are JSON.
func (s *apiServer) publish(change, kind, name, fields string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, event{change, kind, name, fmt.Sprintf(
		`{"apiVersion":"v1","kind":%q,"metadata":{"name":%q,"namespace":"monitoring","resourceVersion":"%d","labels":{"app.kubernetes.io/name":%q}},%s}`,
		kind, name, len(s.events)+1, name, fields)})
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *apiServer) history() ([]event, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.events, s.changed
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	kind, query := kindsByPath[r.URL.Path], r.URL.Query()
	w.Header().Set("Content-Type", "application/json")
	switch {
	case kind == "":
		http.NotFound(w, r)
	case s.forbidden.Load() == kind:
		w.WriteHeader(http.StatusForbidden)
		_, _ = fmt.Fprint(w, status(http.StatusForbidden, "Forbidden", path.Base(r.URL.Path)+" is forbidden"))
	case query.Has("sendInitialEvents"):
		w.WriteHeader(http.StatusUnprocessableEntity) // no streaming lists: the client lists, then watches
	case query.Has("watch") && s.expire.Add(-1) >= 0:
		_, _ = fmt.Fprintf(w, `{"type":"ERROR","object":%s}`, status(http.StatusGone, "Expired", "too old resource version"))
	case query.Has("watch"):
		s.watch(w, r, kind)
	default:
		s.list(w, kind)
	}
}

func status(code int, reason, message string) string {
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Status","status":"Failure","code":%d,"reason":%q,"message":%q}`, code, reason, message)
}

func (s *apiServer) list(w http.ResponseWriter, kind string) {
	events, _ := s.history()
	present := map[string]string{}
	for _, e := range events {
		if e.kind == kind && e.change == "DELETED" {
			delete(present, e.name)
		} else if e.kind == kind {
			present[e.name] = e.object
		}
	}
	_, _ = fmt.Fprintf(w, `{"apiVersion":"v1","kind":"%sList","metadata":{"resourceVersion":"%d"},"items":[%s]}`,
		kind, len(events), strings.Join(slices.Sorted(maps.Values(present)), ","))
}

func (s *apiServer) watch(w http.ResponseWriter, r *http.Request, kind string) {
	var seen int
	if _, err := fmt.Sscan(r.URL.Query().Get("resourceVersion"), &seen); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	s.watches.Add(1)
	defer s.watches.Add(-1)
	for r.Context().Err() == nil {
		events, changed := s.history()
		for _, e := range events[seen:] {
			if e.kind == kind {
				_, _ = fmt.Fprintf(w, `{"type":%q,"object":%s}`+"\n", e.change, e.object)
			}
		}
		seen = len(events)
		w.(http.Flusher).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
		}
	}
}
