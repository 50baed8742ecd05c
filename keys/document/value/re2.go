package value

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"strings"
)

// IsRE2 reports whether Go's regexp takes an expression as it is written.
func IsRE2(source, options string) bool {
	_, err := syntax.Parse(withOptions(source, options), syntax.Perl)
	return err == nil
}

func withOptions(source, options string) string {
	if strings.Contains(options, "x") {
		source = rewrite(source, true, nil)
	}
	for _, flag := range []string{"i", "m", "s"} {
		if strings.Contains(options, flag) {
			source = "(?" + flag + ")" + source
		}
	}
	return source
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

var multilineFlag = regexp.MustCompile(`\(\?[a-zA-Z^-]*m[a-zA-Z-]*[:)]`)

// StrictEnd makes $ match only at the very end of a text, unless the expression has the flag m.
func StrictEnd(source string) string {
	if multilineFlag.MatchString(source) {
		return source
	}
	return rewrite(source, false, map[string]spelling{`$`: {`\z`, `$`}})
}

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
