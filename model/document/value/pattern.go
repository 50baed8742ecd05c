package value

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"strings"
)

const (
	// patternBytesMax is MongoDB's limit for a regular expression.
	patternBytesMax = 32 << 10
	// programBytesMax bounds its compiled form, which has a copy for each count of a repetition.
	programBytesMax  = 8 << 20
	instructionBytes = 64
)

// Pattern is a compiled regular expression. It runs in linear time, so it has
// neither lookaround nor backreferences.
type Pattern struct {
	Source, Options string
	// Prefix is what every matching string begins with. It may be empty.
	Prefix string
	// Regexp tells whether a text matches. FindAll tells where.
	Regexp *regexp.Regexp
	// Bytes is about the memory of Regexp. Instructions bounds its steps for each character.
	Bytes, Instructions int
}

// CompilePattern compiles a regular expression with MongoDB's options i, m, s, u and x.
func CompilePattern(source, options, place string) (*Pattern, error) {
	if len(source) > patternBytesMax || strings.IndexByte(source, 0) >= 0 {
		return nil, Errorf(BadValue, place, "a regular expression has at most 32 KiB and no zero byte")
	}
	text := source
	if strings.Contains(options, "x") {
		text = rewrite(text, true, nil)
	}
	flags := ""
	for _, option := range options {
		switch option {
		case 'i', 'm', 's':
			flags += string(option)
		case 'u', 'x':
		default:
			return nil, Errorf(51108, place, "%q is no option of a regular expression; use i, m, s, u or x", option)
		}
	}
	if flags != "" {
		text = "(?" + flags + ")" + text
	}
	p := &Pattern{Source: source, Options: options}
	tree, err := syntax.Parse(text, syntax.Perl)
	if translated := TranslatePattern(text); err == nil && translated != text { // errors quote the user's text
		text = translated
		tree, err = syntax.Parse(text, syntax.Perl)
	}
	if err == nil {
		if p.measure(tree, 1); p.Bytes > programBytesMax {
			return nil, Errorf(51091, place, "the regular expression takes more than %d MiB when compiled; lower its counts in {}", programBytesMax>>20)
		}
		p.Prefix = anchoredPrefix(tree)
		p.Regexp, err = regexp.Compile(text)
	}
	if err != nil {
		return nil, Errorf(51091, place, "%v (the syntax is RE2: no lookaround, no backreferences)", err)
	}
	return p, nil
}

// measure adds the size of some copies of a part. The parser limits nested counts to 1,000 in all.
func (p *Pattern) measure(part *syntax.Regexp, copies int) {
	instructions := 1
	switch part.Op {
	case syntax.OpRepeat:
		copies *= max(part.Min, part.Max, 1)
	case syntax.OpLiteral:
		instructions = len(part.Rune)
	default:
	}
	size := min(int64(copies)*int64(instructions*instructionBytes+4*len(part.Rune)), programBytesMax+1)
	p.Bytes, p.Instructions = min(p.Bytes+int(size), programBytesMax+1), p.Instructions+copies*instructions
	for _, sub := range part.Sub {
		p.measure(sub, copies)
	}
}

// Matches reports whether v is a string that matches, or the same regular expression.
func (p *Pattern) Matches(v Value) bool {
	switch v.Type {
	case TypeString, TypeSymbol:
		return p.Regexp.MatchString(Text(v))
	case TypeRegex:
		source, options, _ := strings.Cut(alias(v.Data[:len(v.Data)-1]), "\x00")
		return source == p.Source && options == p.Options
	}
	return false
}

// Match is Matches for a search that ends with the error of interrupted, which may be nil.
func (p *Pattern) Match(v Value, interrupted func() error) (bool, error) {
	if interrupted == nil || int64(len(v.Data))*int64(p.Instructions) <= 16*checkSteps || Rank(v.Type) != Rank(TypeString) {
		return p.Matches(v), nil
	}
	text := &interruptibleText{Reader: strings.NewReader(Text(v)), interrupted: interrupted, steps: p.Instructions}
	found := p.Regexp.MatchReader(text)
	return found && text.err == nil, text.err
}

// checkSteps is the work between two looks at whether a request has ended.
const checkSteps = 1 << 20

