package value

import (
	"regexp"
	"testing"
)

func FuzzTranslatePattern(f *testing.F) {
	for _, source := range []string{`^a\s*$`, `[$\S\v-x]\Q$\E`, `[]$][[:alpha:]\s]$*`, `(a$|b)+`} {
		f.Add(source, "a \n")
	}
	f.Fuzz(func(t *testing.T, source, text string) {
		plain, err := regexp.Compile(source)
		p, patternErr := CompilePattern(source, "", "")
		if err != nil || patternErr != nil {
			return
		}
		for _, spans := range p.FindAll(text, 3) {
			if len(spans) != 2+2*plain.NumSubexp() || spans[0] > spans[1] {
				t.Fatalf("%q in %q gives %v", source, text, spans)
			}
		}
		if same := regexp.MustCompile(`^[ -~]*$`).MatchString(text); same && p.Regexp.MatchString(text) != plain.MatchString(text) {
			t.Fatalf("%q and its translation differ on %q", source, text)
		}
	})
}
