// Package kubefake is an API server of Kubernetes for tests. It lists and watches objects of any kind.
//
// Above: tests of what uses Kubernetes's client. Below: the standard library.
// Concurrency: all methods may be called together.
package kubefake

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Server has the objects that a test has put, and every event.
type Server struct {
	*httptest.Server

	mu      sync.Mutex
	events  []event        // The resource version of events[i] is i+1.
	refused map[string]int // status codes by resource
	watches map[*watch]bool
	expire  int
}

// Object is put into a Server. Fields has those beside its metadata, as JSON without the outer braces.
type Object struct {
	Kind, Namespace, Name string
	Labels                map[string]string
	Fields                string
}

type event struct {
	Object
	change string
	text   string
}

// watch is a request for the objects of a resource, in a namespace unless that is empty.
type watch struct {
	resource, namespace, selector string
	wake                          chan struct{}
}

// New starts a server that ends with the test.
func New(t testing.TB) *Server {
	s := &Server{refused: map[string]int{}, watches: map[*watch]bool{}}
	s.Server = httptest.NewServer(s)
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s
}

// Kubeconfig writes a file that names the server, and returns its path.
func (s *Server) Kubeconfig(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "kubeconfig")
	const text = "{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: %q}}]}"
	if err := os.WriteFile(path, fmt.Appendf(nil, text, s.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Put creates or changes an object. Clients take both alike.
func (s *Server) Put(o Object) { s.publish("MODIFIED", o) }

// Delete removes an object.
func (s *Server) Delete(o Object) { s.publish("DELETED", o) }

func (s *Server) publish(change string, o Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	labels, _ := json.Marshal(o.Labels) // Strings are always JSON.
	text := fmt.Sprintf(`{"apiVersion":%q,"kind":%q,"metadata":{"namespace":%q,"name":%q,"resourceVersion":"%d","labels":%s},%s}`,
		kinds()[resourceOf(o.Kind)][0], o.Kind, o.Namespace, o.Name, len(s.events)+1, labels, o.Fields)
	s.events = append(s.events, event{o, change, text})
	for w := range s.watches {
		if w.covers(o) {
			w.notify()
		}
	}
}

// Refuse ends the watches of a resource, such as pods, and responds to its requests with a status code. 0 serves it again.
func (s *Server) Refuse(resource string, code int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused[resource] = code
	for w := range s.watches {
		w.notify()
	}
}

// Expire ends the next n watches at once with 410 Gone.
func (s *Server) Expire(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expire = n
}

// Watches counts the open ones.
func (s *Server) Watches() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.watches)
}

// kinds returns the API version and the kind of each resource.
func kinds() map[string][2]string {
	const operator = "monitoring.coreos.com/v1"
	return map[string][2]string{
		"pods": {"v1", "Pod"}, "services": {"v1", "Service"}, "endpoints": {"v1", "Endpoints"},
		"endpointslices":  {"discovery.k8s.io/v1", "EndpointSlice"},
		"servicemonitors": {operator, "ServiceMonitor"}, "podmonitors": {operator, "PodMonitor"},
		"prometheusrules": {operator, "PrometheusRule"},
	}
}

func resourceOf(kind string) string { return strings.TrimSuffix(strings.ToLower(kind), "s") + "s" }

// ServeHTTP implements http.Handler.
func (s *Server) ServeHTTP(to http.ResponseWriter, r *http.Request) {
	path, query := strings.Split(r.URL.Path, "/"), r.URL.Query()
	w := &watch{resource: path[len(path)-1], selector: query.Get("labelSelector"), wake: make(chan struct{}, 1)}
	if i := slices.Index(path, "namespaces"); i >= 0 {
		w.namespace = path[i+1]
	}
	to.Header().Set("Content-Type", "application/json")
	events, code := s.history(w)
	switch {
	case code != 0:
		to.WriteHeader(code)
		_, _ = fmt.Fprint(to, status(code, w.resource+" is "+strings.ToLower(http.StatusText(code))))
	case query.Has("sendInitialEvents"):
		to.WriteHeader(http.StatusUnprocessableEntity) // The client then lists, and watches from there.
	case query.Has("watch"):
		s.stream(to, r, w)
	default:
		limit, _ := strconv.Atoi(query.Get("limit"))
		_, _ = fmt.Fprint(to, w.list(events, query.Get("continue"), limit))
	}
}

