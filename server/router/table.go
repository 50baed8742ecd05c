package router

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
)

// Table finds the route of a request.
type Table struct {
	exact    map[string][]*api.Route
	patterns []pattern
	// Fallback answers where there is no route.
	Fallback fasthttp.RequestHandler
}

// New returns a table of the routes. It panics if a route does not say where it runs.
func New(routes []api.Route, fallback fasthttp.RequestHandler) *Table {
	t := &Table{exact: map[string][]*api.Route{}, Fallback: fallback}
	for i := range routes {
		r := &routes[i]
		if r.Runs == 0 {
			panic("server: the route " + r.Path + " does not say where it runs")
		}
		if strings.ContainsAny(r.Path, "{*") {
			t.patterns = append(t.patterns, newPattern(r))
		} else {
			t.exact[r.Path] = append(t.exact[r.Path], r)
		}
	}
	return t
}

// Find returns the route for a method and a path as it was sent, with the
// values of its named segments. Without a route, allowed lists the methods
// that the path has.
func (t *Table) Find(method, path string) (found *api.Route, values []PathValue, allowed []string) {
	for _, r := range t.exact[path] {
		if takes(r, method) {
			return r, nil, nil
		}
		allowed = append(allowed, r.Methods...)
	}
	for i := range t.patterns {
		if !t.patterns[i].mayMatch(path) {
			continue
		}
		r := t.patterns[i].route
		values, ok := matchPath(r.Path, path)
		if !ok {
			continue
		}
		if takes(r, method) {
			return r, values, nil
		}
		allowed = append(allowed, r.Methods...)
	}
	slices.Sort(allowed)
	return nil, nil, slices.Compact(allowed)
}

// Routes returns those with patterns in their order, and then all others by path.
func (t *Table) Routes() []*api.Route {
	var list []*api.Route
	for _, p := range t.patterns {
		list = append(list, p.route)
	}
	for _, path := range slices.Sorted(maps.Keys(t.exact)) {
		list = append(list, t.exact[path]...)
	}
	return list
}

func takes(r *api.Route, method string) bool {
	return slices.Contains(r.Methods, method) ||
		method == fasthttp.MethodHead && slices.Contains(r.Methods, fasthttp.MethodGet)
}

// PathValue is the unescaped text of a named segment.
type PathValue struct{ Name, Value string }

// pattern is a route with the fixed text at both ends of its path, which rules out most routes cheaply.
type pattern struct {
	route          *api.Route
	prefix, suffix string
}

func newPattern(r *api.Route) pattern {
	first, last := strings.IndexAny(r.Path, "{*"), strings.LastIndexAny(r.Path, "}*")
	return pattern{r, r.Path[:first], r.Path[last+1:]}
}

func (p *pattern) mayMatch(path string) bool {
	return strings.HasPrefix(path, p.prefix) && strings.HasSuffix(path, p.suffix)
}

func matchPath(pattern, path string) ([]PathValue, bool) {
	var values []PathValue
	for {
		want, moreWanted, wantRest := strings.Cut(pattern, "/")
		if want == "*" && !wantRest {
			return values, path != ""
		}
		got, more, gotRest := strings.Cut(path, "/")
		if wantRest != gotRest {
			return nil, false
		}
		if name, ok := strings.CutPrefix(want, "{"); ok {
			value, err := url.PathUnescape(got)
			if err != nil || got == "" {
				return nil, false
			}
			values = append(values, PathValue{strings.TrimSuffix(name, "}"), value})
		} else if want != got {
			return nil, false
		}
		if !wantRest {
			return values, true
		}
		pattern, path = moreWanted, more
	}
}

// StripPrefix cuts the longest prefix off path, at a slash. The prefix alone
// becomes the empty path.
func StripPrefix(path string, prefixes []string) string {
	for _, p := range prefixes {
		if rest, ok := strings.CutPrefix(path, p); ok && (rest == "" || rest[0] == '/') {
			return rest
		}
	}
	return path
}

// Prefixes returns what routes may be prefixed with, longest first.
func Prefixes(configured string) []string {
	all := []string{"/prometheus"}
	if configured != "" && configured != "/prometheus" {
		all = append(all, configured)
	}
	slices.SortFunc(all, func(a, b string) int { return len(b) - len(a) })
	return all
}