// interruptibleText hands a long search its text by characters.
type interruptibleText struct {
	*strings.Reader
	interrupted func() error
	steps       int // for each character
	stepsLeft   int
	err         error
}

// ReadRune implements io.RuneReader.
func (t *interruptibleText) ReadRune() (rune, int, error) {
	if t.stepsLeft -= t.steps; t.stepsLeft < 0 {
		if t.err = t.interrupted(); t.err != nil {
			return 0, 0, t.err
		}
		t.stepsLeft = checkSteps
	}
	return t.Reader.ReadRune()
}

// FindAll returns the start and end of up to most matches, each followed by those of its groups.
func (p *Pattern) FindAll(text string, most int) [][]int {
	matches := p.Regexp.FindAllStringSubmatchIndex(text, most)
	for i, spans := range matches {
		end, kept := len(text), 0
		for group, name := range p.Regexp.SubexpNames() {
			if name != finalLineFeed {
				kept += copy(spans[kept:], spans[2*group:2*group+2])
			} else if spans[2*group] >= 0 {
				end = spans[2*group]
			}
		}
		matches[i] = spans[:kept]
		for j := range kept {
			spans[j] = min(spans[j], end)
		}
	}
	return matches
}

func anchoredPrefix(tree *syntax.Regexp) string {
	if tree.Op != syntax.OpConcat || len(tree.Sub) < 2 || tree.Sub[0].Op != syntax.OpBeginText {
		return ""
	}
	if literal := tree.Sub[1]; literal.Op == syntax.OpLiteral && literal.Flags&syntax.FoldCase == 0 {
		return string(literal.Rune)
	}
	return ""
}

var namedClass = regexp.MustCompile(`^\[:\^?[a-z]+:\]`)

// finalLineFeed names the group in which $ takes the line feed at the end of a text. RE2 cannot
// look ahead, so FindAll takes it out of the match again.
const finalLineFeed = "0_final_line_feed"

// spelling is how RE2 says something outside of a class, and within one.
type spelling struct{ outside, inside string }

// pcreSpellings are for what PCRE and RE2 both accept, with different meanings.
var pcreSpellings = map[string]spelling{
	`$`:  {`(?:$|(?P<` + finalLineFeed + `>\n)\z)`, `$`},
	`\s`: {`[[:space:]]`, `[:space:]`},
	`\S`: {`[[:^space:]]`, `[:^space:]`},
	`\v`: {`[\n-\r\x{85}\x{2028}\x{2029}]`, `\x{85}\x{2028}\x{2029}\n-\r`},
}

// TranslatePattern gives a valid expression of RE2 the meaning that it has in MongoDB's PCRE.
func TranslatePattern(source string) string { return rewrite(source, false, pcreSpellings) }

// rewrite replaces spellings. With extended it removes the white space and comments of the option x.
func rewrite(source string, extended bool, spellings map[string]spelling) string {
	var out strings.Builder
	class := -1 // where the items of the open class begin
	write := func(token string) {
		if class >= 0 {
			out.WriteString(cmp.Or(spellings[token].inside, token))
		} else {
			out.WriteString(cmp.Or(spellings[token].outside, token))
		}
	}
	for i := 0; i < len(source); i++ {
		switch c := source[i]; {
		case strings.HasPrefix(source[i:], `\Q`):
			quoted, _, _ := strings.Cut(source[i+2:], `\E`)
			out.WriteString(regexp.QuoteMeta(quoted))
			i += len(quoted) + 3
		case c == '\\' && i+1 < len(source):
			write(source[i : i+2])
			i++
		case class >= 0:
			item := cmp.Or(namedClass.FindString(source[i:]), source[i:i+1])
			if c == ']' && i > class { // the first item may be a ]
				class = -1
			}
			out.WriteString(item)
			i += len(item) - 1
		case c == '[':
			if class = i + 1; strings.HasPrefix(source[class:], "^") {
				class++
			}
			out.WriteByte(c)
		case c == '#' && extended:
			for i < len(source) && source[i] != '\n' {
				i++
			}
		case !extended || !strings.ContainsRune(" \t\r\n\f\v", rune(c)):
			write(source[i : i+1])
		}
	}
	return out.String()
}