func status(code int, message string) string {
	reason := strings.ReplaceAll(http.StatusText(code), " ", "")
	return fmt.Sprintf(`{"apiVersion":"v1","kind":"Status","status":"Failure","code":%d,"reason":%q,"message":%q}`, code, reason, message)
}

func (s *Server) history(w *watch) (events []event, refusal int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := kinds()[w.resource]; !known {
		return nil, http.StatusNotFound
	}
	return s.events, s.refused[w.resource]
}

// open registers a watch, unless it has to expire.
func (s *Server) open(w *watch) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.expire > 0 {
		s.expire--
		return false
	}
	s.watches[w] = true
	return true
}

func (s *Server) stream(to http.ResponseWriter, r *http.Request, w *watch) {
	if !s.open(w) {
		_, _ = fmt.Fprintf(to, `{"type":"ERROR","object":%s}`, status(http.StatusGone, "too old resource version"))
		return
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.watches, w)
	}()
	seen, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	for r.Context().Err() == nil {
		events, refusal := s.history(w)
		if refusal != 0 {
			return
		}
		for _, e := range events[seen:] {
			if w.covers(e.Object) {
				_, _ = fmt.Fprintf(to, `{"type":%q,"object":%s}`+"\n", w.changeOf(e), e.text)
			}
		}
		seen = len(events)
		_ = http.NewResponseController(to).Flush() // The request's context tells of a client that has left.
		select {
		case <-w.wake:
		case <-r.Context().Done():
		}
	}
}

// list returns a page. A token has the resource version of the first page, and how many objects were sent.
func (w *watch) list(events []event, token string, limit int) string {
	version, sent := len(events), 0
	_, _ = fmt.Sscan(token, &version, &sent) // The first page has no token.
	present := map[string]string{}
	for _, e := range events[:version] {
		switch {
		case !w.covers(e.Object):
		case w.changeOf(e) == "DELETED":
			delete(present, e.Namespace+"/"+e.Name)
		default:
			present[e.Namespace+"/"+e.Name] = e.text
		}
	}
	items, next := slices.Sorted(maps.Values(present))[sent:], ""
	if limit > 0 && len(items) > limit {
		items, next = items[:limit], fmt.Sprint(version, sent+limit)
	}
	kind := kinds()[w.resource]
	return fmt.Sprintf(`{"apiVersion":%q,"kind":"%sList","metadata":{"resourceVersion":"%d","continue":%q},"items":[%s]}`,
		kind[0], kind[1], version, next, strings.Join(items, ","))
}

func (w *watch) covers(o Object) bool {
	return (w.namespace == "" || w.namespace == o.Namespace) && resourceOf(o.Kind) == w.resource
}

// changeOf takes an object for deleted if the selector leaves it out. It knows only a selector name!=value.
func (w *watch) changeOf(e event) string {
	if name, value, has := strings.Cut(w.selector, "!="); has && e.Labels[name] == value {
		return "DELETED"
	}
	return e.change
}

func (w *watch) notify() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Workload returns a running pod of an address, its Service with the port http, and their EndpointSlice. All have the label app.
func Workload(namespace, name, address string) []Object {
	ip, port, _ := strings.Cut(address, ":")
	app := map[string]string{"app": name}
	return []Object{
		{"Pod", namespace, name + "-0", app, fmt.Sprintf(
			`"spec":{"containers":[{"name":"main","ports":[{"name":"http","containerPort":%s,"protocol":"TCP"}]}]},"status":{"phase":"Running","podIP":%q}`, port, ip)},
		{"Service", namespace, name, app, fmt.Sprintf(`"spec":{"ports":[{"name":"http","port":%s}]}`, port)},
		{"EndpointSlice", namespace, name + "-a", map[string]string{"kubernetes.io/service-name": name}, fmt.Sprintf(
			`"addressType":"IPv4","ports":[{"name":"http","port":%s,"protocol":"TCP"}],`+
				`"endpoints":[{"addresses":[%q],"targetRef":{"kind":"Pod","namespace":%q,"name":"%s-0"}}]`, port, ip, namespace, name)},
	}
}
