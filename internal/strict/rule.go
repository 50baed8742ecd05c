package strict

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// staleParameter is the cluster's, and every route takes it.
const staleParameter = "stale"

// ttlHeader is another way to give the parameter ttl.
const ttlHeader = "Varve-TTL"

// Rule says what a route understands. The zero value takes no parameter, no condition, and no
// body with GET or DELETE.
type Rule struct {
	names       []string
	conditional bool
	body        bool
	fields      bool
	filters     bool
	vital       string
	repeatable  string
}

// Parameters returns the rule of a route with up to 64 parameters, separated by spaces. Only
// a name that ends in [] may be repeated in a request.
func Parameters(names string) Rule { return Rule{names: strings.Fields(names)} }

// WithConditions returns r for a route that obeys If-Match and If-None-Match.
func (r Rule) WithConditions() Rule {
	r.conditional = true
	return r
}

// WithBody returns r for a route that reads a body with every method.
func (r Rule) WithBody() Rule {
	r.body = true
	return r
}

// ChangingFields returns r for a route that changes documents. Any name may be meant as a field
// or an action there, so only _ itself is taken for a way past caches.
func (r Rule) ChangingFields() Rule {
	r.fields = true
	return r
}

// WithFilters returns r for a route that obeys the parameters of IsFilter, each any number of times.
func (r Rule) WithFilters() Rule {
	r.filters = true
	return r
}

// WithRepeated returns r for a route that takes one of its parameters any number of times, although the name has no [].
func (r Rule) WithRepeated(name string) Rule {
	r.repeatable = name
	return r
}

func (r Rule) mayRepeat(name string) bool {
	return strings.HasSuffix(name, "[]") || name == r.repeatable
}

// IsFilter reports whether a parameter narrows the series of a request, as in VictoriaMetrics.
func IsFilter(name string) bool {
	return name == "extra_label" || name == "extra_filters" || name == "extra_filters[]"
}

// WithVital returns r for a route that can lose data only if it ignores that parameter.
// An unknown parameter is Harmless there, unless it looks like a misspelling of that one.
func (r Rule) WithVital(name string) Rule {
	r.vital = name
	return r
}

// resembles reports whether a name contains another, or differs from it only within two adjacent letters.
func resembles(name, known string) bool {
	name = strings.ToLower(name)
	if strings.Contains(name, known) {
		return true
	}
	for name != "" && known != "" && name[0] == known[0] {
		name, known = name[1:], known[1:]
	}
	for name != "" && known != "" && name[len(name)-1] == known[len(known)-1] {
		name, known = name[:len(name)-1], known[:len(known)-1]
	}
	return max(len(name), len(known)) <= 2
}

// ReadsBody reports whether the route may read the body of a request with that method.
func (r Rule) ReadsBody(h *fasthttp.RequestHeader) bool {
	return r.body || !h.IsGet() && !h.IsHead() && !h.IsDelete()
}

// Conditional reports whether the route obeys If-Match and If-None-Match.
func (r Rule) Conditional() bool { return r.conditional }

// Names returns the parameters. The caller must not change them.
func (r Rule) Names() []string { return r.names }

// Exempt reports whether a route takes a parameter without naming it. Browsers and libraries add
// names that begin with _ to get past caches. One that begins with _id is meant as a filter.
func Exempt(name string) bool {
	return strings.HasPrefix(name, "_") && !strings.HasPrefix(name, "_id") || name == staleParameter
}

func (r Rule) exempt(name string) bool {
	return name == "_" || name == staleParameter || !r.fields && Exempt(name)
}

// CheckQuery refuses unknown and repeated parameters. It allocates only for an error.
// A parameter that is repeated with the same value is Harmless.
func (r Rule) CheckQuery(args *fasthttp.Args) (harmless error) {
	var seen uint64
	for name, value := range args.All() {
		start := string(name[:min(len(name), len(staleParameter)+1)]) // it decides, and stays on the stack
		if len(name)+len(value) == 0 || r.exempt(start) || r.filters && IsFilter(string(name)) {
			continue
		}
		i := slices.IndexFunc(r.names, func(known string) bool { return known == string(name) })
		if i < 0 {
			if r.vital == "" || resembles(string(name), r.vital) {
				return r.unknown(string(name))
			}
			harmless = Harmless{r.unknown(string(name))}
			continue
		}
		if seen&(1<<i) != 0 && !r.mayRepeat(r.names[i]) {
			if !bytes.Equal(value, args.Peek(r.names[i])) && (r.vital == "" || r.vital == r.names[i]) {
				return repeated(r.names[i])
			}
			harmless = Harmless{repeated(r.names[i])}
		}
		seen |= 1 << i
	}
	return harmless
}

// CheckForm is CheckQuery for a route that also takes its parameters in a form.
func (r Rule) CheckForm(form url.Values) error {
	for _, name := range slices.Sorted(maps.Keys(form)) {
		switch {
		case r.exempt(name), r.filters && IsFilter(name):
		case !slices.Contains(r.names, name):
			return r.unknown(name)
		case len(form[name]) > 1 && !r.mayRepeat(name):
			return repeated(name)
		}
	}
	return nil
}

func (r Rule) unknown(name string) error {
	if len(r.names) == 0 {
		return fmt.Errorf("unknown parameter %.64q; this request accepts none", name)
	}
	return fmt.Errorf("unknown parameter %.64q; the parameters are %s", name, strings.Join(r.names, ", "))
}

func repeated(name string) error { return fmt.Errorf("the parameter %s is given twice", name) }

// CheckHeaders refuses the headers that would do harm if they were ignored. It allocates only
// for an error. A read may carry a condition that its route ignores, as caches add them.
func (r Rule) CheckHeaders(h *fasthttp.RequestHeader) error {
	if len(h.PeekAll(fasthttp.HeaderContentRange)) > 0 {
		return errors.New("the header Content-Range is not supported: an upload cannot be resumed, so send the whole body")
	}
	for _, name := range [...]string{fasthttp.HeaderIfMatch, fasthttp.HeaderIfNoneMatch} {
		for _, value := range h.PeekAll(name) {
			if len(bytes.TrimSpace(value)) == 0 {
				return EmptyCondition(name)
			}
			if !r.conditional && !h.IsGet() && !h.IsHead() {
				return fmt.Errorf("this request accepts no %s: only a single key, document or rule group has an entity tag", name)
			}
		}
	}
	switch {
	case h.IsGet() || h.IsHead():
	case len(h.PeekAll(fasthttp.HeaderIfUnmodifiedSince)) > 0:
		return errors.New("the header If-Unmodified-Since is not supported: use If-Match with an entity tag")
	case len(h.PeekAll(ttlHeader)) > 0 && !slices.Contains(r.names, "ttl"):
		err := errors.New("only the PUT of a single key accepts " + ttlHeader + ": in a batch give each put a ttl, and let documents expire by an index")
		if h.IsDelete() || len(bytes.Join(h.PeekAll(ttlHeader), nil)) == 0 {
			return Harmless{err}
		}
		return err
	}
	return nil
}

// EmptyCondition returns the error for a condition without a tag, as an unset variable leaves it.
func EmptyCondition(name string) error {
	return fmt.Errorf("%s is empty: give * or an entity tag, or leave it out", name)
}
