package metricsql

import (
	"regexp"
	"strings"

	mql "github.com/VictoriaMetrics/metricsql"
)

// The library expands templates and compiles regular expressions without a limit. So the text is examined first.
const (
	tokensMax = 10_000
	// bytesMax bounds a query, its expansion and its PromQL.
	bytesMax = 256 << 10
	// workMax bounds the bytes that are copied on the way.
	workMax = 64 * bytesMax
)

const tooLarge = refusal("the query expands to more than 256 KiB, or is nested too deeply")

const namePattern = `(?:[\pL_]|\\.)(?:[\pL\d_.]|\\.)*`

var (
	// token splits as the library does, but also at each colon, which may precede a template in m[1h:step].
	token  = regexp.MustCompile(`(?s)"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\x60(?:\\.|[^\x60\\])*\x60|#[^\n]*|[=!]~|` + namePattern + `|[^\s\v]`)
	isName = regexp.MustCompile(`^` + namePattern + `$`).MatchString
)

// patternMark and an operator begin the value of a filter whose regular expression the library must not see.
const patternMark = "__pattern__"

func hidden(operator string) string { return "!='" + patternMark + operator + "'+" }

var showPatterns = strings.NewReplacer(hidden("=~"), "=~", hidden("!~"), "!~")

// guarded returns the text for the library, or refuses a query that would be too large.
func guarded(query string) string {
	if len(query) > bytesMax {
		panic(tooLarge)
	}
	twice := size{bytes: 100, uses: 2}
	x := expansion{
		templates:  map[string]size{"ru": twice, "ttf": twice, "alias": {bytes: 30}, "range_median": {bytes: 30}},
		parameters: map[string]bool{}, called: map[signature]bool{},
	}
	text := token.ReplaceAllStringFunc(query, func(t string) string {
		if len(x.tokens) == tokensMax {
			panic(refuse("the query has more than %d words and signs", tokensMax))
		}
		if t[0] != '#' {
			x.tokens = append(x.tokens, t)
		}
		if t == "=~" || t == "!~" {
			return hidden(t)
		}
		return t
	})
	x.check()
	return text
}

// size is an upper bound of an expanded expression: its bytes, and how often it uses parameters.
type size struct{ bytes, uses int64 }

func (s *size) add(other size, times int64) {
	s.bytes += other.bytes * times
	s.uses += other.uses * times
	if max(s.bytes, s.uses) > bytesMax {
		panic(tooLarge)
	}
}

func (s size) atLeast(other size) size {
	return size{max(s.bytes, other.bytes), max(s.uses, other.uses)}
}

type signature struct {
	name         string
	hasArguments bool
}

// expansion measures what templates make of a query. It knows no scopes: a name stands for its largest definition.
type expansion struct {
	tokens     []string
	templates  map[string]size
	largest    size // of the query's own templates
	parameters map[string]bool
	called     map[signature]bool
	items      int64 // of all lists; a template of labels or filters can be copied into each
	emptyCall  bool  // the query has ()
	escapes    bool  // a name has a backslash, so it may spell another
}

func (x *expansion) check() {
	x.emptyCall = strings.Contains(strings.Join(x.tokens, ""), "()")
	total := x.list(false)
	if x.largest.bytes > 0 && x.escapes {
		panic(refusal("WITH is not supported beside names with a backslash"))
	}
	if x.largest.bytes > 0 && total.bytes*x.items > workMax {
		panic(tooLarge)
	}
	for name := range x.parameters {
		x.checkUncalled(signature{name: name})
	}
}

// checkUncalled refuses a name whose calls would be expanded anew each time that they pass through a template.
func (x *expansion) checkUncalled(s signature) {
	// An aggregation is called in any case of letters, and also as in `sum by (a) (m)`.
	aggregates := mql.IsAggrFunc(s.name) && (s.hasArguments || x.emptyCall)
	if x.called[s] || aggregates {
		panic(refuse("WITH cannot redefine %.80q: choose another name", s.name))
	}
}

func (x *expansion) peek() string {
	if len(x.tokens) == 0 {
		return ""
	}
	return x.tokens[0]
}

func (x *expansion) next() string {
	t := x.peek()
	x.tokens = x.tokens[min(1, len(x.tokens)):]
	if t == "," || strings.EqualFold(t, "or") {
		x.items++
	}
	x.escapes = x.escapes || isEscaped(t)
	return t
}

func isEscaped(t string) bool { return strings.Contains(t, `\`) && !isString(t) }

func isString(t string) bool { return strings.IndexAny(t, "\"'`") == 0 }

func (x *expansion) skip(t string) bool { return x.peek() == t && x.next() == t }

// list measures all up to a closing bracket.
func (x *expansion) list(inBraces bool) (total size) {
	for more := true; more; more = x.next() == "," {
		total.add(x.item(inBraces), 1)
	}
	return total
}

// item measures all before a comma or a closing bracket.
func (x *expansion) item(inBraces bool) (total size) {
	for first := true; !strings.Contains(",)}", x.peek()); {
		t := x.next()
		total.add(size{bytes: int64(len(t))}, 1)
		total.add(x.templates[t], 1)
		if x.parameters[t] {
			total.uses++
		}
		beginsFilter := inBraces && first
		switch {
		case t == "(" || t == "{":
			total.add(x.list(t == "{"), 1)
		case beginsFilter && (isString(t) || t == "__name__"): // A string can name any template.
			total.add(x.largest.atLeast(size{uses: 1}), 1)
		case strings.EqualFold(t, "with") && x.skip("("):
			for x.peek() != "" && !x.skip(")") {
				x.define()
			}
		case x.skip("("):
			if isEscaped(t) {
				panic(refusal("a backslash in the name of a function is not supported"))
			}
			x.called[signature{t, x.peek() != ")"}] = true
			total.add(x.list(false), x.templates[t].uses+1)
		}
		first = strings.EqualFold(t, "or")
	}
	return total
}

// define reads one template of a WITH.
func (x *expansion) define() {
	s := signature{name: x.next()}
	if x.skip("(") {
		for ; isName(x.peek()); x.skip(",") {
			x.parameters[x.next()] = true
			s.hasArguments = true
		}
		x.skip(")")
	}
	if !isName(s.name) || !x.skip("=") {
		panic(refuse("WITH needs `name = ...` or `name(a, b) = ...` with plain names at %.80q", s.name))
	}
	body := x.item(false)
	x.checkUncalled(s)
	x.templates[s.name] = body.atLeast(x.templates[s.name])
	x.largest = body.atLeast(x.largest)
	x.skip(",")
}
